package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// ReportResult is how an execution ended, as its agent says.
type ReportResult struct {
	Session, Execution string
	Result             state.Result
	// Used is what it has used until then, nil if that is not known.
	Used *state.Usage `codec:",omitempty"`
	// FailedItems as in state.Execution.
	FailedItems int `codec:",omitempty"`
}

func (r *ReportResult) session() *string { return &r.Session }

func (r *ReportResult) decide(d *decision) (Answer, error) {
	e, err := d.live(r.Session, r.Execution)
	if e == nil {
		return Answer{}, err
	}
	if e.Result != nil {
		return Answer{}, nil // the first one won; the agent may forget its own
	}
	e = d.using(e, r.Used)
	if err != nil {
		// Cancelled through an ancestor whose sweep has not come by yet: what arrives after the cancellation does
		// not count.
		d.finish(e, &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"})
		return Answer{}, nil
	}
	if r.FailedItems > 0 {
		counted := *e
		counted.FailedItems, e = r.FailedItems, &counted
	}
	result := r.Result
	result.Link, result.Retry = "", 0 // only decided here
	if result.Type == state.ResultNone || result.Type > state.ResultCancelled {
		return Answer{}, refuse(CodeBadRequest, "%d is not the type of a result", result.Type)
	}
	if result.Value != nil {
		value, err := d.resolve(e.Workspace, *result.Value)
		if err != nil {
			return Answer{}, err
		}
		result.Value = &value
	}
	if result.Error != nil && e.Used != nil && e.Used.Starved {
		explained := *result.Error
		explained.Message += ". " + starvedText(&d.View, e)
		result.Error = &explained
	}
	d.finish(e, &result)
	if result.Type == state.ResultTimeout || result.Type == state.ResultCancelled {
		d.cancelBelow(d.begunBy(e).ID(), e.Attempt) // other ends of a parent leave its children alone
	}
	return Answer{}, nil
}

// using gives a copy of an execution with what it has used, and learns from that. It returns e itself if that is no news.
func (d *decision) using(e *state.Execution, used *state.Usage) *state.Execution {
	if used == nil || e.Used != nil && *e.Used == *used {
		return e
	}
	if e.Used == nil || used.Memory >= e.Used.Memory+state.NotableMemory {
		d.learn(e, used.Memory)
	}
	changed := *e
	changed.Used = used
	return &changed
}

// begunBy is the first of the attempts that an execution goes on from: those before it were suspended, or lost and resumed. What
// they called is its own.
func (d *decision) begunBy(e *state.Execution) *state.Execution {
	durable := d.Step(e.ID().StepID()).Durable
	for {
		before := retriedBy(&d.View, e)
		if before == nil || before.Result.Type != state.ResultSuspended && !(durable && before.Result.Lost()) {
			return e
		}
		e = before
	}
}

// finish records the one result of an execution, and queues the attempt that follows it, if one does.
func (d *decision) finish(e *state.Execution, result *state.Result) {
	given := result.Type
	if result.Type == state.ResultAbandoned && result.Reason != "" && d.unprotected(e) {
		result.Reason += "; retries=, or durable=True of the workflow, would have had it tried again"
	}
	if result.Lost() && d.Step(e.ID().StepID()).Durable && e.Step == 1 && streamed(&d.View, e) {
		const why = "; the workflow is not resumed, because it has opened a stream. Open streams in tasks"
		if result.Error == nil {
			result.Reason += why
		} else {
			explained := *result.Error
			explained.Message += why
			result.Error = &explained
		}
	}
	next, delay := d.follow(e, result)
	if next != nil && result.Type != state.ResultRecurred {
		next.Expects = expectsAfter(e)
	}
	d.end(e, result, next, delay)
	if given == state.ResultAbandoned && result.Type != given && e.Session != "" { // it is an error now
		d.tell(EventAbort, e.Session, e.ID())
	}
}

// follow makes the attempt that follows a result, nil when none does.
func (d *decision) follow(e *state.Execution, result *state.Result) (next *state.Execution, delay int64) {
	if result.Lost() && !d.restarts(e) {
		return nil, 0
	}
	if next, delay = d.resume(e, result); next == nil {
		next, delay = d.retry(e, result)
	}
	if next == nil {
		next, delay = d.recur(e, result)
	}
	return next, delay
}

// end records the one result of an execution, and queues the attempt that follows it, if one does, in so many milliseconds.
// What was assigned and did not end by itself is killed.
func (d *decision) end(e *state.Execution, result *state.Result, next *state.Execution, delay int64) {
	done := *e
	done.Result, done.CompletedAt = result, d.now
	d.streamsAfter(&done)
	d.Put(&done)
	d.tell(EventFinished, "", e.ID())
	if e.Session != "" {
		switch result.Type {
		case state.ResultCancelled, state.ResultAbandoned, state.ResultSuspended:
			d.tell(EventAbort, e.Session, e.ID())
		}
	}
	if next != nil {
		d.queue(next, delay)
	} else {
		d.followRuns(&done)
	}
	d.wake(e.ID())
}
