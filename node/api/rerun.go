package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// rerunStep creates a new attempt of a step.
func (s *Server) rerunStep(w http.ResponseWriter, r *http.Request, req *apitype.RerunStepRequest) (*apitype.Rerun, error) {
	q := &core.RerunStep{RequestID: req.RequestID, Workspace: req.WorkspaceID, Step: req.StepID,
		SameVersion: req.SameVersion, KeepFailures: req.KeepFailures, AcceptChanges: req.AcceptChanges, Reuse: req.Reuse, Accept: req.Accept, Moved: req.Moved}
	return s.decideAttempt(w, r, q.Workspace, q.Step, q, &q.RequestID)
}

// decideAttempt sends a request that creates a new attempt of a step, with the latest saved code.
func (s *Server) decideAttempt(w http.ResponseWriter, r *http.Request, workspace, step string, q core.Request, requestID *string) (*apitype.Rerun, error) {
	staleWarning, err := s.reloadStep(r, workspace, step)
	if err != nil {
		return nil, err
	}
	reply, err := s.decideOnce(w, r, q, requestID)
	if err != nil {
		return nil, s.explainRemovedRun(r.Context(), err, workspace, state.ExtractRunID(step))
	}
	id, _ := state.ParseExecutionID(reply.ExecutionID)
	return &apitype.Rerun{ExecutionID: reply.ExecutionID, Attempt: id.Attempt, Warning: staleWarning}, nil
}

// explainRemovedRun replaces an error about a missing step if its whole run was removed.
func (s *Server) explainRemovedRun(ctx context.Context, err error, workspace, run string) error {
	if asError(err).Code != core.CodeNotFound {
		return err
	}
	if local, readErr := s.State.Read(ctx, true); readErr == nil && core.IsDeleted(local.View, run) {
		return runNotFound(local.View, workspace, run)
	}
	return err
}

// reloadStep checks the client's access to the workspace, and waits until the node has imported the
// saved code of a step's module. If older code will run instead, it returns the reason. While the import
// is in progress, it fails with an error that clients retry.
func (s *Server) reloadStep(r *http.Request, workspace, stepID string) (staleWarning string, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, workspace); err != nil {
		return "", err
	}
	id, _ := state.ParseStepID(stepID)
	v, err := s.localRun(ctx, id.Run)
	if errors.Is(err, archive.ErrLost) {
		return "", nil // the request itself reports that
	} else if err != nil {
		return "", err
	}
	step := v.Step(id)
	if step == nil || step.Sent != nil || v.Project(v.RunWorkspace(id.Run)) != v.Project(workspace) {
		return "", nil
	}
	staleWarning, importing := s.Modules.AwaitReload(r.Context(), v, workspace, step.Module)
	if importing {
		return "", &apitype.Error{Code: core.CodeUnavailable, Message: "the code of " + step.Module + " has changed, and is still being imported", Hint: "try again once the import has finished"}
	}
	if staleWarning != "" {
		err = r.Context().Err() // the client may have given up, and would not see the warning
	}
	return staleWarning, err
}
