package simulation

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// tooManyLosses is the prefix of the result of a durable execution that was lost too often.
const tooManyLosses = "error lost 3 times in a row without completing another step"

// durableCallKey returns the key that identical calls share.
func durableCallKey(r *calls.SubmitStep) string {
	parts := []string{r.Module, r.Target}
	for _, a := range r.Arguments {
		parts = append(parts, fmt.Sprintf("%x", a.Data))
	}
	return strings.Join(parts, " ")
}

// crash terminates an execution's process before it reports a result.
func (b *simExecution) crash() {
	b.finish(state.Result{Type: state.ResultError, Error: &state.Error{Type: "internal", Message: "EOF " + b.id, Crashed: true}})
}

// countIdenticalCalls sets r.Equal to the number of identical calls that the execution has already
// made, as agents do.
func (b *simExecution) countIdenticalCalls(r *calls.SubmitStep) {
	if b.callCounts == nil {
		b.callCounts = map[string]int{}
	}
	r.Equal = b.callCounts[durableCallKey(r)]
	b.callCounts[durableCallKey(r)]++
}

// recordLoss records the loss of a durable execution's process or node. The result is an immediate
// new attempt or, after the third consecutive loss with no step completed, an error. It reports
// whether the execution is resumed.
func (o *oracle) recordLoss(e *oracleExec, r *state.Result, now int64) bool {
	crashed := r.Type == state.ResultError && r.Error.Crashed
	e.wasLost = r.Lost()
	reportedTooManyLosses := strings.HasPrefix(resultText(r), tooManyLosses) // set by the session sweep that processed the loss
	if !e.durable || !o.live(e.workspace) || !crashed && !reportedTooManyLosses && r.Type != state.ResultAbandoned {
		return false
	}
	if e.losses++; o.madeProgress(e) || !crashed && o.isWaiting(e) {
		e.losses = 0
	}
	if e.losses == 3 {
		if e.result = tooManyLosses + "; last reason: " + r.Reason; crashed {
			e.result += r.Error.Message
		}
		if reportedTooManyLosses {
			e.result = resultText(r)
		}
		return false
	}
	if reportedTooManyLosses {
		e.result = "abandoned" // the expected result
	}
	next := o.addAttempt(e, e.workspace, now, now)
	next.previous, next.losses, next.recurrenceStart, e.retry, next.latestDue = e, e.losses, e.recurrenceStart, next, now
	e.resumed, next.deferKey, next.replays = true, "", e
	next.inlineIn = e.inlineIn
	o.collapse(next)
	return true
}

// isWaiting reports whether an execution waits for an answer, or for the lock of a variable.
func (o *oracle) isWaiting(e *oracleExec) bool {
	for _, in := range o.inputs {
		if in.response == "" && in.awaitedBy[e.id] {
			return true
		}
	}
	for key, queue := range o.variables.queues {
		for i, use := range queue {
			if i > 0 && step(use.exec.id) == step(e.id) && key.workspace == e.workspace {
				return true
			}
		}
	}
	return false
}

// madeProgress reports whether a step that the execution called or reused produced a value during
// the execution's lifetime.
func (o *oracle) madeProgress(e *oracleExec) bool {
	producedValue := func(id string) bool {
		last, result := o.outcome(id)
		return strings.HasPrefix(result, "value") && o.execs[last].endedAt >= e.createdAt
	}
	for _, c := range e.children {
		if attempt(c.id) == 1 && producedValue(c.id) {
			return true
		}
	}
	for _, id := range e.hits {
		if producedValue(id) {
			return true
		}
	}
	return o.queueAdvanced(e)
}

// lastAttempt returns the last attempt in the chain that follows an execution.
func (o *oracle) lastAttempt(e *oracleExec) *oracleExec {
	for e.retry != nil {
		e = e.retry
	}
	return e
}

// latestAttempt returns the newest attempt of an execution's step, which may be a rerun.
func (o *oracle) latestAttempt(e *oracleExec) *oracleExec {
	for {
		next := o.execs[fmt.Sprint(step(e.id), ":", attempt(e.id)+1)]
		if next == nil {
			return e
		}
		e = next
	}
}

// firstAttempt returns the first attempt in the chain that leads to an execution.
func (o *oracle) firstAttempt(id string) string {
	e := o.execs[id]
	for e.previous != nil {
		e = e.previous
	}
	return e.id
}
