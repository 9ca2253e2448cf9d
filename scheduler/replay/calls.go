package replay

import (
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// CallHints holds the hints that Python sends with a call of a durable run.
type CallHints struct {
	// Ahead lists the targets of parallel maps. How far ahead a map submits calls depends on
	// timing.
	Ahead []string `json:"ahead"`
	// ContinuesMap reports that the call is for later items of such a map. A replay may submit more
	// items than the earlier attempt did, so only recorded calls of the same target can hold these
	// calls back.
	ContinuesMap bool `json:"continues_map"`
	// Sized reports that none of those maps reads a generator, which may make calls and operations.
	Sized bool `json:"sized"`
	// Map identifies the map that the call belongs to in every attempt, or is "". The driver sets it.
	Map string `json:"-"`
	// Blocks reports that the process can do nothing else until the call gets a response.
	Blocks bool `json:"blocks"`
	// Keyed reports that the callee has once=.
	Keyed bool `json:"keyed"`
	// Threaded reports that the function has other threads, so the order of its calls may vary.
	Threaded bool `json:"threaded"`
}

// Call is a call of a task or a workflow.
type Call struct {
	*calls.SubmitStep
	CallHints
	// Done is the driver's callback for the reply. This package never calls it.
	Done func(core.ReplyOf[calls.StepResponse])

	renewed    string // a task with memo=False that has had a new result before it, or ""
	undecided  bool   // it counts in Attempt.undecided
	mapsBefore int    // see owedCalls.aheadNow
}

// Call handles a call by the function. Only the leader can tell whether a call is new, so every call
// is sent. One that must not start yet has Replay.OnlyRecorded.
func (a *Attempt) Call(c *Call) (d Decision) {
	a.blockedOn = nil
	a.owed.startMap(c)
	a.noteMap(c)
	c.mapsBefore = len(a.owed.startedTargets)
	a.send(&d, c)
	if c.undecided = c.Replay.OnlyRecorded && !c.ContinuesMap; c.undecided {
		a.undecided[c.Target]++
	}
	return d
}

func (a *Attempt) send(d *Decision, c *Call) {
	c.Replay.Accepted = c.Replay.Accepted || a.acceptsCall(c) || a.replacesBadResult(c)
	if c.Replay.OnlyRecorded = a.holds(c); !c.ContinuesMap {
		a.ahead, a.sized = c.Ahead, c.Sized
	}
	if a.Strict {
		c.Unmatched = a.changed.oldestByTarget(a.run, c.Ahead)
	}
	a.inflight++
	d.Send = append(d.Send, c)
}

// CallReply handles the leader's reply to a call. The function receives the reply unless the decision
// has Held or Stop.
func (a *Attempt) CallReply(c *Call, p core.ReplyOf[calls.StepResponse]) (d Decision) {
	if p.Err != nil && p.Err.Code == calls.CodeExtractedCall {
		// The call stays in flight, so that no held call is released before the attempt has stopped.
		return Decision{Stop: a.movedCall(c, p.Err.Details)}
	}
	a.inflight--
	if d.Held = p.Err != nil && p.Err.Code == calls.CodeNewCall; d.Held {
		a.held = append(a.held, c)
		c.renewed = p.Err.Details["renewed"]
	} else if id, ok := state.ParseExecutionID(p.Response.ExecutionID); ok || p.Response.Inline != nil {
		if !ok {
			id.Step = math.MaxInt // an inline call gets its step later
		}
		if c.Map != "" && (p.Response.Replaces != 0 || a.earlier(id.Step).Original != 0) {
			a.reusedMaps[c.Map] = true
		}
		a.match(id.Step)
		a.match(p.Response.Replaces)
		if p.Response.New {
			d.Warning = a.noteNewCall(c)
		}
		a.changed.noteCall(c, id.Step)
	}
	if c.undecided && !d.Held {
		a.undecided[c.Target]--
	}
	a.releaseCalls(&d)
	a.releaseOperations(&d)
	return d
}

// noteNewCall records that a call which no earlier attempt has made was started.
func (a *Attempt) noteNewCall(c *Call) (warning *Conflict) {
	a.mayHaveDiverged = a.mayHaveDiverged || a.expects(c)
	a.operations.noteNewCall(c)
	if step := a.changed.takeWaiting(c); step != 0 && !a.Strict {
		return &Conflict{Kind: RepeatsWaitingCall, Call: c, Earlier: earlierCall(step, c.Target)}
	}
	return nil
}

// holds reports whether c must wait if it is a new call.
func (a *Attempt) holds(c *Call) bool {
	followsUndecided := c.ContinuesMap && a.undecided[c.Target] > 0 // the whole map may be new
	return c.Replay.Reuse == 0 && (a.Strict || len(a.reusable) > 0) && (followsUndecided || a.expects(c))
}

// expects reports whether any unmatched recorded calls should have preceded the new call c.
func (a *Attempt) expects(c *Call) bool { return a.owesBefore(c) || a.hasConflict(c) }

// match marks step as called if it belongs to a recorded call.
func (a *Attempt) match(step int) {
	a.owed.remove(step)
	a.changed.match(step)
	a.reusable = slices.DeleteFunc(a.reusable, func(c calls.ChangedCall) bool { return c.Step == step })
}

// earlier returns an unmatched call with the details that the history has. Its Step is 0 if there is none.
func (a *Attempt) earlier(step int) calls.ChangedCall {
	if call, ok := a.owed.unmatched[step]; ok {
		return call
	}
	return a.changed.unmatched[step]
}
