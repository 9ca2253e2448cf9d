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

// A value that arrives after its attempt was abandoned or cancelled proves that the call has had its
// effect. This file does what an operator would do with that knowledge (node/RULES.md 20).

// These texts are stored in the attempts, and identify them.
const (
	lateNote       = "the earlier attempt has delivered this result late"
	lateWarning    = "Its result has arrived late, so it has had its effect."
	conflictPrefix = "Its result has arrived late, so it has had its effect, but "
)

// AcceptLateResult implements the hook of that name. It is idempotent.
func AcceptLateResult(d *core.Decision, e *state.Execution, value *state.Value) error {
	if slices.Contains(e.Warnings, lateWarning) || LateConflict(e) != "" {
		return nil
	}
	facts := query.FactsOf(e)
	var k *state.OnceKey
	if facts.Once != nil {
		k = d.OnceKey(e.Workspace, facts.Once.Key)
	}
	step := d.Step(e.ID().StepID())
	switch {
	case value == nil:
		return releaseKey(d, e, k)
	case step.Items > 0, facts.Claimed && facts.Once == nil, k != nil && k.Resumes:
		return nil
	case facts.Claimed && k != nil && k.Owner() == e.ID() && k.Status != state.OnceErased:
		return resolveKey(d, e, k, value)
	case facts.Claimed:
		recordConflict(d, e, keyConflict(d, e, k, value))
		return nil
	case d.LatestAttempt(step.ID()).Attempt > e.Attempt:
		recordConflict(d, e, stepConflict(d, e, value))
		return nil
	case facts.NoEffect:
		recordConflict(d, e, "the step had been reported as having had none. The effect may have been repeated.")
		return nil
	case e.Result.Type == state.ResultCancelled:
		return nil
	}
	addWarning(d, e, lateWarning)
	provideLateResult(d, e, value)
	return continueRun(d, e.Workspace, e.Run)
}

// resolveKey gives a key the value of its owner e, and continues the runs that have stopped at it.
func resolveKey(d *core.Decision, e *state.Execution, k *state.OnceKey, value *state.Value) error {
	addWarning(d, e, lateWarning)
	latest := d.LatestAttempt(e.ID().StepID())
	isCancelled := latest.Result != nil && latest.Result.Type == state.ResultCancelled
	keepsOutcome := (e.Step == 1 && isCancelled) || latest.Workspace != e.Workspace
	if keepsOutcome || d.IsBeingCancelled(latest) || d.Run(e.Run).Continuation != nil {
		d.PutOnceStatus(k, state.OnceSucceeded, value)
	} else {
		provideLateResult(d, e, value)
	}
	return continueStoppedRuns(d, e, k)
}

// releaseKey lets the key of e, which may be nil, be claimed again, and continues the runs that have
// stopped at it. A decision of a user stands.
func releaseKey(d *core.Decision, e *state.Execution, k *state.OnceKey) error {
	isOwner := k != nil && k.Owner() == e.ID() && k.Status == state.OnceUnknown && !k.Resumes
	if !isOwner || e.Result.Type != state.ResultAbandoned || query.MayHaveActedBeforeSuspension(&d.View, e) {
		return nil
	}
	e = e.WithFacts(func(f *state.Facts) { f.Raised = state.ErrorWithoutEffect })
	d.Put(e)
	d.ReleaseOnceKey(k, e)
	return continueStoppedRuns(d, e, k)
}

func continueStoppedRuns(d *core.Decision, e *state.Execution, k *state.OnceKey) error {
	d.WakeOnceKey(k.Workspace, k.Key)
	for _, run := range append([]string{e.Run}, once.StoppedRuns(&d.View, k.Workspace, k.Key)...) {
		if err := continueRun(d, e.Workspace, run); err != nil {
			return err
		}
	}
	return nil
}

// provideLateResult adds an attempt with the value of e to its step.
func provideLateResult(d *core.Decision, e *state.Execution, value *state.Value) {
	recordEffect(d, e.ID().StepID(), e.Workspace)
	step := *d.Step(e.ID().StepID())
	latest := d.LatestAttempt(step.ID())
	if step.MemoKey == "" && step.Parent != "" && !query.FactsOf(e).Claimed { // no key leads a rerun to it
		step.MemoKey = query.RepairedKey(step.Module, step.Target, step.Arguments).String()
		d.Put(&step)
	}
	// Callers that were to be stopped have received no outcome. One that asks now must not get the failure.
	isWithheld := latest.Result != nil && latest.Result.Type.Failed() && query.CallerStop(&d.View, latest) != ""
	next := d.NewAttempt(&step, e.Workspace, latest.Attempt+1, latest.Tier)
	next.Repair = &state.Repair{Note: lateNote, ResultProvided: true}
	next.Facts = &state.Facts{Claimed: query.FactsOf(e).Claimed}
	next.Code = e.Code
	next.RecurrenceStart = latest.RecurrenceStart
	next.CacheKey = ""
	next.DeferKey = ""
	next.Wait = state.WaitNone
	if isWithheld && e.Step > 1 && !isInterrupted(d, e.Run) {
		forwardOutcome(d, latest, next.Attempt)
	}
	if !isWithheld && latest.Result != nil && e.Step > 1 {
		d.WarnRun(e, e.Target+" has had its effect after all: its result has arrived after its call had failed.")
	}
	d.End(next, &state.Result{Type: state.ResultValue, Value: value}, nil, 0)
	supersede(d, latest, next)
}

