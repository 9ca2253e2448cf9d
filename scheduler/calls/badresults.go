package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// A bad result is recomputed only when a replay makes its call again. Running the step earlier would use
// its stored arguments, which may come from another bad result.

// replaceBadResult returns the execution that a call gets in place of the one that it has matched. If a
// user has to decide first, it stops the caller, and returns the error message instead.
func replaceBadResult(
	d *core.Decision, c *stepCall, matched *state.Execution,
) (_ *state.Execution, stop string, _ error) {
	if c.item.failed() || !query.ChecksBadResults(&d.View, c.caller) {
		return matched, "", nil
	}
	results := query.BadResultsIn(&d.View, matched, c.caller)
	for _, result := range results {
		if result.Result.Type != state.ResultSpawned {
			continue
		}
		if err := d.RequireUnpacked(c.caller.Workspace, state.ExtractRunID(result.Result.Link)); err != nil {
			return nil, "", err
		}
	}
	if i := slices.IndexFunc(results, func(r query.BadResult) bool { return !r.Recomputes }); i >= 0 {
		return nil, d.StopAtBadResult(c.caller, results[i], nil), nil
	}
	i := slices.IndexFunc(results, canRecompute)
	if i < 0 {
		return matched, "", nil
	}
	latest := d.LatestAttempt(matched.ID().StepID())
	if isRecomputed(d, c, latest) {
		return query.FirstAttempt(&d.View, latest), "", nil
	}
	next, refusal, err := recompute(d, c, latest)
	if refusal != nil {
		return nil, d.StopAtBadResult(c.caller, results[i], refusal), nil
	}
	return next, "", err
}

// isRecomputed reports whether the latest attempt of a step can replace its bad result. As for any call,
// only a caller that resumes gets an earlier failure.
func isRecomputed(d *core.Decision, c *stepCall, latest *state.Execution) bool {
	outcome := query.Outcome(&d.View, latest.ID())
	if outcome != nil && outcome.Type != state.ResultValue && c.caller.ReplayFrom == 0 {
		return false
	}
	return !slices.ContainsFunc(query.BadResultsIn(&d.View, latest, c.caller), canRecompute)
}

func canRecompute(r query.BadResult) bool { return !r.Kept }

// recompute gives the step of a call another attempt with the current code. A durable step reuses its own
// calls, unless they are bad too. refusal is as in ResumeRun.
func recompute(d *core.Decision, c *stepCall, latest *state.Execution) (next *state.Execution, refusal, err error) {
	step := *d.Step(latest.ID().StepID())
	rerun := &runs.RerunStep{Workspace: c.caller.Workspace}
	if root := d.Spawned(latest); root != nil {
		if root, refusal, err = runs.ResumeRun(d, rerun, root.Run); root == nil {
			return nil, refusal, err
		}
		next = newAttemptForCaller(d, c.caller, &step, latest)
		next.Wait = state.WaitNone
		d.End(next, &state.Result{Type: state.ResultSpawned, Link: root.ID().String()}, nil, 0)
		return next, nil, nil
	}
	if !step.Edited {
		if err := core.SetOptions(&step, c.Options); err != nil {
			return nil, nil, err
		}
		step.Module = c.Module
		d.SetSignature(&step, c.Signature)
		d.Put(&step)
	}
	next, err = rerun.Start(d, step.ID())
	return next, nil, err
}
