package calls

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Changed code may move a call out of a task or child workflow whose result is reused. No history
// has that call, so a new call is looked up in the whole run. See "Strict runs" in scheduler/replay/DESIGN.md.

const (
	// MaxComparedRuns is the number of called workflows in which a new call is looked up.
	MaxComparedRuns = 200
	// maxComparedCalls is the number of equal calls that are examined in each run.
	maxComparedCalls = 100
)

// codeChange is the latest change of code in a step or its callers.
type codeChange struct {
	// since is the log time at which the first attempt with the new code was created.
	since int64
	// runs holds the runs of the step and its callers, innermost first.
	runs []string
	// reuse lists the steps whose results users have chosen to reuse since.
	reuse []string
	// orphanedBy is as in orphans.go. oldCode reports that the change concerns the step only as an orphan.
	orphanedBy *state.Execution
	oldCode    bool
}

// codeChangeAbove returns the change that e runs under. It returns nil if there is none, or if a
// user has accepted all of its differences.
func codeChangeAbove(d *core.Decision, e *state.Execution) *codeChange {
	change := codeChange{since: -1}
	for ; e != nil && d.Run(e.Run) != nil && d.Run(e.Run).Durable; e = query.ParentOf(&d.View, e.ID().StepID()) {
		if e.Attempt > 1 && codeDiffers(d.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: 1}), e) && !change.add(&d.View, e) {
			return nil
		}
		if e.Step == 1 {
			if change.runs = append(change.runs, e.Run); query.FirstRunID(d.Run(e.Run)) != "" { // it has started over
				break
			}
		}
	}
	if change.since < 0 {
		return nil
	}
	return &change
}

// add records the attempts up to e that have its code. It returns false if one accepts all changes.
func (c *codeChange) add(v *state.View, e *state.Execution) bool {
	first := e
	c.reuse = append(c.reuse, e.Reuse...)
	for earlier := range query.EarlierAttempts(v, e) {
		if first.AcceptChanges || codeDiffers(earlier, e) {
			break
		}
		first, c.reuse = earlier, append(c.reuse, earlier.Reuse...)
	}
	c.since = max(c.since, first.CreatedAt)
	return !first.AcceptChanges
}

// findMovedCall returns an earlier call that a new one equals, and that another function has made on
// the other side of a change. reuse reports that a user has chosen its result.
func findMovedCall(d *core.Decision, c *stepCall, change *codeChange) (earlier *state.Step, reuse bool) {
	if change == nil {
		return nil, false
	}
	like := &state.Step{Target: c.Target, Arguments: c.resolved}
	for _, run := range relatedRuns(d, c.caller, change.runs) {
		examined := 0
		for s := range d.SimilarSteps(run, like) {
			if examined++; examined > maxComparedCalls {
				if query.ParentOf(&d.View, s.ID()).CreatedAt < change.since {
					warnPartlyCompared(d, c.caller, maxComparedCalls, "equal calls")
				}
				break
			}
			caller := query.ParentOf(&d.View, s.ID())
			isOld, hasMoved := caller.CreatedAt < change.since, caller.Module != c.caller.Module || caller.Target != c.caller.Target
			if !isOld && !hasMoved || !EqualArguments(s.Arguments, c.resolved) {
				continue
			}
			if !hasMoved {
				return nil, false
			}
			isRepeated := isOld && !change.oldCode && isLeftBehind(d, s, change.since) || racesWithOrphan(d, c, s, change)
			if earlier == nil && isRepeated && hasOwnEffect(d, s) {
				earlier = s
			}
		}
	}
	return earlier, earlier != nil && slices.ContainsFunc(change.reuse, func(entry string) bool {
		step, hash := query.SplitReuse(entry)
		return step == earlier.ID().String() && (hash == "" || hash == query.NewCallHash(c.caller.Target, c.Replay.Call))
	})
}