// forwardOutcome makes the callers that have yet to ask for the outcome of e get that of a later attempt.
func forwardOutcome(d *core.Decision, e *state.Execution, attempt int) {
	linked := e.WithFacts(func(f *state.Facts) { f.Unrequested = false })
	linked.Result = new(*e.Result)
	linked.Result.Retry = attempt
	d.Put(linked)
}

func isInterrupted(d *core.Decision, run string) bool {
	return d.LatestAttempt(state.StepID{Run: run, Number: 1}).Interruption != nil
}

// continueRun retries a run that has stopped at an unknown outcome, or the outermost of its stopped
// callers, if a bulk retry would. Otherwise the run stays an open failure.
func continueRun(d *core.Decision, workspace, id string) error {
	var outermost *state.Run
	for range query.MaxCallers {
		if err := d.RequireUnpacked(workspace, id); err != nil {
			return err
		}
		run := d.Run(id)
		if run == nil || run.Workspace != workspace {
			break
		}
		if isStoppedAtUnknown(&d.View, run) {
			outermost = run
		}
		id = state.ExtractRunID(run.Parent)
	}
	if outermost == nil {
		return nil
	}
	_, err := (&RetryRun{Workspace: workspace, Run: outermost.ID, EndedBy: d.Now}).Decide(d)
	if err != nil && core.AsError(err).Code != core.CodePacked {
		root, _ := LatestRoot(&d.View, outermost)
		d.Warn(root, "A late result has arrived, but the run was not continued: "+core.AsError(err).Message)
		return nil
	}
	return err
}

// isStoppedAtUnknown reports whether a run has failed at an unknown outcome, and nobody has dealt with it.
func isStoppedAtUnknown(v *state.View, run *state.Run) bool {
	root, last := LatestRoot(v, run)
	if last == nil || last.Result == nil || last.Interruption != nil {
		return false
	}
	isReplaced := run.Successor != nil && run.Successor.Attempt == root.Attempt
	return last.Result.ReasonCode() == state.ReasonUnknownCall && run.DismissedAttempt != root.Attempt && !isReplaced
}

// ContinueIfResolved implements the hook of that name.
func ContinueIfResolved(d *core.Decision, root *state.Execution) error {
	for k := range d.OnceKeysByRun(root.Run) {
		owner := d.Execution(k.Owner())
		if owner != nil && owner.Repair != nil && owner.Repair.Note == lateNote && owner.CreatedAt > root.CreatedAt {
			return continueRun(d, root.Workspace, root.Run)
		}
	}
	return nil
}

// keyConflict describes a decision about the key of e that its value contradicts, or returns "".
func keyConflict(d *core.Decision, e *state.Execution, k *state.OnceKey, value *state.Value) string {
	used := query.FactsOf(e).Once
	key := "the key " + strconv.Quote(used.Key)
	switch {
	case k != nil && used.Number <= k.LastUndone:
		return key + " had been reported as having had none. The effect may have been repeated."
	case k != nil && k.Status == state.OnceClosed:
		return key + " had been closed."
	case k != nil && k.Status == state.OnceSucceeded && isDecidedByUser(d, k):
		if once.Confirms(k.Value, value) {
			return ""
		}
		return key + " keeps another result, which a user had provided."
	case query.IsSafeToLose(d.Step(e.ID().StepID()), e): // the receiver recognizes a repetition
		return ""
	}
	return key + " had been forgotten. The effect may have been repeated."
}

func isDecidedByUser(d *core.Decision, k *state.OnceKey) bool {
	owner := d.Execution(k.Owner())
	isRepaired := owner != nil && owner.Repair != nil && owner.Repair.ResultProvided && owner.Repair.Note != lateNote
	return k.Execution == "" || isRepaired
}

// stepConflict is like keyConflict, for a step with restart=False that has a later attempt.
func stepConflict(d *core.Decision, e *state.Execution, value *state.Value) string {
	latest := d.LatestAttempt(e.ID().StepID())
	switch {
	case latest.Workspace != e.Workspace:
		return ""
	case latest.Repair == nil || !latest.Repair.ResultProvided:
		return "the step had been rerun. The effect may have been repeated."
	case once.Confirms(latest.Result.Value, value):
		return ""
	}
	return "the step keeps another result, which a user had provided."
}

// recordConflict makes e an open failure, unless conflict is "". The decision of the user stands.
func recordConflict(d *core.Decision, e *state.Execution, conflict string) {
	if conflict == "" {
		addWarning(d, e, lateWarning)
		return
	}
	listed := e.WithFacts(func(f *state.Facts) { f.Dismissed = false })
	listed.Once = true // for UnrepeatableFailures
	d.Put(listed)
	addWarning(d, e, conflictPrefix+conflict)
}

// addWarning is like Decision.Warn, but has no limit, and does not notify the callers.
func addWarning(d *core.Decision, e *state.Execution, text string) {
	updated := *d.Execution(e.ID())
	updated.Warnings = append(slices.Clip(updated.Warnings), text)
	d.Put(&updated)
}

// LateConflict describes how a late result of e contradicts the decision of a user, or returns "".
func LateConflict(e *state.Execution) string {
	for _, warning := range e.Warnings {
		if strings.HasPrefix(warning, conflictPrefix) {
			return warning
		}
	}
	return ""
}

// openConflict returns an attempt of a step that has a LateConflict that nobody has dismissed, or nil.
func openConflict(v *state.View, id state.StepID) *state.Execution {
	for e := range v.Attempts(id) {
		if LateConflict(e) != "" && !query.FactsOf(e).Dismissed {
			return e
		}
	}
	return nil
}
