package celery

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// RevokeTasks cancels the Celery tasks with these IDs that have not started. Attempts that are assigned
// within the revocation window are marked as revoked. It is safe to repeat.
type RevokeTasks struct {
	// Session and Execution are set if an execution makes the request, and Workspace otherwise.
	Session, Execution string
	Workspace          string
	IDs                []string
	// Terminate also cancels the tasks that are running.
	Terminate bool
}

func (r *RevokeTasks) SessionField() *string { return &r.Session }

func (r *RevokeTasks) Decide(d *core.Decision) (core.NoResponse, error) {
	workspace, reason := r.Workspace, "revoked"
	if r.Session != "" {
		caller, err := d.LiveExecution(r.Session, r.Execution)
		if err != nil {
			return core.NoResponse{}, err
		}
		workspace, reason = caller.Workspace, "revoked by execution "+r.Execution
	} else if name := d.Author(); name != "" {
		reason += " by " + name
	}
	if _, err := d.RequireWorkspace(workspace); err != nil {
		return core.NoResponse{}, err
	}
	if len(r.IDs) == 0 || len(r.IDs) > query.MaxRevokedTasks || slices.Contains(r.IDs, "") {
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest, "pass 1 to %d task IDs that are not empty",
			query.MaxRevokedTasks)
	}
	for _, id := range r.IDs {
		if err := core.CheckLabels(state.Labels{query.CeleryIDLabel: id}); err != nil {
			return core.NoResponse{}, err
		}
		d.Put(&state.Request{Kind: state.RequestRevocation, Workspace: workspace, ID: id, ExpiresAt: d.Now + query.RevocationWindow})
	}
	var revoked []*state.Execution
	for e := range d.Unfinished(workspace) {
		if (r.Terminate || !celeryMayBeRunning(&d.View, e)) && slices.Contains(r.IDs, query.CeleryID(&d.View, e)) {
			revoked = append(revoked, e)
		}
	}
	for _, e := range revoked {
		d.Cancel(e, reason)
	}
	return core.NoResponse{}, nil
}

// celeryMayBeRunning reports whether a cancellation may interrupt the task of an attempt.
func celeryMayBeRunning(v *state.View, e *state.Execution) bool {
	return core.CeleryStarted(v, e) || query.StartsUnmarked(e)
}
