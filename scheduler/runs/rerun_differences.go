package runs

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A user can decide that a changed call is the same as an earlier one. The attempt lists the earlier
// steps, and its agent names one of them with each call at which a strict run would stop. That call
// gets its own step, which links to the earlier one, so later attempts match it like any other. If the
// earlier one has failed, the new step runs, with the same idempotency key. If it has not read that key,
// but has made calls, it resumes instead.

// maxReuse is the maximum number of steps in RerunStep.Reuse.
const maxReuse = 1000

// checkReuse returns an error unless the results of the steps can be reused by a rerun of root.
func checkReuse(d *core.Decision, root state.StepID, steps []string) error {
	switch {
	case len(steps) > maxReuse:
		return core.Refuse(core.CodeBadRequest, "%d steps cannot be reused at once: the maximum is %d. Reuse the steps that have called them instead", len(steps), maxReuse)
	case len(steps) > 0 && !d.Run(root.Run).Durable:
		return core.Refuse(core.CodeBadRequest, "run %s is not durable, so a rerun cannot reuse a step", root.Run)
	}
	for i, name := range steps {
		id, ok := state.ParseStepID(name)
		if !ok || d.Step(id) == nil || d.Step(id).Parent == "" || !wasCalledBy(d, id, root) {
			return core.Refuse(core.CodeNotFound, "step %s cannot be reused, because it is not a call that step %s has made", strconv.Quote(name), root)
		}
		if slices.Contains(steps[:i], name) {
			return core.Refuse(core.CodeBadRequest, "step %s is listed twice: each result can be reused for one call", name)
		}
		if query.HasFailedWithoutKey(&d.View, id) && !query.ResumesForReuse(&d.View, id) {
			return &core.Error{Code: core.CodeBadRequest, Message: "step " + name + " has no result to reuse, because it did not succeed",
				Hint: "provide its result with 'coflux runs repair', or make the new call with the --accept command that the run's error shows"}
		}
	}
	return nil
}

// wasCalledBy reports whether a step is a descendant of another.
func wasCalledBy(d *core.Decision, id, ancestor state.StepID) bool {
	for caller := query.ParentOf(&d.View, id); caller != nil; caller = query.ParentOf(&d.View, caller.ID().StepID()) {
		if caller.ID().StepID() == ancestor {
			return true
		}
	}
	return false
}

// reuseWarning returns the text that records a user's decision.
func reuseWarning(d *core.Decision, target string, steps []string) string {
	first, _ := query.SplitReuse(steps[0])
	what := "the result of step " + first
	if len(steps) > 1 {
		what = "the results of step " + first + " and " + strconv.Itoa(len(steps)-1) + " more"
	}
	return target + " may use " + what + " for another call, because " + cmp.Or(d.Author(), "a user") + " has chosen to reuse it."
}

// A user can accept the one difference that an error has shown. Its ID names what was recorded and
// hashes the new call, so it allows no other call, whatever the code is by then.

// maxAccepted is the maximum number of accepted differences per run.
const maxAccepted = 1000

var differenceIDPattern = regexp.MustCompile(`^i?\d{1,9}-[0-9a-f]{10}$`)

// acceptDifferences adds the IDs of differences to a run.
func acceptDifferences(d *core.Decision, run state.Run, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	for _, id := range ids {
		if !differenceIDPattern.MatchString(id) {
			return &core.Error{Code: core.CodeBadRequest, Message: strconv.Quote(id) + " is not the ID of a difference", Hint: "copy the command from the error with which the run has stopped"}
		}
	}
	switch run.Accepted = slices.Compact(slices.Sorted(slices.Values(slices.Concat(run.Accepted, ids)))); {
	case !run.Durable:
		return core.Refuse(core.CodeBadRequest, "run %s is not durable, so a rerun has no difference to accept", run.ID)
	case len(run.Accepted) > maxAccepted:
		return &core.Error{Code: core.CodeTooLarge, Message: fmt.Sprintf("a run can accept at most %d differences one by one", maxAccepted), Hint: "--accept-changes accepts all of them"}
	}
	d.Put(&run)
	return nil
}
