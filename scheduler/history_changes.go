package scheduler

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// ErrorNondeterminism is the type of the error with which an agent stops a strict execution.
const ErrorNondeterminism = "NondeterminismError"

// ReasonChangedCode is the Reason of such a result if the cause is a change of the code.
const ReasonChangedCode = "the code has changed"

// ChangedCall is a call that was made by different code and may have had an effect.
type ChangedCall struct {
	RecordedCall
	// Items is as in state.Step.
	Items int `codec:"i,omitempty"`
	// Nested lists the targets of the calls with an effect that it has made, directly or not.
	Nested []string `codec:"n,omitempty"`
	// Exclusive means that any new call may be a repetition of this one, and not only a new call of
	// these targets. Its target is gone, or it or a nested call has restart=False.
	Exclusive bool `codec:"x,omitempty"`
	// Failed means that it has no result to reuse.
	Failed bool `codec:"f,omitempty"`
	// Gone means that its target no longer exists.
	Gone bool `codec:"g,omitempty"`
	// Unrunnable means that it has not finished, and that no node has its target any more.
	Unrunnable bool `codec:"u,omitempty"`
}

// codeDiffers reports whether two attempts of a step run different code, or the same code with
// different environment variables.
func codeDiffers(prev, next *state.Execution) bool {
	return prev.Code != next.Code || prev.EnvRevision != next.EnvRevision || prev.Files != next.Files && next.Files != "" && prev.Files != ""
}

// changedCalls collects the calls from before the last change of a step's code. Its methods do
// nothing if the code has not changed. See "Changed code" in DESIGN.md.
type changedCalls struct {
	changedAt int // the first attempt with the latest code, or 0
	calls     []positionedCall
	// dropped holds the steps that were removed from calls. A step returns if it is reused.
	dropped map[int]bool
	latest  map[string]int // the latest step by memo key
	// requests has the number of the request with which the attempt being added has called each step.
	requests map[int]int64
	// beforeLoops holds that attempt's calls that a checkpoint does not skip, in the order of requests.
	beforeLoops []positionedCall
}

func newChangedCalls(attempts []*state.Execution) changedCalls {
	for i := len(attempts) - 1; i > 0; i-- {
		if codeDiffers(attempts[i-1], attempts[i]) {
			return changedCalls{changedAt: attempts[i].Attempt, dropped: map[int]bool{}, latest: map[string]int{}}
		}
	}
	return changedCalls{}
}

// add appends the calls of an attempt.
func (c *changedCalls) add(v *state.View, e *state.Execution) {
	if c.changedAt == 0 {
		return
	}
	start := len(c.calls)
	c.requests = map[int]int64{}
	for s := range v.Children(e.ID()) {
		c.requests[s.Number] = s.Request
		// A call without a key, or one that works on a node's files, is meant to be made again.
		if s.Item == nil && s.MemoKey != "" && matchKey(s.MemoKey).dependsOnlyOnCall() {
			if c.latest[s.MemoKey] = s.Number; e.Attempt < c.changedAt {
				c.calls = append(c.calls, positionedCall{s, position{e.Attempt, s.Request}})
			}
		}
	}
	for h := range v.Hits(e.ID()) {
		id, _ := state.ParseExecutionID(h.Execution)
		c.requests[id.Step] = cmp.Or(c.requests[id.Step], h.Request)
		if e.Attempt < c.changedAt && c.dropped[id.Step] {
			delete(c.dropped, id.Step)
			c.calls = append(c.calls, positionedCall{v.Step(id.StepID()), position{e.Attempt, h.Request}})
		}
	}
	slices.SortFunc(c.calls[start:], func(a, b positionedCall) int { return a.at.compare(b.at) })
}

// dropSkipped removes the calls that a checkpoint may skip: all before it, except those that the
// attempt has made before the request number from.
func (c *changedCalls) dropSkipped(from int64, at position) {
	request := func(call positionedCall) int64 { return cmp.Or(c.requests[call.Number], math.MaxInt64) }
	n, start := countBefore(c.calls, at), len(c.beforeLoops)
	c.beforeLoops, c.calls = append(c.beforeLoops, c.calls[:n]...), c.calls[n:]
	slices.SortFunc(c.beforeLoops[start:], func(a, b positionedCall) int { return cmp.Compare(request(a), request(b)) })
	n = sort.Search(len(c.beforeLoops), func(i int) bool { return request(c.beforeLoops[i]) >= from })
	c.markDropped(c.beforeLoops[n:])
	c.beforeLoops = c.beforeLoops[:n]
}

// finishAttempt restores the calls that none of an attempt's checkpoints has skipped.
func (c *changedCalls) finishAttempt() {
	slices.SortFunc(c.beforeLoops, func(a, b positionedCall) int { return a.at.compare(b.at) })
	if len(c.beforeLoops) > 0 {
		c.calls, c.beforeLoops = append(c.beforeLoops, c.calls...), nil
	}
}

func (c *changedCalls) dropFrom(at position) {
	n := countBefore(c.calls, at)
	c.markDropped(c.calls[n:])
	c.calls = c.calls[:n]
}

func (c *changedCalls) dropStep(step int) {
	if i := slices.IndexFunc(c.calls, func(call positionedCall) bool { return call.Number == step }); i >= 0 {
		c.markDropped(c.calls[i : i+1])
		c.calls = slices.Delete(c.calls, i, i+1)
	}
}

func (c *changedCalls) dropAll() { c.dropFrom(position{}) }

