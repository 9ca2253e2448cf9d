package api

import (
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// rerunStep creates a new attempt of a step.
func (s *Server) rerunStep(w http.ResponseWriter, r *http.Request, req *apitype.RerunStepRequest) (*apitype.Rerun, error) {
	q := &scheduler.RerunStep{RequestID: req.RequestID, Workspace: req.WorkspaceID, Step: req.StepID,
		SameVersion: req.SameVersion, KeepFailures: req.KeepFailures, AcceptChanges: req.AcceptChanges, Reuse: req.Reuse}
	reply, err := s.decideInWorkspace(w, r, q.Workspace, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	id, _ := state.ParseExecutionID(reply.ExecutionID)
	return &apitype.Rerun{ExecutionID: reply.ExecutionID, Attempt: id.Attempt}, nil
}
