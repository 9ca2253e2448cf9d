package repair

import (
	"cmp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

// ResolveOutcome records whether a call with an unknown outcome has had its effect, and continues the
// run that has stopped at it. It sets Response.RunID if a run continues, and otherwise says why not in
// Response.Once.Warning.
type ResolveOutcome struct {
	// RequestID is a ULID. A duplicate request with the same ID gets the same response.
	RequestID, Workspace, Step string
	// Result is that of the call, or nil if it has had no effect.
	Result *state.Value `codec:",omitempty"`
	// At, unless 0, is when the outcome became unknown. It keeps an old answer from applying to a later attempt.
	At int64 `codec:",omitempty"`
	// Run continues instead of the step's own run, if it has stopped at the same key.
	Run  string `codec:",omitempty"`
	Note string `codec:",omitempty"`
	// Repeat is as in RepairStep.
	Repeat bool `codec:",omitempty"`
}

func (r *ResolveOutcome) Decide(d *core.Decision) (core.Response, error) {
	recorded, err := d.RecordedResponse(r.RequestID)
	if err != nil {
		return core.Response{}, err
	}
	if recorded == "" {
		run, reason, err := r.resolve(d)
		if err != nil {
			return core.Response{}, err
		}
		recorded = run + " " + reason
		d.RecordResponse(r.RequestID, recorded)
	}
	run, reason, _ := strings.Cut(recorded, " ")
	return core.Response{RunID: run, Once: &core.OnceResponse{Warning: reason}}, nil
}

// resolve returns the outermost run that continues, or else the reason why none does.
func (r *ResolveOutcome) resolve(d *core.Decision) (continued, reason string, err error) {
	id, key, err := r.find(d)
	if err != nil {
		return "", "", err
	}
	run := cmp.Or(r.Run, id.Run)
	callers, reason, err := stoppedCallers(d, r.Workspace, run)
	if err != nil {
		return "", "", err
	}
	if r.Result == nil && key != nil {
		if err := once.UndoKey(d, key, r.RequestID); err != nil {
			return "", "", err
		}
	}
	isAwaited := reason == "" && failedCleanups(d, callers) == nil
	if isAwaited && id.Number == 1 && run == id.Run {
		return r.rerunWorkflow(d, callers[0], r.Result)
	}
	if isAwaited && !r.Repeat && d.Run(run).Durable {
		// The workflow may have made up for this very call, as with another payment.
		if handled := calls.HistoryThrough(&d.View, callers[0]).DiscardedFailure; handled != "" && key == nil {
			return "", "", core.Refuse(CodeWouldRepeat, "the run may take another branch if it continues: %s", handled)
		}
	}
	isRepeated, err := r.settleCall(d, id, key, isAwaited)
	switch {
	case err != nil:
		return "", "", err
	case reason != "" && isRepeated:
		return id.Run, "", nil
	case reason != "":
		return "", reason, nil
	}
	return r.continueCallers(d, callers)
}

// find returns the step, and its key unless it has restart=False. Its outcome must be unknown.
func (r *ResolveOutcome) find(d *core.Decision) (id state.StepID, key *state.OnceKey, err error) {
	id, ok := state.ParseStepID(r.Step)
	if !ok {
		return id, nil, core.Refuse(core.CodeBadRequest, "%q is not a valid step ID", r.Step)
	}
	if err := d.RequireUnpacked(r.Workspace, id.Run); err != nil {
		return id, nil, err
	}
	key, at := unknownCall(&d.View, r.Workspace, id)
	if at == 0 || (r.At != 0 && r.At != at) {
		return id, nil, &core.Error{
			Code:    core.CodeBadRequest,
			Message: "the outcome of step " + r.Step + " is not unknown, or has changed in the meantime",
			Hint:    "'coflux failures' lists the unknown outcomes",
		}
	}
	if r.Run == "" || r.Run == id.Run {
		return id, key, nil
	}
	if key == nil || !slices.Contains(once.StoppedRuns(&d.View, r.Workspace, key.Key), r.Run) {
		return id, nil, core.Refuse(core.CodeBadRequest, "run %s has not stopped at step %s", r.Run, r.Step)
	}
	return id, key, nil
}

// unknownCall returns when the outcome of a step became unknown, or 0 if it is known. key is nil for
// a step with restart=False.
func unknownCall(v *state.View, workspace string, id state.StepID) (key *state.OnceKey, at int64) {
	for k := range v.OnceKeysByStep(id) {
		if k.Workspace == workspace && core.HasUnknownEffect(v, k) {
			return k, k.UsedAt
		}
	}
	if step := v.Step(id); step != nil && step.Once && v.RunWorkspace(id.Run) == workspace {
		if e := unknownAttempt(v, step, workspace); e != nil {
			return nil, e.CompletedAt
		}
	}
	return nil, 0
}

// stoppedCallers returns the latest attempts of a run's workflow and of its unsuccessful callers,
// innermost first. If they must not continue, it returns the reason instead.
func stoppedCallers(d *core.Decision, workspace, id string) (callers []*state.Execution, reason string, err error) {
	callers, err = (&RepairStep{Workspace: workspace, Step: id + ":1"}).chain(d)
	if err != nil {
		reason, err = refusalAsReason(err)
		return nil, reason, err
	}
	if failedCleanups(d, callers) != nil {
		return callers, "", nil
	}
	for _, e := range callers {
		run := d.Run(e.Run)
		outcome := core.Outcome(&d.View, e.ID())
		switch {
		case outcome == nil:
			return nil, "it is still in progress", nil
		case outcome.Type == state.ResultValue:
			return nil, "it has already completed", nil
		case outcome.Type == state.ResultCancelled:
			return nil, "it was cancelled", nil
		case e.Step != 1:
		case run.DismissedAttempt == e.Attempt:
			return nil, "it was dismissed", nil
		case run.Successor != nil && run.Successor.Attempt == e.Attempt:
			return nil, "run " + run.Successor.Run + " has replaced it", nil
		}
	}
	if outermost := callers[len(callers)-1]; outermost.Step > 1 && !core.FactsOf(outermost).Unrequested {
		return nil, "its caller has already received the error", nil
	}
	return callers, "", nil
}

// refusalAsReason returns the message of a refusal, or else an error that must end the decision.
func refusalAsReason(err error) (string, error) {
	if refusal := core.AsError(err); refusal.Code != core.CodePacked && refusal.Code != CodeWouldRepeat {
		return refusal.Message, nil
	}
	return "", err
}

func failedCleanups(d *core.Decision, attempts []*state.Execution) (failed []*state.Execution) {
	for _, e := range attempts {
		if d.HasFailedCleanup(e) {
			failed = append(failed, e)
		}
	}
	return failed
}

// settleCall gives the call its result, or lets it be made again. It reruns no caller. isRepeated
// reports that it has started the call again.
func (r *ResolveOutcome) settleCall(
	d *core.Decision,
	id state.StepID,
	key *state.OnceKey,
	isAwaited bool,
) (isRepeated bool, err error) {
	latest := d.LatestAttempt(id)
	// A caller that has received the error may have made up for the call, as with another payment.
	isUnseen := latest != nil && id.Number > 1 && core.FactsOf(latest).Unrequested
	switch {
	case r.Result != nil && key != nil && (id.Number == 1 || latest == nil || d.CheckRepeatable(id) != nil):
		return false, once.RecordKey(d, r.Workspace, once.RecordedKey{Key: key.Key, Value: r.Result})
	case r.Result != nil:
		return false, r.addAttempts(d, latest, isAwaited && key == nil)
	case isUnseen && isRunningOrCompleted(d, id.Run), isAwaited && key == nil:
		return true, r.addAttempts(d, latest, isAwaited && key == nil)
	case key == nil:
		_, err = (&DismissOutcome{Workspace: r.Workspace, Step: r.Step}).Decide(d)
	}
	return false, err
}

func isRunningOrCompleted(d *core.Decision, run string) bool {
	root := d.LatestAttempt(state.StepID{Run: run, Number: 1})
	return root.Interruption == nil && (root.Result == nil || root.Result.Type == state.ResultValue)
}

// addAttempts adds an attempt to the step of latest, which has the result or else makes the call again.
// mustBeFound means that its workflow will be rerun, and that no key leads that to the step.
func (r *ResolveOutcome) addAttempts(d *core.Decision, latest *state.Execution, mustBeFound bool) error {
	chain := []*state.Execution{latest}
	if mustBeFound && !d.Run(latest.Run).Durable { // a new call of a task between them would not find it
		chain = append(chain, failedCallingTasks(d, latest)...)
	}
	repair := &RepairStep{Workspace: r.Workspace, Step: r.Step, Result: r.Result, Note: r.Note, Repeat: r.Repeat}
	signature := d.Step(latest.ID().StepID()).Signature
	if err := cmp.Or(d.CheckRepeatable(latest.ID().StepID()), repair.check(d, chain, signature)); err != nil {
		return err
	}
	for _, e := range chain {
		step := *d.Step(e.ID().StepID())
		if err := checkReusable(&step); err != nil && mustBeFound {
			refusal := *core.AsError(err)
			refusal.Hint = "to record only the outcome, dismiss the run first"
			return &refusal
		}
		if step.MemoKey == "" && step.Parent != "" {
			step.MemoKey = core.RepairedKey(step.Module, step.Target, step.Arguments).String()
			d.Put(&step)
		}
	}
	if core.FactsOf(latest).Unrequested && latest.Result.Type.Failed() {
		forwardOutcome(d, latest, latest.Attempt+1)
	}
	repair.addAttempts(d, chain, signature)
	return nil
}

// failedCallingTasks returns the latest attempts of the failed tasks between e and its workflow,
// innermost first.
func failedCallingTasks(d *core.Decision, e *state.Execution) (tasks []*state.Execution) {
	for range core.MaxCallers {
		caller := core.ParentOf(&d.View, e.ID().StepID())
		if caller == nil || caller.Step == 1 || caller.Run != e.Run {
			break
		}
		e = d.LatestAttempt(caller.ID().StepID())
		if outcome := core.Outcome(&d.View, e.ID()); outcome == nil || outcome.Type == state.ResultValue {
			break
		}
		tasks = append(tasks, e)
	}
	return tasks
}

// continueCallers resumes the result of stoppedCallers, once no other outcome is unknown.
func (r *ResolveOutcome) continueCallers(
	d *core.Decision,
	callers []*state.Execution,
) (continued, reason string, err error) {
	if HasUnknownOutcome(&d.View, r.Workspace, callers[len(callers)-1].Run) {
		return "", "it has another unknown outcome", nil
	}
	cleanups := failedCleanups(d, callers)
	if cleanups == nil {
		return r.rerunWorkflow(d, callers[0], nil)
	}
	for _, root := range cleanups {
		if _, err := (&core.RerunStep{Workspace: r.Workspace}).Start(d, root.ID().StepID()); err != nil {
			return "", "", err
		}
	}
	return cleanups[len(cleanups)-1].Run, "", nil
}

// rerunWorkflow reruns a workflow, or gives it a result, and reruns its failed callers.
func (r *ResolveOutcome) rerunWorkflow(
	d *core.Decision,
	root *state.Execution,
	result *state.Value,
) (continued, reason string, err error) {
	step := root.ID().StepID().String()
	repair := RepairStep{Workspace: r.Workspace, Step: step, Result: result, Repeat: r.Repeat, Check: true}
	_, err = repair.apply(d)
	if err == nil && result == nil {
		err = r.checkRerun(d, root)
	}
	if err != nil && step == r.Step { // nothing else records the answer
		return "", "", err
	}
	if err != nil {
		reason, err = refusalAsReason(err)
		return "", reason, err
	}
	repair.Check = false
	repair.Note = r.Note
	resp, err := repair.apply(d)
	return resp.RunID, "", err
}

// checkRerun applies the checks of a bulk retry, because the user has looked only at one call.
func (r *ResolveOutcome) checkRerun(d *core.Decision, root *state.Execution) error {
	if err := (&core.RerunStep{Workspace: r.Workspace}).Check(d, root.ID().StepID()); err != nil {
		return err
	}
	if risk := repetitionRisk(&d.View, root); risk != "" && !r.Repeat {
		return core.Refuse(CodeWouldRepeat, "the run may repeat work if it continues: %s", risk)
	}
	return nil
}
