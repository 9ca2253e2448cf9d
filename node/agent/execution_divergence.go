package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// holdTimeout is how long a strict execution may hold back a new call without repeating a
	// recorded call.
	holdTimeout = 30 * time.Second
	// readTimeout is how long the leader may take to describe a recorded call.
	readTimeout = 10 * time.Second
)

// divergence tracks whether a resumed execution repeats the calls of its earlier attempts.
type divergence struct {
	operations operations
	unmatched  map[int]string // targets of the recorded calls not made yet, by step number
	byTarget   map[string]int // number of unmatched calls by target
	changed    changedCalls
	// ahead is callHints.Ahead of the latest call that does not continue a map.
	ahead []string
	// mayHaveDiverged reports that a new call was made while recorded ones were unmatched.
	mayHaveDiverged bool
	held            []*call
	inflight        int // calls that are awaiting the leader's response
	timer           Timer
}

// callHints holds the hints that Python sends with a call of a durable run.
type callHints struct {
	// Ahead lists the targets of parallel maps. How far ahead a map submits calls depends on
	// timing.
	Ahead []string `json:"ahead"`
	// ContinuesMap reports that the call is for later items of such a map. A replay may submit more
	// items than the earlier attempt did, so only recorded calls of the same target can hold these
	// calls back.
	ContinuesMap bool `json:"continues_map"`
	// Blocks reports that the process can do nothing else until the call gets a response.
	Blocks bool `json:"blocks"`
}

// call is a request and the callback to run once it is decided.
type call struct {
	*scheduler.SubmitStep
	callHints
	done func(scheduler.Reply)
}

func newDivergence(h *scheduler.History) divergence {
	d := divergence{unmatched: map[int]string{}, byTarget: map[string]int{}, changed: newChangedCalls(h.ChangedCalls)}
	d.operations = newOperations(h.Journal)
	for _, c := range h.Calls {
		d.unmatched[c.Step] = c.Target
		d.byTarget[c.Target]++
	}
	return d
}

// expects reports whether any unmatched recorded calls should have preceded the new call c.
func (d *divergence) expects(c *call) bool {
	if d.changed.mayBeRepeatedBy(c) || d.operations.precede(c) {
		return true
	}
	if c.ContinuesMap {
		return d.byTarget[c.Target] > 0
	}
	n := len(d.unmatched)
	for _, target := range c.Ahead {
		n -= d.byTarget[target]
	}
	return n > 0
}

// match marks step as called if it belongs to a recorded call.
func (d *divergence) match(step int) {
	d.changed.match(step)
	if target, ok := d.unmatched[step]; ok {
		delete(d.unmatched, step)
		d.byTarget[target]--
	}
}

// firstUnmatched returns the step of the oldest unmatched recorded call whose target satisfies the
// filter, or 0.
func (d *divergence) firstUnmatched(filter func(target string) bool) (first int) {
	for step, target := range d.unmatched {
		if (first == 0 || step < first) && filter(target) {
			first = step
		}
	}
	return first
}

// callLocked sends a call. In a strict run, a new call is held back until all recorded calls have
// been made.
func (e *execution) callLocked(c *call) {
	h := e.history
	if h == nil {
		e.sendRequestLocked(c.SubmitStep, c.done)
		return
	}
	if c.Replay.OnlyRecorded = h.strict && h.expects(c); !c.ContinuesMap {
		h.ahead = c.Ahead
	}
	h.inflight++
	e.sendRequestLocked(c.SubmitStep, func(p scheduler.Reply) {
		held := p.Err != nil && p.Err.Code == scheduler.CodeNewCall
		e.a.mu.Lock()
		h.inflight--
		if held {
			h.held = append(h.held, c)
		} else if id, ok := state.ParseExecutionID(p.Response.ExecutionID); ok {
			h.callsByExecution[p.Response.ExecutionID] = append(h.callsByExecution[p.Response.ExecutionID], c.Replay.Call)
			h.match(id.Step)
			h.match(p.Response.Replaces)
			h.mayHaveDiverged = h.mayHaveDiverged || p.Response.New && h.expects(c)
			if p.Response.New {
				h.operations.noteNewCall(c)
			}
		}
		e.releaseLocked()
		e.releaseOperationsLocked()
		e.a.mu.Unlock()
		if !held {
			c.done(p)
		}
	})
}

// releaseLocked sends the held calls that no longer need to wait, and fails the execution if the
// remaining calls cannot be released.
func (e *execution) releaseLocked() {
	h := e.history
	if len(h.held) == 0 || h.inflight > 0 {
		return
	}
	if h.timer != nil {
		h.timer.Stop()
	}
	held := h.held
	h.held = nil
	for _, c := range held {
		if h.expects(c) {
			h.held = append(h.held, c)
		} else {
			e.callLocked(c)
		}
	}
	if len(h.held) == 0 || h.inflight > 0 {
		return
	}
	wait := holdTimeout
	if slices.ContainsFunc(h.held, func(c *call) bool { return c.Blocks }) {
		wait = 0
	}
	h.timer = e.a.AfterFunc(wait, func() { e.do(func() { e.failIfHeld() }) })
}

