package api

import (
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// rerunStep makes a new attempt of a step.
func (s *Server) rerunStep(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	q := &scheduler.RerunStep{}
	q.Workspace = b.required("workspaceId", plainText, maxName)
	q.Step = b.required("stepId", plainText, 200)
	q.RequestID = b.requestID()
	b.into("sameVersion", &q.SameVersion)
	b.into("keepFailures", &q.KeepFailures)
	answer, err := s.decideInWorkspace(w, r, b, q.Workspace, q, &q.RequestID)
	if err != nil {
		return err
	}
	id, _ := state.ParseExecutionID(answer.ExecutionID)
	writeJSON(w, http.StatusOK, apitype.Rerun{ExecutionID: answer.ExecutionID, Attempt: id.Attempt})
	return nil
}
