package calls

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// RejectCached turns a cache hit into a miss, because an execution cannot load its value.
//
// The hit becomes a suspension, so that its handle and every replay lead to the next attempt, whose
// value is the newest for the cache key.
//
// The response has that attempt as its ExecutionID, or "" if the value has to stay. The request is
// idempotent.
type RejectCached struct {
	Session, Execution string
	// Handle is the execution whose outcome was read.
	Handle string
	// Reason is shown as a warning.
	Reason string
	// ListSimilar requests the caller's later hits for the same target, as RejectResponse.Executions. The
	// reader can then reject them together, so that they run in parallel.
	ListSimilar bool
}

// RejectResponse is the response to RejectCached.
type RejectResponse struct {
	// ExecutionID is the attempt that replaces the cache hit, or "" if the hit stays.
	ExecutionID string `codec:"e,omitempty"`
	// Executions lists the similar hits, if ListSimilar is set.
	Executions *ExecutionList `codec:"ex,omitempty"`
}

// ExecutionList is a list of execution IDs in a Response, which must stay comparable.
type ExecutionList struct {
	IDs []string `codec:"i"`
}

// maxSimilarHits limits the response to RejectCached.
const maxSimilarHits = 1000

func (r *RejectCached) SessionField() *string { return &r.Session }

func (r *RejectCached) Decide(d *core.Decision) (RejectResponse, error) {
	reader, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return RejectResponse{}, err
	}
	hit := query.Visible(&d.View, reader.Workspace, r.Handle)
	for hit != nil && hit.Result != nil && hit.Result.Type == state.ResultDeferred {
		hit = query.Visible(&d.View, reader.Workspace, hit.Result.Link)
	}
	if hit == nil || hit.Result == nil || d.Run(hit.Run) == nil {
		return RejectResponse{}, nil
	}
	next := hit.ID()
	next.Attempt++
	response := RejectResponse{ExecutionID: next.String()}
	if query.IsRejectedHit(hit) {
		return response, nil
	}
	if !canReject(d, hit, reader) {
		return RejectResponse{}, nil
	}
	replaceHit(d, hit, reader)
	d.Warn(reader, "A cached result of "+hit.Target+" was not used: "+r.Reason+".")
	if r.ListSimilar {
		response.Executions = similarHits(d, hit)
	}
	return response, nil
}

// hasCachedValue reports whether e is a cache hit whose value is available.
func hasCachedValue(d *core.Decision, e *state.Execution) bool {
	if e.CacheKey == "" || e.Result == nil || e.Result.Type != state.ResultCached {
		return false
	}
	outcome := query.Outcome(&d.View, e.ID())
	return outcome != nil && outcome.Type == state.ResultValue
}

func canReject(d *core.Decision, hit, reader *state.Execution) bool {
	step := hit.ID().StepID()
	caller := query.ParentOf(&d.View, step)
	switch {
	case caller == nil, !hasCachedValue(d, hit), hit.Workspace != reader.Workspace:
		return false
	case d.LatestAttempt(step).Attempt != hit.Attempt: // a user has rerun or repaired it
		return false
	case d.IsBeingCancelled(hit), reader.Interruption != nil && !d.Step(step).Cleanup:
		return false
	}
	return !mayHaveUsed(d, reader, hit) && !mayHaveUsed(d, d.LatestAttempt(caller.ID().StepID()), hit)
}

// mayHaveUsed reports whether an earlier attempt of a durable step may have loaded the value of a
// hit, with other code. With a new value, the step would repeat the calls that it passed it to.
func mayHaveUsed(d *core.Decision, e, hit *state.Execution) bool {
	if !d.Run(e.Run).Durable {
		return false
	}
	for earlier := range query.EarlierAttempts(&d.View, e) {
		if earlier.CompletedAt < hit.CompletedAt {
			break
		}
		if earlier.Code != e.Code || earlier.Files != e.Files || earlier.EnvRevision != e.EnvRevision {
			return true
		}
	}
	return false
}

// replaceHit adds the attempt that follows a rejected hit. It may use a newer cache entry.
func replaceHit(d *core.Decision, hit, reader *state.Execution) {
	next := newAttemptForCaller(d, reader, d.Step(hit.ID().StepID()), hit)
	next.DeferKey = ""
	rejected := *hit
	rejected.Result = &state.Result{Type: state.ResultSuspended, Retry: next.Attempt}
	d.Put(&rejected)
	if result, createdAt := d.FindCached(next); result != nil && createdAt > hit.CompletedAt {
		next.Wait = state.WaitNone
		d.End(next, result, nil, 0)
		return
	}
	d.Enqueue(next, 0)
}

func similarHits(d *core.Decision, hit *state.Execution) *ExecutionList {
	similar := &ExecutionList{}
	for s := range d.Children(query.ParentOf(&d.View, hit.ID().StepID()).ID()) {
		if s.Number <= hit.Step || s.Module != hit.Module || s.Target != hit.Target {
			continue
		}
		if e := d.LatestAttempt(s.ID()); hasCachedValue(d, e) {
			if similar.IDs = append(similar.IDs, e.ID().String()); len(similar.IDs) == maxSimilarHits {
				break
			}
		}
	}
	return similar
}
