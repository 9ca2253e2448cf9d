package calls

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Some values of History.Change, which completes a sentence about the step.
const (
	ChangeOfCode      = "its code has changed"
	ChangeOfResults   = "it recomputes the results of a bad version"
	ChangeOfArguments = "its arguments were repaired"
	NoChange          = "its replay differs from an earlier attempt"
)

// ChangedCall is an earlier call that may have had an effect, and that has failed or precedes a change.
type ChangedCall struct {
	RecordedCall
	// Owed means that the function has made it since the latest change.
	Owed bool `codec:"r,omitempty"`
	// Skipped means that it is not Owed, in a history with ReturnedEarly.
	Skipped bool `codec:"y,omitempty"`
	// Passed means that a strict run does not owe it. Only migrate.History sets it.
	Passed bool `codec:"-"`
	// renewable means that it has failed since then, and that none of its effects is declared.
	renewable bool
	// Items is as in state.Step.
	Items int `codec:"i,omitempty"`
	// Nested lists the targets of the calls with an effect that it has made, directly or not.
	Nested []string `codec:"n,omitempty"`
	// Guarded has one of those calls for each target with a declared effect. They count even after
	// this call has been made again.
	Guarded []state.UnmatchedCall `codec:"e,omitempty"`
	// Exclusive means that any new call may be a repetition of this one, and not only a new call of
	// these targets. Its target is gone, or it or a nested call has restart=False or once=.
	Exclusive bool `codec:"x,omitempty"`
	// Failed means that it has no result to reuse. It may still have read its idempotency key, or its
	// caller may have handled the failure.
	Failed  bool `codec:"f,omitempty"`
	KeyRead bool `codec:"k,omitempty"`
	Handled bool `codec:"h,omitempty"`
	// Gone means that its target no longer exists.
	Gone bool `codec:"g,omitempty"`
	// Unrunnable means that it has not finished, and that no node has its target any more.
	Unrunnable bool `codec:"u,omitempty"`
	// OnlyFor is the query.NewCallHash of the call that may reuse it, or "" if any call may.
	OnlyFor string `codec:"o,omitempty"`
	// Shown is the query.NewCallHash of the call that an error has shown when a user chose to reuse it,
	// or "". Unlike with OnlyFor, that call may have other arguments by now.
	Shown string `codec:"p,omitempty"`
	// Offered means that the latest error has suggested reusing it, for the call in its own place.
	Offered bool `codec:"v,omitempty"`
}

// codeDiffers reports whether two attempts of a step run different code, or the same code with
// different environment variables.
func codeDiffers(prev, next *state.Execution) bool {
	return prev.Code != next.Code || prev.EnvRevision != next.EnvRevision || prev.Files != next.Files && next.Files != "" && prev.Files != ""
}

func hasNewArguments(e *state.Execution) bool {
	return e.Repair != nil && len(e.Repair.OldArguments) > 0
}

// changedCalls collects the calls of a step that a later attempt must not repeat. See "Strict runs"
// in scheduler/replay/DESIGN.md.
type changedCalls struct {
	// active is false if the step has neither changed nor been retried. History.Calls is then complete.
	active bool
	// changedAt is the first attempt since the latest change, or 0. change describes that change.
	changedAt int
	change    string
	calls     []positionedCall
	// dropped holds the steps that were removed from calls. A step returns if it is reused.
	dropped map[int]bool
	byKey   map[string][]int // the steps with each memo key, oldest first
	madeIn  map[int]int      // the latest attempt that has made each call
	// owedSince has where each call was first made since the latest change or suspend().
	owedSince map[int]position
	// renewedIn is the latest attempt that has made a new call after one with memo=False. hasUnkeyed
	// reports that there has been such a call.
	renewedIn  int
	hasUnkeyed bool
	// requests has the number of the request with which the attempt being added has called each step.
	requests map[int]int64
	// beforeLoops holds that attempt's calls that a checkpoint does not skip, in the order of requests.
	beforeLoops []positionedCall
	polling     polling
}

