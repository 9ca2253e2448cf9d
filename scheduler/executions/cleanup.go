package executions

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// SyncCleanup records the cleanup option of a running workflow, and what has happened to its
// process. It sets CleanupResponse.Interruption, Ready and Stop. It is idempotent.
type SyncCleanup struct {
	Session, Execution string
	// Timeout is the option, in milliseconds.
	Timeout int64
	// TimedOut is the reason of the result if the execution has exceeded its own timeout, or "".
	TimedOut string
	// Raised reports that the interruption has reached the function.
	Raised bool
	// Default is as in state.Interruption.
	Default bool `codec:",omitempty"`
}

// CleanupResponse is the response to SyncCleanup.
type CleanupResponse struct {
	// Interruption is the interruption of the workflow, or nil.
	Interruption *state.Interruption `codec:"ir,omitempty"`
	// Ready reports that its clean-up can begin.
	Ready bool `codec:"iy,omitempty"`
	// Stop is why that clean-up must not make calls, or "".
	Stop string `codec:"iz,omitempty"`
}

func (r *SyncCleanup) SessionField() *string { return &r.Session }

func (r *SyncCleanup) Decide(d *core.Decision) (CleanupResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	switch {
	case err != nil:
		return CleanupResponse{}, err
	case e.Step != 1 || e.Result != nil:
		return CleanupResponse{}, core.Refuse(core.CodeBadRequest, "only an unfinished workflow can clean up")
	case r.Timeout <= 0 || r.Timeout > core.MaxBackoff:
		return CleanupResponse{}, core.Refuse(core.CodeBadRequest,
			"cleanup is %d ms: it must be positive, and at most 100 years", r.Timeout)
	}
	updated := *e
	if updated.CleanupTimeout = r.Timeout; r.Raised && e.Interruption != nil && !e.Interruption.Raised {
		updated.Interruption = new(*e.Interruption)
		updated.Interruption.Raised, updated.Interruption.Default = true, r.Default
	}
	if updated.CleanupTimeout != e.CleanupTimeout || updated.Interruption != e.Interruption {
		d.Put(&updated)
	}
	if r.TimedOut != "" {
		d.StartCleanup(&updated, state.ResultTimeout, r.TimedOut)
	}
	e = d.Execution(e.ID())
	resp := CleanupResponse{Interruption: e.Interruption,
		Ready: r.Raised && e.Interruption != nil && isReadyToCleanUp(d, e)}
	if resp.Ready {
		resp.Stop = cleanupStop(&d.View, e)
	}
	return resp, nil
}

// isReadyToCleanUp reports whether the cancelled calls of a workflow have stopped, so that they
// cannot redo what it undoes. It waits for them for at most half of its time.
func isReadyToCleanUp(d *core.Decision, root *state.Execution) bool {
	i := root.Interruption
	return d.Now >= (i.At+i.Deadline)/2 || hasStopped(d, root.Run, root.Workspace, 2)
}

// hasStopped reports whether the cancelled steps of a run from a number on, and the runs that they
// have called, have ended and have no processes.
func hasStopped(d *core.Decision, run, workspace string, fromStep int) bool {
	for e := range d.RunExecutions(run, fromStep) {
		if e.Workspace != workspace {
			continue
		}
		if e.CleaningUp() || query.Outcome(&d.View, e.ID()) == nil && d.IsBeingCancelled(e) {
			return false
		}
		if e.Result != nil && e.Result.Type == state.ResultCancelled && !query.ProcessesExited(&d.View, *d.Soft, e) {
			return false
		}
		if root := d.Spawned(e); root != nil && !hasStopped(d, root.Run, workspace, 1) {
			return false
		}
	}
	return true
}

// cleanupStop returns why a clean-up must not make calls, or "".
func cleanupStop(v *state.View, root *state.Execution) string {
	if keys := core.KeysInDoubt(v, root.Run, root.Workspace); len(keys) > 0 {
		return query.DescribeKeyInDoubt(v, keys[0], false)
	}
	return ""
}
