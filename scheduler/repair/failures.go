package repair

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// This file has the requests with which users deal with failed runs in bulk. Both apply only to a run
// that had ended by a log time, so they can be repeated at any later time, and need no request ID.

// The reasons why RetryRun is refused, in Details["skipped"].
const (
	// SkippedRepeats is the only reason that RetryRun.RepeatSteps overrides.
	SkippedRepeats = core.SkippedRepeats
	SkippedUnknown = "unknown_outcome"
	SkippedCalled  = core.SkippedCalled
	// SkippedCallerRuns needs no action by the user.
	SkippedCallerRuns = "caller_running"
	SkippedShared     = "shared_outcome"
	// SkippedDifference means that a decision about a difference does not apply to the run.
	SkippedDifference = "other_difference"
	// SkippedBadResults means that the run would stop again at the results of a bad version.
	SkippedBadResults = "bad_results"
	// SkippedEqualSuccess comes with the ID of the successful run, in Details["run"].
	SkippedEqualSuccess = "equal_success"
)

func skip(reason, message string) error {
	return &core.Error{Code: core.CodeBadRequest, Message: message, Details: map[string]string{"skipped": reason}}
}

func errUnknownOutcome() error {
	return skip(SkippedUnknown, "a call that must not repeat may or may not have had its effect: check that, "+
		"and then resolve it as 'coflux failures' shows")
}

// SkipEqualSuccess returns the refusal to retry a run whose work another may have done.
func SkipEqualSuccess(success string) *core.Error {
	return &core.Error{Code: core.CodeBadRequest, Details: map[string]string{"skipped": SkippedEqualSuccess, "run": success},
		Message: "a later run with the same arguments and another key has succeeded", Hint: "dismiss it if that was the same work, and otherwise use 'coflux runs rerun'"}
}

// LatestRoot returns the latest attempt of a run's workflow in its own workspace, and the execution
// that has its outcome. Either may be nil.
func LatestRoot(v *state.View, run *state.Run) (root, last *state.Execution) {
	root = v.LatestAttempt(state.StepID{Run: run.ID, Number: 1})
	for root != nil && root.Workspace != run.Workspace {
		root = v.Execution(state.ExecutionID{Run: run.ID, Step: 1, Attempt: root.Attempt - 1})
	}
	if root == nil {
		return nil, nil
	}
	return root, query.Last(v, root.ID())
}

// HappenedSince reports whether an event is more recent than a log time. One in the future is not: it
// was archived before log time was rewound.
func HappenedSince(at, since, now int64) bool { return since < at && at <= now }

// endedRoot is like LatestRoot, but returns nil if the run has been active after a log time.
func endedRoot(d *core.Decision, workspace, id string, endedBy int64) (root, last *state.Execution, err error) {
	if err := d.RequireUnpacked(workspace, id); err != nil {
		return nil, nil, err
	}
	run := d.Run(id)
	if run == nil || run.Workspace != workspace {
		return nil, nil, core.Refuse(core.CodeNotFound, "run %s does not exist in this workspace", id)
	}
	root, last = LatestRoot(&d.View, run)
	if last == nil || last.Result == nil || HappenedSince(max(root.CreatedAt, last.CompletedAt), endedBy, d.Now) {
		return nil, nil, nil
	}
	return root, last, nil
}

// DismissRun marks the failure of a run as dealt with, until the run is rerun.
type DismissRun struct {
	Workspace, Run string
	EndedBy        int64
	// Successor, if set, is recorded instead of a dismissal by a user.
	Successor *state.Successor `codec:",omitempty"`
}

func (r *DismissRun) Decide(d *core.Decision) (core.NoResponse, error) {
	root, _, err := endedRoot(d, r.Workspace, r.Run, r.EndedBy)
	if root == nil {
		return core.NoResponse{}, err
	}
	switch run := *d.Run(r.Run); {
	case r.Successor != nil:
		run.Successor = &state.Successor{Run: r.Successor.Run, OtherKey: r.Successor.OtherKey, Attempt: root.Attempt}
		d.Put(&run)
	case run.DismissedAttempt != root.Attempt:
		run.DismissedAttempt = root.Attempt
		d.Put(&run)
		dismissPeriod(d, &run)
	}
	return core.NoResponse{}, nil
}

// dismissPeriod marks the period of a failed run, unless a later run has replaced its record.
func dismissPeriod(d *core.Decision, run *state.Run) {
	if run.Period == nil {
		return
	}
	key := query.PeriodKeyOf(&d.View, run)
	target := state.TargetHash(run.Module, run.Target)
	// The record has no time if the run has ended before its schedule first read it.
	for _, id := range []uint64{key.ID(), state.PeriodKey{Arguments: key.Arguments}.ID()} {
		p := d.Period(run.Workspace, state.PeriodRef{Target: target, ID: id})
		if p != nil && p.Run == run.ID && !p.Succeeded() {
			dismissed := *p
			dismissed.IsDismissed = true
			d.Put(&dismissed)
		}
	}
}

// RetryRun reruns the workflow of a run, like RerunStep. Nobody has looked at the run, so it is refused
// wherever the rerun of a single run would warn.
type RetryRun struct {
	Workspace, Run string
	EndedBy        int64
	// RepeatSteps accepts that work may be done twice.
	RepeatSteps bool `codec:",omitempty"`
	// Accept or Reuse is a query.SharedDifferenceID. The run must have stopped at that difference, and
	// the decision applies only to the call that its error shows.
	Accept string `codec:",omitempty"`
	Reuse  string `codec:",omitempty"`
	// Moved is as in runs.RerunStep.
	Moved []string `codec:",omitempty"`
}

