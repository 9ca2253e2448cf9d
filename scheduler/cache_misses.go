package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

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
	// ListSimilar requests the caller's later hits for the same target, as Response.Executions. The
	// reader can then reject them together, so that they run in parallel.
	ListSimilar bool
}

// maxSimilarHits limits the response to RejectCached.
const maxSimilarHits = 1000

func (r *RejectCached) session() *string { return &r.Session }

func (r *RejectCached) decide(d *decision) (Response, error) {
	reader, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	hit := Visible(&d.View, reader.Workspace, r.Handle)
	for hit != nil && hit.Result != nil && hit.Result.Type == state.ResultDeferred {
		hit = Visible(&d.View, reader.Workspace, hit.Result.Link)
	}
	if hit == nil || hit.Result == nil || d.Run(hit.Run) == nil {
		return Response{}, nil
	}
	next := hit.ID()
	next.Attempt++
	response := Response{ExecutionID: next.String()}
	if isRejectedHit(hit) {
		return response, nil
	}
	if !d.canReject(hit, reader) {
		return Response{}, nil
	}
	d.replaceHit(hit, reader)
	d.warn(reader, "A cached result of "+hit.Target+" was not used: "+r.Reason+".")
	if r.ListSimilar {
		response.Executions = d.similarHits(hit)
	}
	return response, nil
}

func isRejectedHit(e *state.Execution) bool {
	return e != nil && e.Result != nil && e.Result.Type == state.ResultSuspended && e.Session == ""
}

// replacesRejectedHit reports whether e is the root of a run that was started for a rejected hit.
func (d *decision) replacesRejectedHit(e *state.Execution) bool {
	if e.Step != 1 {
		return false
	}
	id, _ := state.ParseExecutionID(d.Run(e.Run).Parent)
	call := d.Execution(id)
	return call != nil && isRejectedHit(predecessorOf(&d.View, call))
}

// hasCachedValue reports whether e is a cache hit whose value is available.
func (d *decision) hasCachedValue(e *state.Execution) bool {
	if e.CacheKey == "" || e.Result == nil || e.Result.Type != state.ResultCached {
		return false
	}
	outcome := Outcome(&d.View, e.ID())
	return outcome != nil && outcome.Type == state.ResultValue
}

func (d *decision) canReject(hit, reader *state.Execution) bool {
	step := hit.ID().StepID()
	caller := parentOf(&d.View, step)
	switch {
	case caller == nil, !d.hasCachedValue(hit), hit.Workspace != reader.Workspace:
		return false
	case d.LatestAttempt(step).Attempt != hit.Attempt: // a user has rerun or repaired it
		return false
	case d.isBeingCancelled(hit), reader.Interruption != nil && !d.Step(step).Cleanup:
		return false
	}
	return !d.mayHaveUsed(reader, hit) && !d.mayHaveUsed(d.LatestAttempt(caller.ID().StepID()), hit)
}

// mayHaveUsed reports whether an earlier attempt of a durable step may have loaded the value of a
// hit, with other code. With a new value, the step would repeat the calls that it passed it to.
func (d *decision) mayHaveUsed(e, hit *state.Execution) bool {
	if !d.Run(e.Run).Durable {
		return false
	}
	for earlier := range earlierAttempts(&d.View, e) {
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
func (d *decision) replaceHit(hit, reader *state.Execution) {
	next := d.newAttemptForCaller(reader, d.Step(hit.ID().StepID()), hit)
	next.DeferKey = ""
	rejected := *hit
	rejected.Result = &state.Result{Type: state.ResultSuspended, Retry: next.Attempt}
	d.Put(&rejected)
	if result, createdAt := d.findCached(next); result != nil && createdAt > hit.CompletedAt {
		next.Wait = state.WaitNone
		d.end(next, result, nil, 0)
		return
	}
	d.queue(next, 0)
}

func (d *decision) similarHits(hit *state.Execution) *ExecutionList {
	similar := &ExecutionList{}
	for s := range d.Children(parentOf(&d.View, hit.ID().StepID()).ID()) {
		if s.Number <= hit.Step || s.Module != hit.Module || s.Target != hit.Target {
			continue
		}
		if e := d.LatestAttempt(s.ID()); d.hasCachedValue(e) {
			if similar.IDs = append(similar.IDs, e.ID().String()); len(similar.IDs) == maxSimilarHits {
				break
			}
		}
	}
	return similar
}
