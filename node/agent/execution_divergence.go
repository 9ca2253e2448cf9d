package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// holdTimeout is how long a strict execution may hold back a new call without repeating a
	// recorded call.
	holdTimeout = 30 * time.Second
	// reuseTimeout replaces holdTimeout while a held call can get the result of a reusable one.
	reuseTimeout = 2 * time.Second
	// blockedTimeout replaces it once the process has reported that it only waits for held calls. It
	// allows for a thread that was just being woken.
	blockedTimeout = 500 * time.Millisecond
	// readTimeout is how long the leader may take to describe a recorded call.
	readTimeout = 10 * time.Second
)

// divergence tracks whether a resumed execution repeats the calls of its earlier attempts.
type divergence struct {
	operations operations
	unmatched  map[int]string // targets of the recorded calls not made yet, by step number
	byTarget   map[string]int // number of unmatched calls by target
	changed    changedCalls
	reusable   []scheduler.ChangedCall // the rest of scheduler.History.Reusable
	// accepted has what was recorded in each accepted difference, by the hash of the new call.
	accepted map[string][]string
	// blockedOn is the latest pyexec.CheckpointUpdate.BlockedOn, until the process makes another call.
	blockedOn []int64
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
	d := divergence{unmatched: map[int]string{}, byTarget: map[string]int{}, changed: newChangedCalls(h), reusable: slices.Clone(h.Reusable), accepted: parseAccepted(h.Accepted)}
	d.operations = newOperations(h.Journal)
	for _, c := range h.Calls {
		d.unmatched[c.Step] = c.Target
		d.byTarget[c.Target]++
	}
	return d
}

