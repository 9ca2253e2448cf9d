package runs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// splitRollbacks returns a copy of r whose Reuse and Accept have no IDs of rollbacks, and the decisions
// that those stand for.
func (r *RerunStep) splitRollbacks(v *state.View) (rest *RerunStep, decisions []state.RollbackDecision) {
	split := func(ids []string, recompute bool) (others []string) {
		for _, id := range ids {
			if query.IsRollbackID(v, r.Workspace, id) {
				decisions = append(decisions, state.RollbackDecision{Rollback: id, Recompute: recompute})
			} else {
				others = append(others, id)
			}
		}
		return others
	}
	rest = new(*r)
	rest.Reuse = split(r.Reuse, false)
	rest.Accept = split(r.Accept, true)
	return rest, decisions
}

// checkRecomputation refuses to repeat steps without the user's consent.
func (r *RerunStep) checkRecomputation(d *core.Decision, id state.StepID, decisions []state.RollbackDecision) error {
	for i, decision := range decisions {
		isSame := func(other state.RollbackDecision) bool { return other.Rollback == decision.Rollback }
		if slices.ContainsFunc(decisions[:i], isSame) {
			return core.Refuse(core.CodeBadRequest, "%s is listed twice: either reuse or recompute", decision.Rollback)
		}
		if r.RepeatSteps {
			continue
		}
		if !decision.Recompute {
			if id.Number == 1 && core.RepeatsCalls(&d.View, d.Run(id.Run)) {
				return &core.Error{
					Code:    core.CodeBadRequest,
					Details: map[string]string{"skipped": core.SkippedRepeats},
					Message: "it is not durable, so it cannot keep its results, and its successful steps would run again",
					Hint:    "if that is safe, add --repeat-steps",
				}
			}
			continue
		}
		repeated, _ := core.DescribeRecomputation(&d.View, d.LatestAttempt(id), decision.Rollback, false)
		return &core.Error{
			Code:    core.CodeBadRequest,
			Details: map[string]string{"skipped": core.SkippedRepeats},
			Message: "recomputing would run these steps again: " + repeated,
			Hint:    "if that is safe, add --repeat-steps",
		}
	}
	return nil
}

// recordRollbackDecisions stores the decisions of the rerun e, and says who has made them.
func recordRollbackDecisions(d *core.Decision, e *state.Execution, decisions []state.RollbackDecision) {
	for _, decision := range decisions {
		d.PutRollbackDecision(e.Run, decision)
		verb := "reuses"
		if decision.Recompute {
			verb = "recomputes"
		} else if e.Step == 1 && core.RepeatsCalls(&d.View, d.Run(e.Run)) {
			verb = "starts again, and reuses only the memoized part of"
		}
		const format = "%s %s the results of a version that was rolled back, because %s has chosen that."
		e.Warnings = append(e.Warnings, fmt.Sprintf(format, e.Target, verb, cmp.Or(d.Author(), "a user")))
	}
}

// interruptedDelay returns what remains of the delay of a call that has stopped at its arguments, or 0.
func interruptedDelay(d *core.Decision, e *state.Execution) int64 {
	if e.Attempt > 1 || !query.HasStoppedAtArguments(e) {
		return 0
	}
	return max(e.ExecuteAfter-d.Now, 0)
}

// checkBadArguments refuses another attempt of a step that has stopped at its arguments, until a user has
// decided to keep them. After a recomputation, only a caller may resume it, because its arguments are the same.
func checkBadArguments(
	v *state.View, latest *state.Execution, choices []state.RollbackDecision, isByCaller bool,
) error {
	message, id := query.BadArgumentsStop(v, latest, len(choices) > 0)
	if message == "" {
		return nil
	}
	reuses, recomputes := query.DecisionAbout(v, latest.Run, id)
	if recomputes && !isByCaller {
		return &core.Error{
			Code:    core.CodeBadRequest,
			Details: map[string]string{"skipped": core.SkippedCalled},
			Message: "its caller recomputes its arguments, so it could repeat the work of the new call",
			Hint:    "rerun the caller if that has not finished, and dismiss this failure",
		}
	}
	if reuses || recomputes || slices.Contains(choices, state.RollbackDecision{Rollback: id}) {
		return nil
	}
	lines := strings.Split(message, "\n")
	return &core.Error{
		Code:    core.CodeBadRequest,
		Details: map[string]string{"skipped": core.SkippedCalled},
		Message: "its arguments may come from a version that was rolled back, and only its caller can recompute them",
		Hint:    strings.Join(lines[1:len(lines)-1], " "),
	}
}
