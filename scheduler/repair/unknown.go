package repair

import (
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// An effect that must not repeat, and may or may not have happened, stays an open failure until a user
// has dealt with it. A key of once= records that itself. For restart=False, it follows from the step.

// UnknownSteps returns an attempt for each step with restart=False whose outcome is unknown, and that no
// user has repaired, rerun or dismissed. It covers the runs of a workspace that are in the view, or
// only one of them unless run is "". It also returns the attempts that have a LateConflict.
func UnknownSteps(v *state.View, workspace, run string) (found []*state.Execution) {
	itemSteps := map[string]map[int]int{} // by run and batch
	var previous state.StepID
	for failed := range v.UnrepeatableFailures(workspace, run) {
		id := failed.ID().StepID()
		if row := v.Run(id.Run); id == previous || row == nil || row.Workspace != workspace {
			continue
		}
		previous = id
		if e := openConflict(v, id); e != nil {
			found = append(found, e)
			continue
		}
		step := v.Step(id)
		e := unknownAttempt(v, step, workspace)
		if e == nil || query.FactsOf(e).Dismissed {
			continue
		}
		if step.Items > 0 && itemSteps[e.Run] == nil {
			itemSteps[e.Run] = countItemSteps(v, e.Run)
		}
		isListedByItem := step.Items > 0 && itemSteps[e.Run][step.Number] >= step.Items
		if !isListedByItem {
			found = append(found, e)
		}
	}
	return found
}

// unknownAttempt returns the attempt of a step that may or may not have had its effect. It returns nil if
// there is none, if a later attempt is unfinished or has a result, or if a key of once= records the outcome.
func unknownAttempt(v *state.View, step *state.Step, workspace string) *state.Execution {
	if step == nil {
		return nil
	}
	e := query.InterruptedAttempt(v, &state.Execution{Run: step.Run, Step: step.Number, Workspace: workspace})
	if e == nil || query.FactsOf(e).Claimed {
		return nil
	}
	for later := range v.Attempts(step.ID()) {
		if later.Workspace != workspace || later.Attempt < e.Attempt {
			continue
		}
		if outcome := query.Outcome(v, later.ID()); outcome == nil || outcome.Type == state.ResultValue {
			return nil
		}
	}
	return e
}

// recordEffect notes that a step with restart=False has had its effect, if its outcome is unknown. It marks the
// calls of the workflows above it too, so that no rerun repeats the effect in a new run.
func recordEffect(d *core.Decision, id state.StepID, workspace string) {
	step := d.Step(id)
	if !step.Once {
		return
	}
	e := unknownAttempt(&d.View, step, workspace)
	for range query.MaxCallers {
		if e == nil {
			return
		}
		d.Put(e.WithFacts(func(f *state.Facts) { f.HadEffect = true }))
		call, _ := state.ParseExecutionID(d.Run(e.Run).Parent)
		e = d.Execution(call)
	}
}

// hasReportedOutcome reports whether the run of e has a call with restart=False whose outcome was unknown, and has
// been reported, or has called such a run.
func hasReportedOutcome(v *state.View, e *state.Execution) bool {
	for failed := range v.UnrepeatableFailures(e.Workspace, e.Run) {
		if facts := query.FactsOf(failed); facts.HadEffect || facts.NoEffect {
			return true
		}
	}
	return false
}

// countItemSteps returns how many items of each batch of a run have a step of their own.
func countItemSteps(v *state.View, run string) map[int]int {
	counts, seen := map[int]int{}, map[[2]int]bool{}
	for s := range v.Steps(run) {
		if s.Item == nil {
			continue
		}
		if item := [2]int{s.Item.Batch, s.Item.Index}; !seen[item] {
			seen[item] = true
			counts[s.Item.Batch]++
		}
	}
	return counts
}

// HasUnknownOutcome reports whether a run, or a workflow that it has called, has an effect that a user
// must check before the run is retried. A dismissed step counts, because its outcome is still unknown.
func HasUnknownOutcome(v *state.View, workspace, run string) bool {
	return slices.ContainsFunc(WithCalledRuns(v, workspace, run), func(run string) bool {
		return hasUnknownKey(v, workspace, run) || hasUnknownStep(v, workspace, run)
	})
}

// WithCalledRuns returns a run, followed by those that it has called directly or indirectly.
func WithCalledRuns(v *state.View, workspace, run string) []string {
	runs := []string{run}
	seen := map[string]bool{run: true}
	for i := 0; i < len(runs); i++ {
		for e := range v.RunExecutions(runs[i], 0) {
			if e.Workspace != workspace || e.Result == nil || e.Result.Type != state.ResultSpawned {
				continue
			}
			if called := state.ExtractRunID(e.Result.Link); !seen[called] {
				seen[called] = true
				runs = append(runs, called)
			}
		}
	}
	return runs
}

// UnknownKeys returns the keys with an unknown outcome that a run owns, or at which it has stopped.
func UnknownKeys(v *state.View, workspace, run string) (keys []*state.OnceKey) {
	for k := range v.OnceKeysByRun(run) {
		if k.Workspace == workspace && query.HasUnknownEffect(v, k) {
			keys = append(keys, k)
		}
	}
	for k := range v.UnknownOnceKeys(workspace) {
		if k.Owner().Run != run && slices.Contains(once.StoppedRuns(v, workspace, k.Key), run) {
			keys = append(keys, k)
		}
	}
	return keys
}

// CurrentWarnings returns the warnings of e, without the lines about outcomes that are no longer unknown.
func CurrentWarnings(v *state.View, e *state.Execution) (warnings []string) {
	isResolved := func(line string) bool {
		step, ok := query.StepToResolve(line)
		if !ok {
			return false
		}
		_, at := unknownCall(v, e.Workspace, step)
		return at == 0
	}
	for _, warning := range e.Warnings {
		if lines := slices.DeleteFunc(strings.Split(warning, "\n"), isResolved); len(lines) > 0 {
			warnings = append(warnings, strings.Join(lines, "\n"))
		}
	}
	return warnings
}

func hasUnknownKey(v *state.View, workspace, run string) bool {
	return slices.ContainsFunc(slices.Collect(v.OnceKeysByRun(run)), func(k *state.OnceKey) bool {
		return k.Workspace == workspace && k.Status == state.OnceUnknown
	})
}

// hasUnknownStep reports whether a step without a key was stopped although it has restart=False, or
// has raised EffectUnknown.
func hasUnknownStep(v *state.View, workspace, run string) bool {
	for s := range v.Steps(run) {
		e := unknownAttempt(v, s, workspace)
		if e == nil {
			continue
		}
		raisedItself := e.Result.ReasonCode() == state.ReasonEffectUnknown && !receivedSameError(v, e)
		if s.Once || raisedItself {
			return true
		}
	}
	return false
}

// receivedSameError reports whether a call by e's step has failed with the type of e's exception. The
// outcome of that call then decides, so that resolving it is enough.
func receivedSameError(v *state.View, e *state.Execution) bool {
	for attempt := range v.Attempts(e.ID().StepID()) {
		for call := range v.Children(attempt.ID()) {
			for called := range v.Attempts(call.ID()) {
				outcome := query.Outcome(v, called.ID())
				if outcome != nil && outcome.Error != nil && e.Result.Error != nil && outcome.Error.Type == e.Result.Error.Type {
					return true
				}
			}
		}
	}
	return false
}

// DismissOutcome stops listing the unknown outcome of a step with restart=False. The outcome stays
// unknown, so the step is still not repeated. It is idempotent.
type DismissOutcome struct{ Workspace, Step string }

func (r *DismissOutcome) Decide(d *core.Decision) (core.NoResponse, error) {
	id, ok := state.ParseStepID(r.Step)
	if !ok {
		return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: strconv.Quote(r.Step) + " is not a valid step ID", Details: map[string]string{"stepId": "invalid"}}
	}
	for k := range d.OnceKeysByStep(id) {
		if k.Workspace == r.Workspace && k.Status == state.OnceUnknown {
			return core.NoResponse{}, &core.Error{
				Code: core.CodeBadRequest,
				Message: "step " + r.Step + " has the key " + strconv.Quote(
					k.Key,
				) + ", whose later calls fail until its outcome is known",
				Hint: query.ResolveAdvice(id)}
		}
	}
	if err := d.RequireUnpacked(r.Workspace, id.Run); err != nil {
		return core.NoResponse{}, err
	}
	if run := d.Run(id.Run); run == nil || run.Workspace != r.Workspace || d.Step(id) == nil {
		return core.NoResponse{}, core.Refuse(core.CodeNotFound, "step %s does not exist in this workspace", r.Step)
	}
	if e := openConflict(&d.View, id); e != nil {
		d.Put(e.WithFacts(func(f *state.Facts) { f.Dismissed = true }))
		return core.NoResponse{}, nil
	}
	e := unknownAttempt(&d.View, d.Step(id), r.Workspace)
	if e == nil || !d.Step(id).Once {
		return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: "step " + r.Step + " has no unknown outcome",
			Hint:    "'coflux failures' lists the steps that do. To dismiss a failed run, pass its ID"}
	}
	d.Put(e.WithFacts(func(f *state.Facts) { f.Dismissed = true }))
	return core.NoResponse{}, nil
}
