package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// retryPolicy determines what a retry, a rerun or a repair keeps of the history.
type retryPolicy struct {
	// keepUnusedTime is set after a stop on changed code, which no clock reading has caused.
	keepUnusedTime bool
	// keepHandledFailures keeps the failures that were followed by calls.
	keepHandledFailures bool
	// keepEventTimeouts keeps the timeouts of events that were followed by calls.
	keepEventTimeouts bool
	// renewLastTimeout treats the last empty poll or timer as a failure if there is no other. It has
	// no effect with keepHandledFailures.
	renewLastTimeout bool
}

func (r *replay) policyFor(prev, next *state.Execution) retryPolicy {
	return retryPolicy{
		keepHandledFailures: keepsFailures(next, r.strict),
		keepEventTimeouts:   !next.ForgetFailures,
		renewLastTimeout:    next.ForgetFailures || timedOut(prev),
		keepUnusedTime:      prev.Result.ReasonCode() == state.ReasonChangedCode,
	}
}

func timedOut(e *state.Execution) bool { return query.FactsOf(e).Raised == state.ErrorTimeout }

// retry discards the history from the first unsuccessful step onward, so that the step runs again.
func (r *replay) retry(p retryPolicy) {
	if i := slices.IndexFunc(r.observed, func(o positionedObservation) bool { return o.Kind == state.ObservedInterrupt }); i >= 0 {
		r.truncate(i, failures{}) // an interruption is never kept
	}
	r.pinEventTimeouts(p.keepEventTimeouts)
	f := r.classifyFailures(p)
	discardFrom := slices.IndexFunc(r.observed, func(o positionedObservation) bool {
		handle := o.handle()
		return r.isFailure(f, o) && !(f.kept[handle] && !wasRerun(r.v, handle, r.asOf))
	})
	if discardFrom < 0 && p.renewLastTimeout && !p.keepHandledFailures {
		if discardFrom = r.lastTimeout(); discardFrom >= 0 && r.hasLaterEffect(r.observed[discardFrom]) {
			r.discardedFailure = r.describe(r.observed[discardFrom])
		}
	}
	if discardFrom >= 0 {
		r.truncate(discardFrom, f)
	}
	if !p.keepUnusedTime {
		r.discard(r.isUnusedTime)
	}
	// Failed calls and calls without a memo key are made again. They return new handles, so calls
	// that take those handles get new arguments.
	r.calls = slices.DeleteFunc(r.calls, func(c positionedCall) bool {
		return c.MemoKey == "" || RefersToCalls(c.Step) || r.unsuccessful(c.firstExecution())
	})
}

// retryCleanup discards the history from the first clean-up call that failed in or before prev, so
// that it runs again.
func (r *replay) retryCleanup(prev *state.Execution) {
	if i := slices.IndexFunc(r.observed, func(o positionedObservation) bool {
		id, ok := state.ParseExecutionID(o.handle())
		return ok && id.Run == prev.Run && r.unsuccessful(o.handle()) && r.v.Step(id.StepID()).Cleanup && query.Last(r.v, id).CompletedAt >= prev.Interruption.At
	}); i >= 0 {
		r.truncate(i, failures{})
	}
	r.discardedFailure = ""
}

// failures classifies the handles whose failure a history has observed.
type failures struct {
	raceLosers map[string]bool // cancelling them was intentional, not a failure
	handled    map[string]bool // calls followed them
	kept       map[string]bool // handled, and replayed by the next attempt
}

// classifyFailures also discards the observations that only serve an interrupted attempt, or this
// classification.
func (r *replay) classifyFailures(p retryPolicy) failures {
	f, uncaught := failures{map[string]bool{}, map[string]bool{}, map[string]bool{}}, map[string]bool{}
	r.discard(func(o positionedObservation) bool {
		if o.Kind == state.ObservedUncaught {
			uncaught[o.Key] = true
			return true
		}
		if o.Kind == state.ObservedLoser {
			f.raceLosers[o.Key] = r.outcome(o.Key) == state.ResultCancelled && !wasRerun(r.v, o.Key, r.asOf)
			return !f.raceLosers[o.Key]
		}
		return o.Kind == state.ObservedCall || o.Kind == state.ObservedDeadline
	})
	for _, o := range r.observed {
		if o.Kind == state.ObservedFailure && r.hasLaterEffect(o) && !uncaught[o.Key] {
			f.handled[o.Key] = true
		}
	}
	// An event loop replays its timers by position, so a pinned one needs the history before it.
	pinned := false
	for _, o := range slices.Backward(r.observed) {
		if pinned = pinned || o.pinned && o.isLoopTimeout(); p.keepHandledFailures || pinned {
			f.kept[o.handle()] = f.handled[o.handle()]
		}
	}
	return f
}