// expects reports whether any unmatched recorded calls should have preceded the new call c.
func (d *divergence) expects(c *call) bool {
	if d.hasConflict(c) || d.operations.precede(c) {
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
	d.reusable = slices.DeleteFunc(d.reusable, func(c scheduler.ChangedCall) bool { return c.Step == step })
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

// expectedBefore returns the step of the call in scheduler.History.Calls that should have preceded
// the new call c, or 0.
func (d *divergence) expectedBefore(c *call) int {
	return d.firstUnmatched(func(target string) bool {
		return c.ContinuesMap && target == c.Target || c.mustFollow(target)
	})
}

// holds reports whether c must wait if it is a new call.
func (h *history) holds(c *call) bool {
	return c.Replay.Reuse == 0 && (h.strict || len(h.reusable) > 0) && h.expects(c)
}

// callLocked sends a call. In a strict run, a new call is held back until all recorded calls have
// been made.
func (e *execution) callLocked(c *call) {
	h := e.history
	if h == nil {
		e.sendRequestLocked(c.SubmitStep, c.done)
		return
	}
	c.Replay.Accepted = c.Replay.Accepted || h.acceptsCall(e.assign.Target, c)
	if c.Replay.OnlyRecorded = h.holds(c); !c.ContinuesMap {
		h.ahead = c.Ahead
	}
	if h.strict {
		c.Unmatched = h.changed.oldestByTarget(e.run, c.Ahead)
	}
	h.inflight++
	e.sendRequestLocked(c.SubmitStep, func(p scheduler.Reply) {
		if p.Err != nil && p.Err.Code == scheduler.CodeExtractedCall {
			e.do(func() { e.failExtracted(c, p.Err.Details) })
			return
		}
		held := p.Err != nil && p.Err.Code == scheduler.CodeNewCall
		e.a.mu.Lock()
		h.inflight--
		if held {
			h.held = append(h.held, c)
		} else if id, ok := state.ParseExecutionID(p.Response.ExecutionID); ok {
			h.callsByExecution[p.Response.ExecutionID] = append(h.callsByExecution[p.Response.ExecutionID], c.Replay.Call)
			h.match(id.Step)
			h.match(p.Response.Replaces)
			if p.Response.New {
				e.noteNewCallLocked(c)
			}
			h.changed.noteCall(c, id.Step)
		}
		e.releaseLocked()
		e.releaseOperationsLocked()
		e.a.mu.Unlock()
		if !held {
			c.done(p)
		}
	})
}

// noteNewCallLocked records that a call which no earlier attempt has made was started.
func (e *execution) noteNewCallLocked(c *call) {
	h := e.history
	h.mayHaveDiverged = h.mayHaveDiverged || h.expects(c)
	h.operations.noteNewCall(c)
	if step := h.changed.takeWaiting(c); step != 0 {
		go e.do(func() { e.warnAfterWait(step, c) })
	}
}

// isBlocked reports whether the process can only wait for held calls.
func (d *divergence) isBlocked() bool {
	held := make(map[int64]bool, len(d.held))
	for _, c := range d.held {
		held[c.Number] = true
	}
	return len(d.blockedOn) > 0 && !slices.ContainsFunc(d.blockedOn, func(number int64) bool { return !held[number] })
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
		if h.holds(c) {
			h.held = append(h.held, c)
		} else {
			e.callLocked(c)
		}
	}
	if len(h.held) == 0 || h.inflight > 0 {
		return
	}
	wait := holdTimeout
	if len(h.reusable) > 0 {
		wait = reuseTimeout
	}
	if h.isBlocked() {
		wait = blockedTimeout
	}
	if slices.ContainsFunc(h.held, func(c *call) bool { return c.Blocks }) {
		wait = 0
	}
	h.timer = e.a.AfterFunc(wait, func() {
		e.do(func() {
			if !e.reuseForHeld() {
				e.failIfHeld()
			}
		})
	})
}

// reuseForHeld gives the first held call the result of the next reusable call, and reports whether
// it did so. A batch needs a result for the same items. It is called only from the effects queue.
func (e *execution) reuseForHeld() bool {
	e.a.mu.Lock()
	h := e.history
	if len(h.held) == 0 || h.inflight > 0 || len(h.reusable) == 0 || h.reusable[0].Items != h.held[0].Items ||
		hasOtherItems(h.changed.unmatched[h.reusable[0].Step], h.held[0].Target) {
		e.a.mu.Unlock()
		return false
	}
	c, step := h.held[0], h.reusable[0].Step
	outcome := "A new call was not started, and got the result of step %s instead.\n"
	if h.changed.unmatched[step].Failed {
		outcome = "A new call has taken over the idempotency key of step %s.\n"
	}
	h.held, c.Replay.Reuse = h.held[1:], step
	e.callLocked(c)
	e.a.mu.Unlock()
	if calls := e.readCalls(step); calls != nil {
		e.warn(fmt.Sprintf(outcome, e.stepName(step)) + compareCalls(calls.Recorded, callOf(c.SubmitStep)))
	}
	return true
}

// stepName returns the ID of a step of the execution's run.
func (e *execution) stepName(number int) string {
	return state.StepID{Run: e.run, Number: number}.String()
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
	step, found := h.expectedBefore(c), h.conflictOf(c)
	recorded, actual := scheduler.Call{Target: h.unmatched[step]}, callOf(c.SubmitStep)
	e.a.mu.Unlock()
	if step == 0 {
		e.failChanged(e.describeConflict(found, c))
		return true
	}
	if calls := e.readCalls(step); calls != nil {
		recorded = calls.Recorded
	}
	advice := acceptAllAdvice(e.run)
	if recorded.Target == actual.Target {
		advice = reuseAdvice(e.stepName(step), e.run) + "\n" + advice
	}
	e.failStrict(e.describeDivergence(recorded, actual) + " The new call was not started.\n" + advice)
	return true
}

// failStrict ends the execution with an error that its code cannot catch and that is not retried.
func (e *execution) failStrict(message string) { e.stop(message, "") }

// failChanged is like failStrict, and also stops the execution's strict callers.
func (e *execution) failChanged(message string) { e.stop(message, state.ReasonChangedCode.Text()) }

func (e *execution) stop(message, reason string) {
	e.report(state.Result{Type: state.ResultError, Reason: reason,
		Error: &state.Error{Type: scheduler.ErrorNondeterminism, Message: e.mask.Load().Text(message), Retryable: new(false), Location: e.location()}})
	e.diverged.Store(true)
	e.a.Runner.Kill(e.id)
}

// HasDiverged implements pyexec.StrictCaller.
func (e *execution) HasDiverged() bool { return e.diverged.Load() }

// warnIfDiverged warns if a new call has replaced a recorded one. complete reports that the
// function has returned and so can no longer make the recorded call. It is called only from the
// effects queue.
func (e *execution) warnIfDiverged(complete bool) {
	e.warnIfChanged(complete)
	e.warnIfUndecided(complete)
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
	return e.readCallsOf(state.StepID{Number: step})
}

// readCallsOf is like readCalls, for a step that may belong to a calling run.
func (e *execution) readCallsOf(step state.StepID) *scheduler.Calls {
	response := make(chan *scheduler.Calls, 1)
	e.sendRequest(&scheduler.ReadCalls{Execution: e.id, Run: step.Run, Step: step.Number}, func(p scheduler.Reply) { response <- p.Response.Calls })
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
		determinismAdvice
}

const determinismAdvice = "Get the time from coflux.now(), and get random numbers and external data from tasks. " +
	"The order of threads is not recorded: use submit(), select() or asyncio instead."
