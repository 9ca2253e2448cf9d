package state

import "iter"

// BatchFailure is how an item of a map has failed in its batch, before it got a step for its retry.
type BatchFailure struct {
	// Result has only what identifies and describes the error.
	Result Result `codec:"r"`
	// Code is that of the batch.
	Code string `codec:"c,omitempty"`
}

// FollowsFailure reports whether the call of e has failed since it last succeeded.
func (e *Execution) FollowsFailure() bool { return e.Failures > 0 || e.BatchFailure != nil }

// IsRetried reports whether e has failed, and another attempt follows it.
func (e *Execution) IsRetried() bool {
	return e.Result != nil && e.Result.Retry != 0 && e.Result.Type.Failed()
}

func (e *Execution) retryingKey() (string, bool) {
	if e.Result != nil || !e.FollowsFailure() {
		return "", false
	}
	return join(e.Workspace) + e.key(), true
}

func (e *Execution) retriedKey() (string, bool) {
	if !e.IsRetried() && e.BatchFailure == nil {
		return "", false
	}
	return join(e.Workspace) + e.key(), true
}

// Retrying walks the unfinished executions that follow a failure, in a workspace or one of its runs.
func (v *View) Retrying(workspace string, run ...string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "retrying", join(workspace)+join(run...), "")
}

// Retried is like Retrying, for the executions that are retried or have a BatchFailure.
func (v *View) Retried(workspace string, run ...string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "retried", join(workspace)+join(run...), "")
}
