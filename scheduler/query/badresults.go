package query

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A result is bad if a version that a rollback has passed computed it, with code that has changed since.
// This file finds such results (../RULES.md 24).

// BadResult is a step whose outcome is bad, or depends on a call whose outcome is.
type BadResult struct {
	*state.Execution
	Deployment string
	Version    *state.BadVersion
	// Kept reports that it must not be recomputed, because it or a caller has once= or restart=False.
	Kept bool
	// Recomputes reports that a user has decided to recompute the results of its rollback.
	Recomputes bool
	// reader is the run that gets it.
	reader string
}

// badResultFinder collects bad results, each before its callers. It omits those that a user has decided
// to reuse.
type badResultFinder struct {
	v *state.View
	// reader is the execution that would get the results.
	reader *state.Execution
	// seen has the first bad result within each execution that has been visited, or nil.
	seen  map[state.ExecutionID]*BadResult
	Found []BadResult
}

func NewBadResultFinder(v *state.View, reader *state.Execution) *badResultFinder {
	return &badResultFinder{v: v, reader: reader, seen: map[state.ExecutionID]*BadResult{}}
}

// BadResultsIn returns the bad results in the outcome of a call, which reader is about to get.
func BadResultsIn(v *state.View, call, reader *state.Execution) []BadResult {
	f := NewBadResultFinder(v, reader)
	f.visit(call, true)
	return f.Found
}

// visit returns the first bad result within the outcome of e, or nil. withFailure includes an outcome
// that is a failure, because a caller may act on it.
func (f *badResultFinder) visit(e *state.Execution, withFailure bool) *BadResult {
	if e = LastAttempt(f.v, e); e.Result == nil || e.Workspace != f.reader.Workspace {
		return nil
	}
	if first, isSeen := f.seen[e.ID()]; isSeen {
		return first
	}
	step := f.v.Step(e.ID().StepID())
	start := len(f.Found)
	isChosenByUser := (step.Reuses != 0 && e.Result.Type == state.ResultCached) ||
		(e.Repair != nil && e.Repair.ResultProvided)
	isFailure := e.Result.Type.Failed() && e.Result.ReasonCode() != state.ReasonChangedCode
	linked, _ := state.ParseExecutionID(e.Result.Link)
	var first *BadResult
	switch {
	case isChosenByUser:
	case e.Result.Link != "" && f.v.Execution(linked) != nil:
		first = f.visit(f.v.Execution(linked), withFailure)
	case e.Result.Type == state.ResultValue, e.Result.Link != "": // a call stands in for an archived run
		first = f.visitValue(e, step)
	case !isFailure || !withFailure:
		return nil
	default:
		first = f.add(e, f.ownCode(e))
	}
	if len(f.Found) > start && mustNotRepeat(f.v, e, step) {
		for i := range f.Found[start:] {
			f.Found[start+i].Kept = true
		}
		first = &f.Found[start]
	}
	f.seen[e.ID()] = first
	return first
}

func (f *badResultFinder) visitValue(e *state.Execution, step *state.Step) *BadResult {
	cause := f.ownCode(e)
	for earlier := e; cause == nil && step.Items > 0 && earlier != nil; earlier = PredecessorOf(f.v, earlier) {
		cause = f.ownCode(earlier) // a batch keeps the items that its earlier attempts have finished
	}
	for _, call := range CallsOf(f.v, e) {
		if inner := f.visit(call, false); inner != nil && (cause == nil || (cause.Kept && !inner.Kept)) {
			cause = inner
		}
	}
	return f.add(e, cause)
}

// add records that the outcome of e is bad for a cause, unless that is nil.
func (f *badResultFinder) add(e *state.Execution, cause *BadResult) *BadResult {
	if cause == nil {
		return nil
	}
	result := *cause
	result.Execution = e
	result.reader = f.reader.Run
	f.Found = append(f.Found, result)
	return &result
}

// ownCode returns the bad result that e has computed by itself, or nil.
func (f *badResultFinder) ownCode(e *state.Execution) *BadResult {
	deployment, version := f.v.BadVersionOf(e)
	if version == nil || !deployment.HasChangedSince(version, e.Module, e.Target) {
		return nil
	}
	reuses, recomputes := DecisionAbout(f.v, f.reader.Run, version.Rollback)
	if reuses {
		return nil
	}
	return &BadResult{Execution: e, Deployment: deployment.Name, Version: version, Recomputes: recomputes}
}

// VisitReplay visits the results that a replay of a step may reuse.
func (f *badResultFinder) VisitReplay(id state.StepID, replayed map[state.StepID]bool) {
	walkReplay(f.v, id, replayed, func(caller, call *state.Execution) {
		f.visit(call, hasCalledSince(f.v, caller, Last(f.v, call.ID())))
	})
}