func newChangedCalls(v *state.View, attempts []*state.Execution) changedCalls {
	c := changedCalls{change: NoChange}
	var replaced *state.Execution
	for i, e := range attempts[1:] {
		prev := attempts[i]
		c.active = c.active || e.ReplayFrom == 0 && (prev.Result == nil || prev.Result.Type != state.ResultSuspended)
		if codeDiffers(prev, e) {
			c.changedAt, c.change = e.Attempt, ChangeOfCode
			if _, bad := v.BadVersionOf(prev); bad != nil && query.HasRecomputations(v, e.Run) {
				c.change = ChangeOfResults // the old code would not bring the old results back
			}
		} else if hasNewArguments(e) {
			c.changedAt = e.Attempt
			c.change = ChangeOfArguments
		}
		for s := range v.Children(prev.ID()) {
			if next := replacementOfResult(v, s.ID()); next != nil && (replaced == nil || next.CreatedAt > replaced.CreatedAt) {
				replaced = next
			}
		}
	}
	for _, e := range attempts[1:] {
		if replaced != nil && cmp.Or(e.AssignedAt, math.MaxInt64) >= replaced.CreatedAt {
			if e.Attempt > c.changedAt {
				c.changedAt, c.change = e.Attempt, replaced.Target+" (step "+replaced.ID().StepID().String()+") has a new result"
			}
			break
		}
	}
	if c.active = c.active || c.changedAt > 0; c.active {
		c.dropped, c.byKey, c.madeIn, c.owedSince = map[int]bool{}, map[string][]int{}, map[int]int{}, map[int]position{}
	}
	return c
}

// replacementOfResult returns the latest rerun or repair of a step that had succeeded, or nil.
func replacementOfResult(v *state.View, id state.StepID) *state.Execution {
	for next := v.LatestAttempt(id); next.Attempt > 1; {
		prev := v.Execution(state.ExecutionID{Run: id.Run, Step: id.Number, Attempt: next.Attempt - 1})
		if prev.Result != nil && prev.Result.Retry == 0 {
			if outcome := query.Outcome(v, prev.ID()); outcome != nil && outcome.Type == state.ResultValue {
				return next
			}
		}
		next = prev
	}
	return nil
}