func (r *replay) isFailure(f failures, o positionedObservation) bool {
	return r.unsuccessful(o.handle()) && !f.raceLosers[o.handle()]
}

// lastTimeout returns the index of the last empty poll or timer. It returns -1 if there is none
// after the last pinned observation.
func (r *replay) lastTimeout() int {
	for i, o := range slices.Backward(r.observed) {
		if o.pinned {
			break
		}
		if o.Kind == state.ObservedEmpty || o.Kind == state.ObservedTimer {
			return i
		}
	}
	return -1
}

// truncate discards an observation and everything after it, except for pinned timeouts of events.
func (r *replay) truncate(index int, f failures) {
	if i := slices.IndexFunc(r.observed[index:], func(o positionedObservation) bool {
		return r.isFailure(f, o) && (f.handled[o.Key] || o.Kind == state.ObservedEmpty && r.hasLaterEffect(o))
	}); i >= 0 {
		r.discardedFailure = r.describe(r.observed[index+i])
	}
	at := r.observed[index].at
	r.calls = r.calls[:countBefore(r.calls, at)]
	r.changed.dropFrom(at)
	r.operations.drop(at, nil)
	r.decisions.dropFrom(at)
	n, _ := slices.BinarySearchFunc(r.effects, at, position.compare)
	r.effects = r.effects[:n]
	pinned := slices.DeleteFunc(r.observed[index:], func(o positionedObservation) bool { return !o.pinned || o.isLoopTimeout() })
	r.observed = r.observed[:index+len(pinned)]
}

// isUnusedTime reports whether o is a timeout or a clock reading on which no call depends.
// Replaying it would only make the next attempt fail in the same way. A task also repeats its
// sleeps, but a workflow need not wait for days again.
func (r *replay) isUnusedTime(o positionedObservation) bool {
	timeDependent := o.Kind == state.ObservedEmpty || o.Kind == state.ObservedTimer || o.Kind == state.ObservedNow || o.Kind == state.ObservedPeek
	return !o.pinned && !r.hasLaterEffect(o) && (timeDependent || o.Kind == state.ObservedSleep && !r.isRoot)
}

// pinEventTimeouts pins or unpins the timeouts of events that were followed by calls, along with
// the selects that they won. Waiting again could receive an event after the workflow has already
// compensated for the timeout.
func (r *replay) pinEventTimeouts(pin bool) {
	waits := map[string]bool{}
	for _, o := range r.observed {
		if input := o.timedOutWait(); input != "" && (o.pinned || r.hasLaterEffect(o)) {
			waits[input] = pin
		}
	}
	for i, o := range r.observed {
		if o.isLoopTimeout() || r.isEmptyEventPoll(o) {
			r.observed[i].pinned = pin && (o.pinned || r.hasLaterEffect(o))
		} else {
			r.observed[i].pinned = waits[o.timedOutWait()] || o.Kind == state.ObservedWinner && waits[o.Key]
		}
	}
}

// describe returns a description of the failure in an observation and of the calls made after it.
func (r *replay) describe(o positionedObservation) string {
	text, target := "stream "+o.Key, ""
	if _, isStream := state.ParseStreamID(o.Key); !isStream {
		text = "a wait"
	}
	if id, ok := state.ParseExecutionID(o.Key); ok {
		text = "step " + id.StepID().String()
		if s := r.v.Step(id.StepID()); s != nil {
			text, target = s.Target+" ("+text+")", s.Target
		}
	}
	if o.Kind == state.ObservedEmpty || o.Kind == state.ObservedTimer {
		text += " did not finish in time, and the workflow continued"
	} else {
		text += " did not succeed, and the workflow continued"
	}
	laterCalls := map[string]int{}
	for _, c := range r.calls[countBefore(r.calls, o.at):] {
		laterCalls[c.Target] += max(c.Items, 1)
	}
	switch {
	case len(laterCalls) == 1 && laterCalls[target] > 1:
		// A map submits its later items after it has read the first results. The history does not
		// distinguish them from calls that were made because of the failure.
		text += " with more calls of " + target + ", possibly as part of the same map"
	case len(laterCalls) > 0:
		text += " and called " + query.FormatCounts(laterCalls)
	}
	return text
}

// RefersToCalls reports whether the arguments of a step change each time its caller repeats its
// calls.
func RefersToCalls(s *state.Step) bool {
	return len(query.StreamsIn(s.Arguments)) > 0 || slices.ContainsFunc(s.Arguments, func(a state.Value) bool {
		return slices.ContainsFunc(a.References, func(r state.Reference) bool { return r.Kind != "fragment" && r.Kind != state.KindAsset })
	})
}