// relatedRuns returns the given runs, and those that the last of them has called, directly or not.
// It warns caller if there are too many.
func relatedRuns(d *core.Decision, caller *state.Execution, runs []string) []string {
	related := slices.Clone(runs)
	for i := 0; i < len(related); i++ {
		for called := range d.CalledRuns(related[i]) {
			if len(related) >= len(runs)+MaxComparedRuns {
				warnPartlyCompared(d, caller, MaxComparedRuns, "child workflows")
				return related
			}
			if !slices.Contains(runs, called.ID) {
				related = append(related, called.ID)
			}
		}
	}
	return related
}

// warnPartlyCompared warns that the search for repeated calls has ended at a limit. The warning goes
// to the root, so that a run has it only once.
func warnPartlyCompared(d *core.Decision, caller *state.Execution, limit int, noun string) {
	d.Warn(d.LatestAttempt(state.StepID{Run: caller.Run, Number: 1}), fmt.Sprintf("The code has changed, and the search for calls that have moved to another function covers only %d %s. "+
		"Check that the new code does not repeat the others, or protect their effects with once=.", limit, noun))
}

func EqualArguments(a, b []state.Value) bool {
	key := func(values []state.Value) string {
		return query.ArgumentsKey("", "", query.Params{All: true}, query.Canonical(values, true))
	}
	return key(a) == key(b)
}

// hasOwnEffect reports whether a step may have had an effect that no other call has taken over.
func hasOwnEffect(d *core.Decision, s *state.Step) bool {
	isEffect := func(e query.Effect) bool { return e.Declared || !isMeantToRepeat(&d.View, e.Step) }
	if s.MemoKey == "" || !slices.ContainsFunc(query.EffectsOf(&d.View, s), isEffect) && !callerWentOn(d, s) {
		return false
	}
	for range d.Linked(d.LatestAttempt(s.ID()).ID()) { // another call has taken its result
		return false
	}
	return true
}

// isLeftBehind reports whether a step will not be called again by the code from a log time on: a result
// that contains it was reused, or its caller has finished without it.
func isLeftBehind(d *core.Decision, s *state.Step, since int64) bool {
	for outer := s; ; {
		parent := query.ParentOf(&d.View, outer.ID())
		if parent == nil {
			return false
		}
		if wasReusedSince(d, outer.ID(), since) {
			return outer != s
		}
		if caller := d.LatestAttempt(parent.ID().StepID()); caller.CreatedAt >= since {
			return caller.Result != nil && caller.Result.Type == state.ResultValue
		}
		outer = d.Step(parent.ID().StepID())
	}
}

// callerWentOn reports whether the caller of a failed step has succeeded, or made a call after the failure.
func callerWentOn(d *core.Decision, s *state.Step) bool {
	caller := query.ParentOf(&d.View, s.ID())
	if caller.Result != nil && caller.Result.Type == state.ResultValue {
		return true
	}
	failed := query.Last(&d.View, state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1})
	for later := range d.Children(caller.ID()) {
		if failed != nil && later.Number > s.Number && later.CreatedAt >= failed.CompletedAt {
			return true
		}
	}
	return false
}

// wasReusedSince reports whether an attempt from a log time on has received a result of the step.
func wasReusedSince(d *core.Decision, id state.StepID, since int64) bool {
	for e := range d.Attempts(id) {
		for h := range d.HitsByExecution(e.ID()) {
			if by, _ := state.ParseExecutionID(h.Parent); d.Execution(by).CreatedAt >= since {
				return true
			}
		}
	}
	return false
}