// failIfHeld fails the execution if it is holding back a call, and reports whether it did so. It is
// called only from the effects queue.
func (e *execution) failIfHeld() bool {
	if e.failIfHeldByOperation() {
		return true
	}
	e.a.mu.Lock()
	h := e.history
	if h == nil || len(h.held) == 0 || h.inflight > 0 || e.ended {
		e.a.mu.Unlock()
		return false
	}
	c := h.held[0]
	step := h.firstUnmatched(func(target string) bool {
		return c.ContinuesMap && target == c.Target || !c.ContinuesMap && !slices.Contains(c.Ahead, target)
	})
	recorded, actual := scheduler.Call{Target: h.unmatched[step]}, scheduler.Call{Module: c.Module, Target: c.Target, Arguments: c.Arguments}
	var changed scheduler.ChangedCall
	if step == 0 {
		changed = h.changed.repeatedBy(c)
		step, recorded.Target = changed.Step, changed.Target
	}
	e.a.mu.Unlock()
	if calls := e.readCalls(step); calls != nil {
		recorded = calls.Recorded
	}
	if changed.Step != 0 {
		e.failStrict(e.describeRepetition(changed, recorded, actual))
	} else {
		e.failStrict(e.describeDivergence(recorded, actual) + " The new call was not started.")
	}
	return true
}

// failStrict ends the execution with an error that its code cannot catch and that is not retried.
func (e *execution) failStrict(message string) {
	e.report(state.Result{Type: state.ResultError,
		Error: &state.Error{Type: scheduler.ErrorNondeterminism, Message: e.mask.Load().Text(message), Retryable: new(false), Location: e.location()}})
	e.a.Runner.Kill(e.id)
}

// warnIfDiverged warns if a new call has replaced a recorded one. complete reports that the
// function has returned and so can no longer make the recorded call. It is called only from the
// effects queue.
func (e *execution) warnIfDiverged(complete bool) {
	e.warnIfChanged(complete)
	e.warnIfReplaced()
	e.a.mu.Lock()
	step := 0
	if h := e.history; h != nil && (complete || h.mayHaveDiverged) && !e.reported {
		step = h.firstUnmatched(func(target string) bool { return !slices.Contains(h.ahead, target) })
	}
	e.a.mu.Unlock()
	if step == 0 {
		return
	}
	if calls := e.readCalls(step); calls != nil && calls.Replacement != nil {
		e.warn(e.describeDivergence(calls.Recorded, *calls.Replacement) + " With strict=True, the run fails before such a call starts.")
	}
}

// readCalls fetches a recorded call from the leader. It returns nil if there is no response.
func (e *execution) readCalls(step int) *scheduler.Calls {
	response := make(chan *scheduler.Calls, 1)
	e.sendRequest(&scheduler.ReadCalls{Execution: e.id, Step: step}, func(p scheduler.Reply) { response <- p.Response.Calls })
	select {
	case calls := <-response:
		return calls
	case <-time.After(readTimeout):
	case <-e.ctx.Done():
	}
	return nil
}

// describeDivergence explains a difference between two attempts that ran the same code.
func (e *execution) describeDivergence(recorded, actual scheduler.Call) string {
	return e.assign.Target + " is not deterministic: on replay, it made a new call in place of an earlier one.\n" + compareCalls(recorded, actual) +
		"Get the time from coflux.now(), and get random numbers and external data from tasks."
}

// compareCalls returns lines that show two calls, and the first argument in which they differ.
func compareCalls(recorded, actual scheduler.Call) string {
	msg := fmt.Sprintf("  before: %s\n  now:    %s\n", preview.Call(recorded.Target, recorded.Arguments), preview.Call(actual.Target, actual.Arguments))
	if recorded.Target == actual.Target {
		if recorded.Module != "" && recorded.Module != actual.Module {
			msg += fmt.Sprintf("It was in module %s, and is now in %s.\n", recorded.Module, actual.Module)
		}
		key := func(v state.Value) string {
			return cmp.Or(v.Canonical, scheduler.CallKey(&scheduler.SubmitStep{Arguments: []state.Value{v}}))
		}
		for i := range min(len(recorded.Arguments), len(actual.Arguments)) {
			if key(recorded.Arguments[i]) != key(actual.Arguments[i]) {
				msg += fmt.Sprintf("Argument %d differs: it was %s, and is now %s.\n", i+1, preview.Arguments(recorded.Arguments[i:i+1]), preview.Arguments(actual.Arguments[i:i+1]))
				break
			}
		}
	}
	return msg
}
