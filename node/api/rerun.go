package api

import (
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// rerunStep makes a new attempt of a step.
func (s *Server) rerunStep(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	q := &scheduler.RerunStep{}
	q.Workspace = b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)
	q.Step = b.RequiredString("stepId", fields.PlainText, 200)
	q.RequestID = b.RequestID()
	b.Field("sameVersion", &q.SameVersion)
	b.Field("keepFailures", &q.KeepFailures)
	answer, err := s.decideInWorkspace(w, r, b, q.Workspace, q, &q.RequestID)
	if err != nil {
		return err
	}
	id, _ := state.ParseExecutionID(answer.ExecutionID)
	writeJSON(w, http.StatusOK, apitype.Rerun{ExecutionID: answer.ExecutionID, Attempt: id.Attempt})
	return nil
}