// RetryResponse is the response to RetryRun and RetryNow.
type RetryResponse struct {
	// More reports that the request has done only a part of its work, and must be repeated.
	More bool `codec:"mo,omitempty"`
}

func (r *RetryRun) Decide(d *core.Decision) (RetryResponse, error) {
	root, last, err := endedRoot(d, r.Workspace, r.Run, r.EndedBy)
	if root == nil {
		return RetryResponse{}, err
	}
	if last.Run != root.Run && last.Workspace == root.Workspace {
		return RetryResponse{}, skip(SkippedShared, "it has only the outcome of another run: retry that run instead")
	}
	stop := query.StopOf(last.Result)
	if r.Accept != "" && r.Accept == stop.Shared && query.IsReplacedByCaller(&d.View, last) {
		_, err := (&DismissRun{Workspace: r.Workspace, Run: r.Run, EndedBy: r.EndedBy}).Decide(d)
		return RetryResponse{}, err
	}
	if last.Result.Type == state.ResultValue && cmp.Or(r.Accept, r.Reuse) != "" {
		return r.continueStoppedCalls(d, root)
	}
	if err := checkCallerCompleted(d, d.Run(r.Run)); err != nil {
		return RetryResponse{}, err
	}
	if HasUnknownOutcome(&d.View, r.Workspace, r.Run) {
		return RetryResponse{}, errUnknownOutcome()
	}
	rerun := &runs.RerunStep{Workspace: r.Workspace, Moved: r.Moved, RepeatSteps: r.RepeatSteps}
	step := root.ID().StepID()
	switch difference := cmp.Or(r.Accept, r.Reuse); {
	case difference == "":
	case difference != stop.Shared:
		return RetryResponse{}, skip(SkippedDifference, "it has not stopped at the difference "+difference)
	case r.Accept != "":
		rerun.Accept = []string{stop.Accept}
	case stop.Reuse == "":
		return RetryResponse{}, skip(SkippedDifference,
			"no earlier call can be reused for the one at which it has stopped")
	default:
		rerun.Reuse = []string{stop.Reuse}
	}
	if err := rerun.Check(d, step); err != nil {
		return RetryResponse{}, err
	}
	if r.Accept+r.Reuse == "" && stop.IsAtBadResult() && query.AwaitsDecision(&d.View, root, stop.Shared) {
		return RetryResponse{}, skip(SkippedBadResults,
			"it would stop again at the results of a version that was rolled back: "+
				"recompute or keep them, as 'coflux failures' and the page of its group offer")
	}
	if risk := repetitionRisk(&d.View, root); risk != "" && !r.RepeatSteps {
		return RetryResponse{}, skip(SkippedRepeats, risk)
	}
	if rerun.Reuse != nil && !stop.IsAtBadResult() { // the code may have changed again since it stopped
		rerun.Reuse = []string{stop.BoundReuse()}
	}
	_, err = rerun.Start(d, step)
	return RetryResponse{}, err
}

// checkCallerCompleted refuses a run whose caller would call its workflow again if it were retried
// too, or has already done so.
func checkCallerCompleted(d *core.Decision, run *state.Run) error {
	if err := d.RequireFirstRunUnpacked(run); err != nil {
		return err
	}
	call, ok := state.ParseExecutionID(query.FirstRun(&d.View, run).Parent)
	if !ok {
		return nil
	}
	if err := d.RequireUnpacked(run.Workspace, call.Run); err != nil || d.Run(call.Run) == nil {
		return err
	}
	_, last := LatestRoot(&d.View, d.Run(call.Run))
	if last != nil && last.Result == nil {
		return skip(SkippedCallerRuns, "the run that has called it is in progress, and calls it again if necessary")
	}
	if e := d.Execution(call); e == nil || last == nil || last.Result.Type != state.ResultValue || !why.NewFailureFinder(&d.View).IsCurrent(e) {
		return skip(SkippedCalled, "another run has called it, and calls it again when that run is retried")
	}
	return checkCallerCompleted(d, d.Run(call.Run))
}

// repetitionRisk says what a rerun of a finished workflow may do twice, or returns "". It is the same
// text for all similar runs.
func repetitionRisk(v *state.View, root *state.Execution) string {
	run := v.Run(root.Run)
	switch {
	case root.Result.Type == state.ResultValue:
		return "it has succeeded"
	case run.Labels["trigger"] == "files":
		return "a file trigger has started it, and starts another run if the file is corrected"
	case calls.RepetitionWarning(v, root, run.Strict) != "":
		return "a call with restart=False or once= has raised an exception, and would run again"
	case query.ReplacementWarning(v, root.Workspace, root.ID().StepID()) != "":
		return "its caller has already called it again"
	case run.Durable:
		if h := calls.HistoryThrough(v, root); h.DiscardedFailure != "" && (!h.Strict || calls.DiscardsHandledFailure(v, root)) {
			return "it has handled a failure, and may now take the other branch as well"
		}
		changed := root.Code != query.CurrentCode(v, root) || root.EnvRevision != v.EnvRevision(root.Workspace)
		if changed && !run.Strict && query.MayHaveEffects(v, run, true) {
			return "it is not strict, so a successful call runs again if the new code or variables change its arguments: 'coflux runs check' shows whether they do"
		}
	case root.Result.Lost():
		return "its process was lost, so it may have had its effect"
	case query.MayHaveEffects(v, run, false):
		return "it is not durable, so its successful steps, or the workflows that it has called, would run again"
	}
	return ""
}