// walkReplay visits the latest attempts of the calls that a replay of a step may reuse.
func walkReplay(
	v *state.View, id state.StepID, replayed map[state.StepID]bool, visit func(caller, call *state.Execution),
) {
	replayed[id] = true
	for attempt := range v.Attempts(id) {
		if root := SpawnedRoot(v, attempt); root != nil && !replayed[root.ID().StepID()] {
			walkReplay(v, root.ID().StepID(), replayed, visit)
		}
		for _, call := range CallsOf(v, attempt) {
			latest := v.LatestAttempt(call.ID().StepID())
			if latest.MemoKey == "" || replayed[latest.ID().StepID()] {
				continue
			}
			visit(attempt, latest)
			if outcome := Outcome(v, latest.ID()); outcome == nil || outcome.Type != state.ResultValue {
				walkReplay(v, latest.ID().StepID(), replayed, visit)
			}
		}
	}
}

// hasCalledSince reports whether an attempt has made a call after another execution, which may be nil,
// has ended.
func hasCalledSince(v *state.View, caller, ended *state.Execution) bool {
	for latest := range v.LatestChildren(caller.ID()) {
		return ended != nil && latest.CreatedAt >= ended.CompletedAt && latest.ID() != ended.ID().StepID()
	}
	return false
}

// CallsOf returns the executions to which the calls of e were resolved.
func CallsOf(v *state.View, e *state.Execution) (calls []*state.Execution) {
	for s := range v.Children(e.ID()) {
		calls = append(calls, v.Execution(state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1}))
	}
	for hit := range v.Hits(e.ID()) {
		if id, ok := state.ParseExecutionID(hit.Execution); ok {
			calls = append(calls, v.Execution(id))
		}
	}
	return slices.DeleteFunc(calls, func(call *state.Execution) bool { return call == nil })
}

// mustNotRepeat reports whether another attempt of a finished step could repeat an effect that has once= or
// restart=False. In a durable run, that attempt would reuse its calls.
func mustNotRepeat(v *state.View, e *state.Execution, step *state.Step) bool {
	if step.Once || UsesOnceKey(v, e) {
		return true
	}
	return !v.Run(e.Run).Durable && slices.ContainsFunc(EffectsOf(v, step), func(e Effect) bool { return e.Exclusive })
}

// MayHaveBadResults reports whether the run of e began before a rollback, or with a bad version.
func MayHaveBadResults(v *state.View, e *state.Execution) bool {
	for deployment := range v.Deployments(e.Workspace) {
		bad := deployment.BadVersions
		if len(bad) > 0 && v.Run(e.Run).CreatedAt <= bad[len(bad)-1].RolledBackAt {
			return true
		}
	}
	_, version := v.BadVersionOf(v.Execution(state.ExecutionID{Run: e.Run, Step: 1, Attempt: 1}))
	return version != nil
}

// ChecksBadResults reports whether e must not reuse a bad result. A clean-up has to undo what has really
// happened, and a user may have chosen to leave e on its bad version.
func ChecksBadResults(v *state.View, e *state.Execution) bool {
	if e.Interruption != nil || !isPartOfReplay(v, e) || !MayHaveBadResults(v, e) {
		return false
	}
	_, version := v.BadVersionOf(e)
	return version == nil || IsOnEndedVersion(v, e)
}

// IsOnEndedVersion reports whether e has a bad version, and is neither left there by a user nor a clean-up.
func IsOnEndedVersion(v *state.View, e *state.Execution) bool {
	_, version := v.BadVersionOf(e)
	if version == nil || e.Job.Pinned || e.Interruption != nil || v.Step(e.ID().StepID()).Cleanup {
		return false
	}
	return version.IsEnded || v.Withdrawal(e.Workspace, e.Code) != nil
}

// isPartOfReplay reports whether e, or one of its callers in its run, follows an earlier attempt.
func isPartOfReplay(v *state.View, e *state.Execution) bool {
	for e != nil && e.Attempt == 1 && e.Step > 1 {
		e = ParentOf(v, e.ID().StepID())
	}
	return e != nil && e.Attempt > 1
}

// IsReplacedByRecomputation reports whether a user has allowed everything that a step has done to repeat,
// so that its caller may call it with other arguments.
func IsReplacedByRecomputation(v *state.View, s *state.Step, caller *state.Execution) bool {
	if !HasRecomputations(v, caller.Run) {
		return false
	}
	allowed := map[state.StepID]bool{}
	for _, result := range BadResultsIn(v, v.LatestAttempt(s.ID()), caller) {
		allowed[result.ID().StepID()] = result.Recomputes && !result.Kept && result.Result.Type == state.ResultValue
	}
	return allowed[s.ID()] && !slices.ContainsFunc(EffectsOf(v, s), func(e Effect) bool { return !allowed[e.ID()] })
}