// add appends the calls of an attempt.
func (c *changedCalls) add(v *state.View, e *state.Execution) {
	if !c.active {
		return
	}
	start := len(c.calls)
	c.requests = map[int]int64{}
	for s := range v.Children(e.ID()) {
		c.requests[s.Number], c.madeIn[s.Number] = s.Request, e.Attempt
		c.hasUnkeyed = c.hasUnkeyed || isMeantToRepeat(v, s)
		// A call without a key, or one that works on a node's files, is meant to be made again.
		if s.Item == nil && s.MemoKey != "" && query.MatchKey(s.MemoKey).DependsOnlyOnCall() && !wasNotStarted(v, e, s) {
			if c.hasUnkeyed && c.byKey[s.MemoKey] == nil {
				c.renewedIn = e.Attempt
			}
			c.byKey[s.MemoKey] = append(c.byKey[s.MemoKey], s.Number)
			c.calls = append(c.calls, positionedCall{s, position{e.Attempt, s.Request}})
		}
	}
	for h := range v.Hits(e.ID()) {
		id, _ := state.ParseExecutionID(h.Execution)
		c.requests[id.Step], c.madeIn[id.Step] = cmp.Or(c.requests[id.Step], h.Request), e.Attempt
		if c.dropped[id.Step] {
			delete(c.dropped, id.Step)
			c.calls = append(c.calls, positionedCall{v.Step(id.StepID()), position{e.Attempt, h.Request}})
		}
	}
	slices.SortFunc(c.calls[start:], func(a, b positionedCall) int { return a.at.compare(b.at) })
	for step, request := range c.requests {
		if _, isOwed := c.owedSince[step]; !isOwed && e.Attempt >= c.changedAt {
			c.owedSince[step] = position{e.Attempt, request}
		}
	}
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
	maps.DeleteFunc(c.owedSince, func(_ int, since position) bool { return since.compare(at) >= 0 })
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

// listChanged adds the calls that e must not repeat to its history, except those in History.Calls.
func (r *replay) listChanged(h *History, e *state.Execution) {
	c, v := &r.changed, r.v
	h.Change = c.change
	if !c.active {
		return
	}
	exact, handled := map[int]bool{}, r.handledFailures()
	for _, call := range h.Calls {
		exact[call.Step] = true
	}
	type target struct{ module, name string }
	gone := map[target]bool{}
	stable := map[state.StepID]bool{} // calls that get the same arguments again
	for _, call := range c.calls {
		steps := c.byKey[call.MemoKey]
		if steps[len(steps)-1] != call.Number {
			continue
		}
		if !takesOnlyStableHandles(v, call.Step, stable) {
			h.RenewedCalls = append(h.RenewedCalls, recordedCall(r.v, call.Step))
			continue
		}
		isOld, standing := call.at.attempt < c.changedAt, c.standingOf(v, call)
		stable[call.ID()] = true
		if standing == standingWaiting && len(query.EffectsOf(v, call.Step)) > 0 {
			h.WaitingCalls = append(h.WaitingCalls, recordedCall(r.v, call.Step))
		}
		_, isOwed := c.owedSince[call.Number]
		if exact[call.Number] || standing != standingCompared || !isOld && !isOwed {
			continue
		}
		t := target{call.Module, call.Target}
		if _, known := gone[t]; !known {
			gone[t] = c.changedAt > 0 && TargetIsGone(v, call.Step, e)
		}
		if isOld && !gone[t] {
			h.LastCall = new(recordedCall(r.v, call.Step))
		}
		changed := ChangedCall{RecordedCall: recordedCall(r.v, call.Step), Owed: isOwed, Items: call.Items, Exclusive: gone[t], Gone: gone[t], Handled: handled[call.Number]}
		changed.Skipped = r.returnedEarly && !isOwed
		hasEffect := changed.addEffects(v, call.Run, steps, isOld)
		// Version 0.6.0 let a new call replace a failed one once a call with memo=False had another result.
		wasReplaced := changed.renewable && c.madeIn[call.Number] < c.renewedIn && !v.Run(e.Run).SafeDefaults
		switch {
		case !hasEffect || wasReplaced:
		case !query.IsReplacedByRecomputation(v, call.Step, e):
			h.ChangedCalls = append(h.ChangedCalls, changed)
		case !slices.Contains(h.Recomputed, call.Target):
			h.Recomputed = append(h.Recomputed, call.Target)
		}
	}
}

// handledFailures returns the steps whose failure the history keeps, and to which a call has reacted.
func (r *replay) handledFailures() map[int]bool {
	handled := map[int]bool{}
	for _, o := range r.observed {
		if id, ok := state.ParseExecutionID(o.Key); ok && o.Kind == state.ObservedFailure && !r.skipped[o.ID] && r.hasLaterEffect(o) {
			handled[id.Step] = true
		}
	}
	return handled
}

// addEffects describes what the steps of a call have done, and reports whether that counts. There are
// several steps if the call has failed and was made again. isOld is whether it preceded a change.
func (c *ChangedCall) addEffects(v *state.View, run string, steps []int, isOld bool) bool {
	latest := v.LatestAttempt(state.StepID{Run: run, Number: c.Step})
	outcome := query.Outcome(v, latest.ID())
	c.Failed = outcome != nil && outcome.Type != state.ResultValue
	c.Unrunnable = c.Gone && outcome == nil && latest.Session == "" && latest.Code == ""
	c.renewable = c.Failed && !c.Handled && !isOld
	found := c.Handled
	if c.Handled && isOld {
		targets := failedTargetsOf(v, v.Step(latest.ID().StepID()))
		c.Nested = slices.DeleteFunc(targets, func(target string) bool { return target == c.Target })
	}
	for _, number := range steps {
		s := v.Step(state.StepID{Run: run, Number: number})
		c.KeyRead = c.KeyRead || query.HasReadKey(v, s.ID())
		for _, e := range query.EffectsOf(v, s) {
			if e.ID() != s.ID() && !e.Declared && isMeantToRepeat(v, e.Step) {
				continue
			}
			found, c.Exclusive = true, c.Exclusive || isOld && e.Exclusive
			c.renewable = c.renewable && !e.KeyRead && !e.Exclusive
			if e.Target == c.Target || slices.Contains(c.Nested, e.Target) && !e.Declared {
				continue
			}
			if !slices.Contains(c.Nested, e.Target) {
				c.Nested = append(c.Nested, e.Target)
			}
			if isOld && e.Declared && !slices.ContainsFunc(c.Guarded, func(g state.UnmatchedCall) bool { return g.Target == e.Target }) {
				c.Guarded = append(c.Guarded, state.UnmatchedCall{Step: e.ID().String(), Target: e.Target})
			}
		}
	}
	return found
}

// isMeantToRepeat reports whether a call of a durable run has memo=False.
func isMeantToRepeat(v *state.View, s *state.Step) bool {
	return s.MemoKey == "" && s.Number > 1 && s.Item == nil && v.Run(s.Run).Durable
}

// takesOnlyStableHandles reports whether the arguments of a step include no stream, and no handle
// except those of the given steps, unless they failed. Any other step is new even on unchanged code.
func takesOnlyStableHandles(v *state.View, s *state.Step, stable map[state.StepID]bool) bool {
	for _, a := range s.Arguments {
		for _, r := range a.References {
			if r.Kind == "fragment" || r.Kind == state.KindAsset {
				continue
			}
			id, _ := state.ParseExecutionID(r.ID)
			if !stable[id.StepID()] {
				return false
			}
			if outcome := query.Outcome(v, id); outcome != nil && outcome.Type != state.ResultValue {
				return false
			}
		}
	}
	return len(query.StreamsIn(s.Arguments)) == 0
}

// TargetIsGone reports whether the target of an earlier call of e's step no longer exists.
func TargetIsGone(v *state.View, call *state.Step, e *state.Execution) bool {
	if call.Sent != nil {
		return false // sent code travels with its calls
	}
	isTarget := func(t state.DeclaredTarget) bool { return t.Module == call.Module && t.Name == call.Target }
	if session := v.Session(e.Session); session != nil {
		module := slices.DeleteFunc(slices.Clone(session.Targets), func(t state.DeclaredTarget) bool { return t.Module != call.Module || t.Code != e.Code })
		if len(module) > 0 && !module[0].Partial {
			return !slices.ContainsFunc(module, isTarget)
		}
		if v.IsOldCode(e.Workspace, e.Code) {
			if has, ok := query.OldCodeHasTarget(v, e, call.Module, call.Target); ok {
				return !has
			}
		}
	}
	// Nodes keep serving an old version, so a module of the caller's deployment must be in the new one.
	first := v.Execution(state.ExecutionID{Run: call.Run, Step: call.Number, Attempt: 1})
	sameDeployment := first.Code != "" && first.Code == query.ParentOf(v, call.ID()).Code
	for session := range v.SessionsByWorkspace(e.Workspace) {
		if slices.ContainsFunc(session.Targets, func(t state.DeclaredTarget) bool { return isTarget(t) && (!sameDeployment || t.Code == e.Code) }) {
			return false
		}
	}
	return true
}

// wasNotStarted reports whether a step is a call that its interrupted caller could no longer start.
func wasNotStarted(v *state.View, caller *state.Execution, s *state.Step) bool {
	if caller.Interruption == nil {
		return false
	}
	return v.Execution(state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1}).Result.ReasonCode() == state.ReasonNotStarted
}

// failedTargetsOf returns the targets of the descendants of a step whose failure may have caused its
// own.
func failedTargetsOf(v *state.View, s *state.Step) (targets []string) {
	for pending := []*state.Step{s}; len(pending) > 0; pending = pending[1:] {
		for child := range v.Children(v.LatestAttempt(pending[0].ID()).ID()) {
			if outcome := query.Outcome(v, v.LatestAttempt(child.ID()).ID()); outcome != nil && outcome.Type != state.ResultValue && !isMeantToRepeat(v, child) {
				if pending = append(pending, child); !slices.Contains(targets, child.Target) {
					targets = append(targets, child.Target)
				}
			}
		}
	}
	return targets
}