func (c *changedCalls) markDropped(calls []positionedCall) {
	for _, call := range calls {
		c.dropped[call.Number] = true
	}
}

// list returns the calls that e must not repeat.
func (c *changedCalls) list(v *state.View, e *state.Execution) (list []ChangedCall) {
	type target struct{ module, name string }
	gone := map[target]bool{}
	stable := map[state.StepID]bool{} // calls that return the same handle again
	for _, call := range c.calls {
		if c.latest[call.MemoKey] != call.Number || !takesOnlyStableHandles(call.Step, stable) {
			continue
		}
		effects := effectsOf(v, call.Step)
		if len(effects) == 0 {
			continue
		}
		outcome := Outcome(v, state.ExecutionID{Run: call.Run, Step: call.Number, Attempt: 1})
		stable[call.ID()] = (outcome == nil || outcome.Type == state.ResultValue) && !wasRerun(v, call.firstExecution(), math.MaxInt64)
		t := target{call.Module, call.Target}
		if _, known := gone[t]; !known {
			gone[t] = targetIsGone(v, call.Step, e)
		}
		changed := newChangedCall(call.Step, effects, gone[t])
		latest := v.LatestAttempt(call.ID())
		if last := Outcome(v, latest.ID()); last != nil {
			changed.Failed = last.Type != state.ResultValue
		}
		changed.Unrunnable = gone[t] && outcome == nil && latest.Session == "" && latest.Code == ""
		list = append(list, changed)
	}
	return list
}

// effectsOf returns the calls that may have had an effect, among a step and its descendants. They
// have succeeded or are in progress, have restart=False and an unknown outcome, or are batches that
// have recorded items.
func effectsOf(v *state.View, s *state.Step) (effects []*state.Step) {
	for pending := []*state.Step{s}; len(pending) > 0; pending = pending[1:] {
		step := pending[0]
		latest := v.LatestAttempt(step.ID())
		if outcome := Outcome(v, latest.ID()); outcome == nil || outcome.Type == state.ResultValue || step.Once && interruptedAttempt(v, latest) != nil || hasItemProgress(v, latest) {
			effects = append(effects, step)
		}
		spawned := map[string]bool{}
		for e := range v.Attempts(step.ID()) {
			pending = slices.AppendSeq(pending, v.Children(e.ID()))
			if e.Result == nil || e.Result.Type != state.ResultSpawned {
				continue
			}
			run := state.ExtractRunID(e.Result.Link)
			if v.Run(run) == nil || hasContinued(v, run) { // its calls are no longer all in the tables
				effects = append(effects, step)
			}
			if v.Run(run) != nil && !spawned[run] {
				spawned[run], pending = true, append(pending, v.Step(state.StepID{Run: run, Number: 1}))
			}
		}
	}
	return effects
}

func newChangedCall(s *state.Step, effects []*state.Step, gone bool) ChangedCall {
	call := ChangedCall{RecordedCall: RecordedCall{s.Number, s.Target}, Items: s.Items, Exclusive: gone, Gone: gone}
	for _, effect := range effects {
		call.Exclusive = call.Exclusive || effect.Once
		if effect.Target != s.Target && !slices.Contains(call.Nested, effect.Target) {
			call.Nested = append(call.Nested, effect.Target)
		}
	}
	return call
}

// takesOnlyStableHandles reports whether the arguments of a step include no stream, and no handle
// except those of the given steps. Any other step is new even on unchanged code.
func takesOnlyStableHandles(s *state.Step, stable map[state.StepID]bool) bool {
	for _, a := range s.Arguments {
		for _, r := range a.References {
			if id, _ := state.ParseExecutionID(r.ID); r.Kind != "fragment" && r.Kind != state.KindAsset && !stable[id.StepID()] {
				return false
			}
		}
	}
	return len(streamsIn(s.Arguments)) == 0
}

// targetIsGone reports whether the target of an earlier call of e's step no longer exists.
func targetIsGone(v *state.View, call *state.Step, e *state.Execution) bool {
	if call.Sent != nil {
		return false // sent code travels with its calls
	}
	isTarget := func(t state.DeclaredTarget) bool { return t.Module == call.Module && t.Name == call.Target }
	if session := v.Session(e.Session); session != nil {
		module := slices.DeleteFunc(slices.Clone(session.Targets), func(t state.DeclaredTarget) bool { return t.Module != call.Module || t.Code != e.Code })
		if len(module) > 0 {
			return !slices.ContainsFunc(module, isTarget)
		}
	}
	// Nodes keep serving an old version, so a module of the caller's deployment must be in the new one.
	first := v.Execution(state.ExecutionID{Run: call.Run, Step: call.Number, Attempt: 1})
	sameDeployment := first.Code != "" && first.Code == parentOf(v, call.ID()).Code
	for session := range v.SessionsByWorkspace(e.Workspace) {
		if slices.ContainsFunc(session.Targets, func(t state.DeclaredTarget) bool { return isTarget(t) && (!sameDeployment || t.Code == e.Code) }) {
			return false
		}
	}
	return true
}

// attemptBeforeStop returns the last attempt up to e that was not stopped by a strict run's
// comparison, or the first attempt. Its code is the one that made the recorded calls.
func attemptBeforeStop(v *state.View, e *state.Execution) *state.Execution {
	for earlier := range earlierAttempts(v, e) {
		if e.Result == nil || e.Result.Error == nil || e.Result.Error.Type != ErrorNondeterminism {
			break
		}
		e = earlier
	}
	return e
}
