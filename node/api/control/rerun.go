package control

import (
	"context"
	"errors"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	schedruns "github.com/coflux-mesh/coflux/scheduler/runs"
)

// RerunStep creates a new attempt of a step.
func RerunStep(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.RerunStepRequest) (*apitype.Rerun, error) {
	q := &schedruns.RerunStep{RequestID: req.RequestID, Workspace: req.WorkspaceID, Step: req.StepID,
		SameVersion: req.SameVersion, KeepFailures: req.KeepFailures, AcceptChanges: req.AcceptChanges, Reuse: req.Reuse, Accept: req.Accept, Moved: req.Moved}
	q.RepeatSteps = req.RepeatSteps
	return DecideAttempt(s, w, r, q.Workspace, q.Step, q, &q.RequestID)
}

// DecideAttempt sends a request that creates a new attempt of a step, with the latest saved code.
func DecideAttempt[R any](
	s *base.Service, w http.ResponseWriter, r *http.Request, workspace, step string, q core.RequestFor[R],
	requestID *string,
) (*apitype.Rerun, error) {
	staleWarning, err := reloadStep(s, r, workspace, step)
	if err != nil {
		return nil, err
	}
	reply, err := s.DecideOnce(w, r, q, requestID)
	if err != nil {
		return nil, explainRemovedRun(r.Context(), s, err, workspace, state.ExtractRunID(step))
	}
	execution := core.NewResponse(reply).IDs().ExecutionID
	id, _ := state.ParseExecutionID(execution)
	return &apitype.Rerun{ExecutionID: execution, Attempt: id.Attempt, Warning: staleWarning}, nil
}

// explainRemovedRun replaces an error about a missing step if its whole run was removed.
func explainRemovedRun(ctx context.Context, s *base.Service, err error, workspace, run string) error {
	if base.AsError(err).Code != core.CodeNotFound {
		return err
	}
	if local, readErr := s.State.Read(ctx, true); readErr == nil && query.IsDeleted(local.View, run) {
		return runs.RunNotFound(local.View, workspace, run)
	}
	return err
}

// reloadStep checks the client's access to the workspace, and waits until the node has imported the
// saved code of a step's module. If older code will run instead, it returns the reason. While the import
// is in progress, it fails with an error that clients retry.
func reloadStep(s *base.Service, r *http.Request, workspace, stepID string) (staleWarning string, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, workspace); err != nil {
		return "", err
	}
	id, _ := state.ParseStepID(stepID)
	v, err := runs.LocalRun(ctx, s, id.Run)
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
