package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// HoldsDeletedHandle reports whether a value has the handle of a deleted run. value may be nil.
func HoldsDeletedHandle(v *state.View, value *state.Value) bool {
	if value == nil {
		return false
	}
	return slices.ContainsFunc(value.HeldIDs(), func(id string) bool { return query.IsDeleted(v, id) }) ||
		slices.ContainsFunc(value.References, func(r state.Reference) bool {
			return r.Kind == state.KindExecution && query.IsDeleted(v, state.ExtractRunID(r.ID))
		})
}

const submitAgainHint = "submit a new run instead, which repeats all steps; 'coflux history' shows how long values are kept"

// checkValuesKept refuses another attempt of a step that could repeat calls because their arguments
// or results are gone (../RULES.md 19).
func (d *Decision) checkValuesKept(id state.StepID, checked map[string]bool) error {
	run := d.Run(id.Run)
	checked[id.Run] = true
	if run.ValuesExpiredAt != 0 {
		return &Error{Code: CodeBadRequest, Message: "the large values of run " + id.Run + " have expired, so its steps cannot run again", Hint: submitAgainHint}
	}
	for e := range d.RunExecutions(id.Run, id.Number+1) {
		step := e.ID().StepID()
		if e.Result == nil || e.Result.Link == "" || e.Result.Value != nil || !run.Durable && e.MemoKey == "" ||
			d.LatestAttempt(step).Attempt != e.Attempt || !d.descendsFrom(step, id) {
			continue
		}
		last := query.Last(&d.View, e.ID()) // in another run than the link if that has continued as new
		if last == nil || last.Result == nil {
			continue
		}
		switch outcome := last.Result; {
		case outcome.Value.Expired(), outcome.ReasonCode() == state.ReasonOutcomeDeleted:
			return &Error{Code: CodeBadRequest, Hint: submitAgainHint,
				Message: "step " + id.String() + " cannot run again: the result of step " + step.String() + " came from run " + state.ExtractRunID(e.Result.Link) + ", and was deleted or has expired"}
		case outcome.Type != state.ResultValue && e.Result.Type == state.ResultSpawned && !checked[last.Run] && d.Run(last.Run) != nil: // it would be resumed
			if err := d.checkValuesKept(state.StepID{Run: last.Run, Number: 1}, checked); err != nil {
				return err
			}
		}
	}
	return nil
}

// descendsFrom reports whether ancestor has called a step of its run, directly or indirectly.
func (d *Decision) descendsFrom(step, ancestor state.StepID) bool {
	for ancestor.Number > 1 && step.Number > ancestor.Number {
		parent := query.ParentOf(&d.View, step)
		if parent == nil {
			return false
		}
		step = parent.ID().StepID()
	}
	return ancestor.Number == 1 || step == ancestor
}

// CodePacked means that the decision needs a packed run. The leader unpacks the run (Details "run")
// and retries, so this code never leaves the leader.
const CodePacked = "packed"

// RequireUnpacked refuses a decision that needs a run that is packed and visible from the
// workspace.
func (d *Decision) RequireUnpacked(workspace, run string) error {
	if run == "" || d.Run(run) != nil {
		return nil
	}
	if p := query.VisiblePack(&d.View, workspace, run); p != nil && p.Has(run) {
		return &Error{Code: CodePacked, Message: "run " + run + " is packed", Details: map[string]string{"run": run}}
	}
	return nil
}

// RequireAwaitedUnpacked calls RequireUnpacked for the references in the awaited arguments.
// References in the resulting values need no check, because packed runs have already finished.
func (d *Decision) RequireAwaitedUnpacked(workspace string, waitFor []int, arguments []state.Value) error {
	for _, i := range waitFor {
		if i < 0 || i >= len(arguments) {
			continue
		}
		for _, ref := range arguments[i].References {
			if ref.Kind != state.KindExecution && ref.Kind != state.KindInput {
				continue
			}
			if err := d.RequireUnpacked(workspace, state.ExtractRunID(ref.ID)); err != nil {
				return err
			}
		}
	}
	return nil
}
