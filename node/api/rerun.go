package api

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// rerunStep creates a new attempt of a step.
func (s *Server) rerunStep(w http.ResponseWriter, r *http.Request, req *apitype.RerunStepRequest) (*apitype.Rerun, error) {
	q := &scheduler.RerunStep{RequestID: req.RequestID, Workspace: req.WorkspaceID, Step: req.StepID,
		SameVersion: req.SameVersion, KeepFailures: req.KeepFailures, AcceptChanges: req.AcceptChanges, Reuse: req.Reuse}
	return s.decideAttempt(w, r, q.Workspace, q.Step, q, &q.RequestID)
}

// decideAttempt sends a request that creates a new attempt of a step, with the latest saved code.
func (s *Server) decideAttempt(w http.ResponseWriter, r *http.Request, workspace, step string, q scheduler.Request, requestID *string) (*apitype.Rerun, error) {
	staleWarning, err := s.reloadStep(r, workspace, step)
	if err != nil {
		return nil, err
	}
	reply, err := s.decideOnce(w, r, q, requestID)
	if err != nil {
		return nil, err
	}
	id, _ := state.ParseExecutionID(reply.ExecutionID)
	return &apitype.Rerun{ExecutionID: reply.ExecutionID, Attempt: id.Attempt, Warning: staleWarning}, nil
}

// reloadStep checks the client's access to the workspace, and is then like reloadChanges for the
// module of a step. It does not wait for a step that is unknown or archived.
func (s *Server) reloadStep(r *http.Request, workspace, stepID string) (staleWarning string, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, workspace); err != nil {
		return "", err
	}
	snap, err := s.State.Read(ctx, true)
	if err != nil {
		return "", err
	}
	id, _ := state.ParseStepID(stepID)
	if step := snap.View.Step(id); step != nil && step.Sent == nil {
		if _, staleWarning = s.Modules.ReloadIfChanged(r.Context(), snap.View, workspace, step.Module); staleWarning != "" {
			err = r.Context().Err() // the client may have given up, and would not see the warning
		}
	}
	return staleWarning, err
}
