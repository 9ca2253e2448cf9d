package core

import (
	"bytes"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file decides whether the inputs of a cache entry still hold. What the state cannot show is left
// to the process that would run the call.

const (
	// maxUncheckedEntries limits the entries that one process checks.
	maxUncheckedEntries = 4
	// maxJoinedCalls limits the calls of other runs that join a running call. Its result may send all of
	// them back to the queue, which must fit in a log entry.
	maxJoinedCalls = 500
)

// waitIfCrowded makes e wait for an unfinished entry that no more calls may join, and reports whether it does.
// It looks for an entry again when that one has ended.
func (d *Decision) waitIfCrowded(e *state.Execution, entry *query.CacheEntry) bool {
	id, _ := state.ParseExecutionID(entry.Result.Link)
	if entry.CompletedAt != 0 || id.Run == e.Run || e.Attempt > 1 {
		return false
	}
	joined := 0
	for range query.Chain(&d.View, id) {
		if joined++; joined > maxJoinedCalls {
			break
		}
	}
	if joined <= maxJoinedCalls || d.await(e, []state.Reference{{Kind: state.KindExecution, ID: id.String()}}) == 0 {
		return false
	}
	waiting := *e
	waiting.Wait = state.WaitAll
	d.Put(&waiting)
	return true
}

// FinishHit gives e the outcome of an entry.
func (d *Decision) FinishHit(e *state.Execution, entry *query.CacheEntry) {
	hit := *e
	hit.Unchecked = nil
	hit.Origin = &state.CacheOrigin{At: entry.CompletedAt, Code: state.DeployedCode(entry.Code)}
	producer := &state.Execution{Workspace: entry.Workspace, Code: entry.Code, CompletedAt: entry.CompletedAt}
	if _, version := query.ExecutedVersion(&d.View, producer); version != nil {
		hit.Origin.Version = version.Number
	}
	d.Finish(&hit, entry.Result)
}

// AttemptAfterHit creates the attempt that takes the place of a hit, with the same code and variables.
func (d *Decision) AttemptAfterHit(hit *state.Execution) *state.Execution {
	next := d.NewAttempt(d.Step(hit.ID().StepID()), hit.Workspace, hit.Attempt+1, hit.Tier)
	next.Code = hit.Code
	next.EnvRevision = hit.EnvRevision
	next.RecurrenceStart = hit.RecurrenceStart
	next.DeferKey = ""
	return next
}

// ReleaseJoined detaches the calls that have joined x, and for which its inputs may not hold. Like
// rejected hits, they become suspensions. It returns their next attempts, for RequeueJoined.
func (d *Decision) ReleaseJoined(x *state.Execution, inputs *state.CacheInputs) (released []state.ExecutionID) {
	if inputs == nil || x.CacheKey == "" {
		return nil
	}
	for _, joined := range slices.Collect(query.Chain(&d.View, x.ID())) {
		if len(released) == maxJoinedCalls {
			break
		}
		if !d.isWaitingHit(joined) || d.sharesInputs(joined, x, inputs) {
			continue
		}
		next := d.AttemptAfterHit(joined)
		detached := *joined
		detached.Origin = nil
		detached.Result = &state.Result{Type: state.ResultSuspended, Retry: next.Attempt}
		d.Put(&detached)
		d.Put(next)
		released = append(released, next.ID())
	}
	return released
}

// isWaitingHit reports whether e has joined a cached call, and whether its outcome is still needed.
func (d *Decision) isWaitingHit(e *state.Execution) bool {
	if e == nil || e.Origin == nil || e.Result == nil || e.Result.Type != state.ResultCached || d.Run(e.Run) == nil {
		return false
	}
	step := e.ID().StepID()
	caller := query.ParentOf(&d.View, step)
	if caller != nil && caller.Result != nil && caller.Result.Type == state.ResultCancelled {
		return false
	}
	return d.LatestAttempt(step).Attempt == e.Attempt && !d.IsBeingCancelled(e) && !d.Archived(e.Workspace)
}

// sharesInputs reports whether a call that has joined x would have read the same inputs.
func (d *Decision) sharesInputs(joined, x *state.Execution, inputs *state.CacheInputs) bool {
	isAlike := joined.Workspace == x.Workspace && joined.Code == x.Code && joined.EnvRevision == x.EnvRevision
	if isAlike && (joined.Run == x.Run || joined.CreatedAt <= x.AssignedAt) {
		return true
	}
	checks, ok := query.PendingChecks(&d.View, joined, inputs)
	return ok && len(checks) == 0
}

// RequeueJoined queues the attempts from ReleaseJoined, once the call that they had joined has its result.
func (d *Decision) RequeueJoined(released []state.ExecutionID) {
	for _, id := range released {
		d.useCache(d.Execution(id))
		if next := *d.Execution(id); next.Result == nil {
			d.Enqueue(&next, 0)
		}
	}
}

// isOfOtherPackages reports whether e runs in a preview, with other packages than an entry. A cache key does
// not cover packages, so the preview of an upgrade would otherwise try nothing. The base's current version
// stands for all its entries, because it reuses them.
func isOfOtherPackages(v *state.View, e *state.Execution, entry query.CacheEntry) bool {
	if w := v.Workspace(e.Workspace); w == nil || w.Base == "" {
		return false
	}
	d, own := v.DeploymentByCode(e.Workspace, e.Code)
	if d == nil {
		return false
	}
	_, other := v.DeploymentByCode(e.Workspace, entry.Code)
	if entry.Workspace != e.Workspace {
		other = nil
		if inBase := v.Deployment(entry.Workspace, d.Name); inBase != nil {
			other = inBase.Current()
		}
	}
	if other == nil || bytes.Equal(other.Environment, own.Environment) {
		return false
	}
	return !slices.Equal(query.PackageVersions(other.Environment), query.PackageVersions(own.Environment))
}

func (d *Decision) callerRecordsInputs(caller string) bool {
	id, ok := state.ParseExecutionID(caller)
	if !ok {
		return false
	}
	e := d.Execution(id)
	return e != nil && query.RecordsInputs(e)
}
