package replay

import (
	"slices"

	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// OperationHints is protocol.OperationHints: what else the process may do while an operation is held.
type OperationHints struct {
	Ahead                                              []string
	ContinuesMap, Sized, Blocks, Concurrent, Unordered bool
}

// Operation is a question, a send of an event, or a wait for one.
type Operation struct {
	Request core.Request
	OperationHints
	// Done is the driver's callback for the reply. This package never calls it.
	Done func(core.Reply)
	// Operation describes Request. Attempt.Operation sets it.
	calls.Operation

	accepted   bool  // by a user, whatever it may contradict
	mapsBefore int   // as in Call
	call       *Call // set instead of the other fields if it is a call
}

// Operation handles an operation by the function. A strict attempt holds a new one back while it may
// replace something recorded.
func (a *Attempt) Operation(o *Operation) (d Decision) {
	journal := a.operations.journal
	if journal == nil {
		return Decision{Send: []Request{o}}
	}
	switch r := o.Request.(type) {
	case *calls.SubmitInput:
		o.Operation = journal.Question(r)
	case *calls.EmitEvent:
		o.Operation = journal.Send(r)
	case *calls.AwaitEvent:
		o.Operation = calls.EventWait(r.Key)
	}
	a.blockedOn, o.accepted = nil, a.acceptsOperation(o)
	o.mapsBefore = len(a.owed.startedTargets)
	if a.operations.match(o) {
		d.Send = append(d.Send, o)
		a.releaseCalls(&d)
	} else {
		a.operations.waiting = append(a.operations.waiting, o)
	}
	a.releaseOperations(&d)
	return d
}

// OperationReply returns the conflict for which the leader has refused an operation, or nil if the
// function receives the reply.
func OperationReply(p core.Reply) *Conflict {
	if p.Err == nil || p.Err.Code != calls.CodeMovedDecision {
		return nil
	}
	return &Conflict{Kind: RepeatsMovedDecision, Refusal: p.Err, Run: p.Err.Details["run"], DifferenceID: p.Err.Details["difference"]}
}

// releaseOperations sends the new operations that need not wait, once the calls before them have been
// matched, and sets the timer for the others.
func (a *Attempt) releaseOperations(d *Decision) {
	ops := &a.operations
	if len(ops.waiting) == 0 || a.inflight > 0 && len(a.owed.unmatched)+len(ops.decided) > 0 {
		return
	}
	ops.waiting = slices.DeleteFunc(ops.waiting, func(o *Operation) bool {
		contradicts, replaces := a.contradictedBy(o) != nil, a.replacementBy(o) != nil
		mayBeReordered := o.Unordered && a.Change() == calls.NoChange
		if (contradicts || replaces) && a.Strict && !mayBeReordered {
			return false
		}
		a.mayHaveDiverged = a.mayHaveDiverged || contradicts
		if replaces && ops.replacement == nil {
			ops.replacement = o
		}
		d.Send = append(d.Send, o)
		return true
	})
	switch {
	case len(ops.waiting) == 0:
		d.OperationTimer = TimerStopped
	case ops.waiting[0].Blocks:
		d.OperationTimer, d.HeldOperation = TimerImmediate, ops.waiting[0]
	default:
		d.OperationTimer, d.HeldOperation = TimerProgress, ops.waiting[0]
	}
}

// OperationTimeout handles the expiry of Decision.OperationTimer, and returns the conflict at which the
// attempt stops, or nil. Once the function has finished, only a decision counts.
func (a *Attempt) OperationTimeout(o *Operation, finished bool) *Conflict {
	if found := a.replacementBy(o); found != nil && !finished {
		return found
	}
	decided := a.contradictedBy(o)
	if decided == nil || !slices.Contains(a.operations.waiting, o) {
		return nil
	}
	return &Conflict{Kind: ContradictsDecision, Operation: o, EarlierOperation: decided,
		Run: a.run, DifferenceID: query.DifferenceID(decisionName(decided), a.operationHash(o))}
}

// replacementBy returns the result of replacedBy as a conflict, or nil.
func (a *Attempt) replacementBy(o *Operation) *Conflict {
	switch recorded, step := a.replacedBy(o); {
	case recorded == nil && step == 0:
		return nil
	case o.call != nil:
		return &Conflict{Kind: ReplacesOperation, Call: o.call, EarlierOperation: recorded}
	default:
		return &Conflict{Kind: ReplacesOperation, Operation: o, EarlierOperation: recorded, Earlier: a.earlier(step)}
	}
}

// replacedBy returns the recorded operation, or else the step of the recorded call, that a new
// operation may replace. Beside other coroutines, only an operation of the same kind counts.
func (a *Attempt) replacedBy(o *Operation) (*calls.Operation, int) {
	if a.operations.journal.Task != 0 || a.interrupted {
		return nil, 0
	}
	if recorded := a.operations.firstMissing(o.Kind); recorded != nil || o.Concurrent || o.ContinuesMap || o.call != nil {
		return recorded, 0
	}
	if recorded := a.operations.firstOwed(hasGenerator(o.Ahead, o.Sized)); recorded != nil {
		return recorded, 0
	}
	ahead := a.owed.aheadNow(o.Ahead, o.mapsBefore)
	return nil, a.owed.unmatched.oldest(func(call calls.ChangedCall) bool { return !isAhead(call, ahead) }).Step
}
