package core

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A user can decide that a changed call is the same as an earlier one. The attempt lists the earlier
// steps, and its agent names one of them with each call at which a strict run would stop. That call
// gets its own step, which links to the earlier one, so later attempts match it like any other. If the
// earlier one has failed, the new step runs, with the same idempotency key. If it has not read that key,
// but has made calls, it resumes instead.

// maxReuse is the maximum number of steps in RerunStep.Reuse.
const maxReuse = 1000

// checkReuse returns an error unless the results of the steps can be reused by a rerun of root.
func (d *Decision) checkReuse(root state.StepID, steps []string) error {
	switch {
	case len(steps) > maxReuse:
		return Refuse(CodeBadRequest, "%d steps cannot be reused at once: the maximum is %d. Reuse the steps that have called them instead", len(steps), maxReuse)
	case len(steps) > 0 && !d.Run(root.Run).Durable:
		return Refuse(CodeBadRequest, "run %s is not durable, so a rerun cannot reuse a step", root.Run)
	}
	for i, name := range steps {
		id, ok := state.ParseStepID(name)
		if !ok || d.Step(id) == nil || d.Step(id).Parent == "" || !d.wasCalledBy(id, root) {
			return Refuse(CodeNotFound, "step %s cannot be reused, because it is not a call that step %s has made", strconv.Quote(name), root)
		}
		if slices.Contains(steps[:i], name) {
			return Refuse(CodeBadRequest, "step %s is listed twice: each result can be reused for one call", name)
		}
		if hasFailedWithoutKey(&d.View, id) && !ResumesForReuse(&d.View, id) {
			return &Error{Code: CodeBadRequest, Message: "step " + name + " has no result to reuse, because it did not succeed",
				Hint: "provide its result with 'coflux runs repair', or make the new call with the --accept command that the run's error shows"}
		}
	}
	return nil
}

func hasFailedWithoutKey(v *state.View, id state.StepID) bool {
	outcome := Outcome(v, v.LatestAttempt(id).ID())
	return outcome != nil && outcome.Type != state.ResultValue && !HasReadKey(v, id)
}

// ResumesForReuse reports whether a step has to finish before a call can get its result, because a new
// step would repeat the calls that it has made.
func ResumesForReuse(v *state.View, id state.StepID) bool {
	return hasFailedWithoutKey(v, id) && slices.ContainsFunc(EffectsOf(v, v.Step(id)), func(e Effect) bool { return e.ID() != id })
}

// ReusedStep returns the step that has run in place of another by a user's decision, or nil. It may
// have been unfinished then, and have failed since.
func ReusedStep(v *state.View, id state.StepID) (reused *state.Step) {
	for s := v.Step(id); s != nil && s.Reuses != 0; s = reused {
		first := v.Execution(state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1})
		if first == nil || first.Result == nil || first.Result.Type != state.ResultCached {
			break
		}
		linked, _ := state.ParseExecutionID(first.Result.Link)
		if linked.StepID() != (state.StepID{Run: s.Run, Number: s.Reuses}) { // a hit in the cache
			break
		}
		reused = v.Step(linked.StepID())
	}
	return reused
}

// wasCalledBy reports whether a step is a descendant of another.
func (d *Decision) wasCalledBy(id, ancestor state.StepID) bool {
	for caller := ParentOf(&d.View, id); caller != nil; caller = ParentOf(&d.View, caller.ID().StepID()) {
		if caller.ID().StepID() == ancestor {
			return true
		}
	}
	return false
}

// reuseWarning returns the text that records a user's decision.
func (d *Decision) reuseWarning(target string, steps []string) string {
	first, _ := SplitReuse(steps[0])
	what := "the result of step " + first
	if len(steps) > 1 {
		what = "the results of step " + first + " and " + strconv.Itoa(len(steps)-1) + " more"
	}
	return target + " may use " + what + " for another call, because " + cmp.Or(d.Author(), "a user") + " has chosen to reuse it."
}