// checkRepetitionByCaller refuses a call with restart=False that has succeeded before, and is made again
// because a retry or a rerun has repeated one of its callers, which has memo=False. A run that is not strict
// gets a warning instead.
func checkRepetitionByCaller(d *core.Decision, c *stepCall) error {
	run := d.Run(c.caller.Run)
	if !c.Once || !run.Durable || (c.Memo != nil && c.Memo.Off) {
		return nil
	}
	for repeated := range callersInRun(d, c.caller) {
		if !isMeantToRepeat(&d.View, d.Step(repeated.ID().StepID())) {
			continue
		}
		replay := query.ParentOf(&d.View, repeated.ID().StepID())
		earlier := findRepeatedCall(d, c, replay)
		if earlier == nil || restartOf(d, replay).AcceptChanges {
			continue
		}
		step := earlier.ID().String()
		message := c.Target + " has restart=False, and step " + step + " has made the same call, but its caller " +
			repeated.Target + " has memo=False and runs again"
		if !run.Strict {
			d.Warn(replay, message+". A strict run stops before it repeats such a call.")
			return nil
		}
		details := map[string]string{"step": step, "repeater": repeated.Target}
		return &core.Error{Code: CodeExtractedCall, Details: details, Message: message}
	}
	return nil
}

// findRepeatedCall returns a successful call that equals c, and that an attempt before replay has made through
// a task with memo=False, or nil. After suspend(), such a task is meant to do its work again.
func findRepeatedCall(d *core.Decision, c *stepCall, replay *state.Execution) *state.Step {
	suspendedAt := lastSuspendCall(d, replay)
	if suspendedAt == replay.Attempt-1 {
		return nil
	}
	isRepeated := func(e *state.Execution) bool {
		if !isMeantToRepeat(&d.View, d.Step(e.ID().StepID())) {
			return false
		}
		caller := query.ParentOf(&d.View, e.ID().StepID())
		return caller.Step == replay.Step && caller.Attempt > suspendedAt && caller.Attempt < replay.Attempt
	}
	examined := 0
	for s := range d.SimilarSteps(c.caller.Run, &state.Step{Target: c.Target, Arguments: c.resolved}) {
		if examined++; examined > maxComparedCalls {
			break
		}
		outcome := query.Outcome(&d.View, d.LatestAttempt(s.ID()).ID())
		if outcome != nil && outcome.Type == state.ResultValue && EqualArguments(s.Arguments, c.resolved) &&
			slices.ContainsFunc(slices.Collect(callersInRun(d, query.ParentOf(&d.View, s.ID()))), isRepeated) {
			return s
		}
	}
	return nil
}

// lastSuspendCall returns the latest attempt before e that has called suspend(), or 0.
func lastSuspendCall(d *core.Decision, e *state.Execution) int {
	next := e
	for earlier := range query.EarlierAttempts(&d.View, e) {
		if next.ReplayFrom == 0 && earlier.Result != nil && earlier.Result.Type == state.ResultSuspended {
			return earlier.Attempt
		}
		next = earlier
	}
	return 0
}

// callersInRun yields an execution and those that have led to it, up to the root of its run.
func callersInRun(d *core.Decision, e *state.Execution) iter.Seq[*state.Execution] {
	return func(yield func(*state.Execution) bool) {
		for e != nil && yield(e) && e.Step > 1 {
			e = query.ParentOf(&d.View, e.ID().StepID())
		}
	}
}

// movedCallError returns the refusal of a new call that may repeat an earlier one. A run that is not
// strict gets a warning instead.
func movedCallError(d *core.Decision, c *stepCall, earlier *state.Step, change *codeChange) error {
	step, caller := earlier.ID().String(), query.ParentOf(&d.View, earlier.ID()).Target
	if !d.Run(c.caller.Run).Strict {
		d.Warn(c.caller, "The code has changed, and a call of "+c.Target+" may have repeated step "+step+", which "+caller+
			" made with the same arguments. A strict run stops before such a call starts.")
		return nil
	}
	outcome := cmp.Or(query.Outcome(&d.View, d.LatestAttempt(earlier.ID()).ID()), &state.Result{Type: state.ResultValue})
	details := map[string]string{"step": step, "caller": caller, "run": change.runs[len(change.runs)-1]}
	if outcome.Type == state.ResultValue {
		details["reusable"] = "true"
	}
	return &core.Error{Code: CodeExtractedCall, Details: details, Message: "the code has changed, and this call of " + c.Target + " may repeat step " + step}
}
