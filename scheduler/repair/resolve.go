package repair

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// ResolveOutcome records whether a call with an unknown outcome has had its effect, and continues the
// run that has stopped at it. It sets ResolveResponse.RunID if a run continues, and otherwise says why not in
// ResolveResponse.Once.Warning.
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

// ResolveResponse is the response to ResolveOutcome.
type ResolveResponse struct {
	RunID string             `codec:"r,omitempty"`
	Once  *once.OnceResponse `codec:"on,omitempty"`
}

func (r *ResolveOutcome) Decide(d *core.Decision) (ResolveResponse, error) {
	recorded, err := d.RecordedResponse(r.RequestID)
	if err != nil {
		return ResolveResponse{}, err
	}
	if recorded == "" {
		run, reason, err := r.resolve(d)
		if err != nil {
			return ResolveResponse{}, err
		}
		recorded = run + " " + reason
		d.RecordResponse(r.RequestID, recorded)
	}
	run, reason, _ := strings.Cut(recorded, " ")
	return ResolveResponse{RunID: run, Once: &once.OnceResponse{Warning: reason}}, nil
}

// resolve returns the outermost run that continues, or else the reason why none does. A refusal discards
// the answer too.
func (r *ResolveOutcome) resolve(d *core.Decision) (continued, reason string, err error) {
	id, key, err := r.find(d)
	if err != nil {
		return "", "", err
	}
	callers, reason, err := stoppedCallers(d, r.Workspace, cmp.Or(r.Run, id.Run))
	if err != nil {
		return "", "", err
	}
	cleanups := failedCleanups(d, callers)
	isRerun := reason == "" && cleanups == nil
	risk := ""
	if isRerun {
		risk = cmp.Or(r.batchRisk(d, id), compensationRisk(d, id, callers))
	}
	if isRerun && r.Result != nil && callers[0].ID().StepID() == id {
		return r.rerunCallers(d, callers, r.Result, risk)
	}
	isRepeated, err := r.record(d, id, key)
	switch {
	case err != nil:
		return "", "", err
	case reason != "" && isRepeated:
		return id.Run, "", nil
	case reason != "":
		return "", reason, nil
	case HasUnknownOutcome(&d.View, r.Workspace, callers[len(callers)-1].Run):
		return "", "it has another unknown outcome", nil
	case isRerun:
		return r.rerunCallers(d, callers, nil, risk)
	}
	for _, root := range cleanups {
		if _, err := (&runs.RerunStep{Workspace: r.Workspace}).Start(d, root.ID().StepID()); err != nil {
			return "", "", err
		}
	}
	return cleanups[len(cleanups)-1].Run, "", nil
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
		if k.Workspace == workspace && query.HasUnknownEffect(v, k) {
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
		outcome := query.Outcome(&d.View, e.ID())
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
	if outermost := callers[len(callers)-1]; outermost.Step > 1 && !query.FactsOf(outermost).Unrequested {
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

// record stores the answer. It starts the call again only if no rerun will make it, and reports that.
func (r *ResolveOutcome) record(d *core.Decision, id state.StepID, key *state.OnceKey) (isRepeated bool, err error) {
	latest := d.LatestAttempt(id)
	canAddAttempt := id.Number > 1 && latest != nil && latest.Workspace == r.Workspace && d.CheckRepeatable(id) == nil
	switch {
	case key == nil && latest.Workspace != r.Workspace:
		return false, errOtherWorkspace(id)
	case key == nil && r.Result == nil:
		d.Put(unknownAttempt(&d.View, d.Step(id), r.Workspace).WithFacts(func(f *state.Facts) { f.NoEffect = true }))
	case key == nil: // addAttempt records it
	case r.Result == nil:
		if err := once.UndoKey(d, key, r.RequestID); err != nil {
			return false, err
		}
	case !canAddAttempt:
		return false, once.RecordKey(d, r.Workspace, once.RecordedKey{Key: key.Key, Value: r.Result})
	}
	isRepeated = r.Result == nil && canAddAttempt && isUnseen(d, latest)
	if r.Result == nil && !isRepeated {
		return false, nil
	}
	return isRepeated, r.addAttempt(d, d.LatestAttempt(id))
}

// isUnseen reports whether no caller can have reacted to the failure of e, directly or through the failure
// of another caller, and none has started over.
func isUnseen(d *core.Decision, e *state.Execution) bool {
	if !query.FactsOf(e).Unrequested {
		return false
	}
	for e.Step > 1 {
		e = query.ParentOf(&d.View, e.ID().StepID())
		isDurable := d.Step(e.ID().StepID()).Durable
		for attempt := range d.Attempts(e.ID().StepID()) {
			if attempt.Workspace == e.Workspace && attempt.Attempt >= e.Attempt && !isOnCourse(attempt, isDurable) {
				return false
			}
		}
	}
	return true
}

// isOnCourse reports whether an attempt is unfinished, has returned a value, or is resumed by the next one.
func isOnCourse(e *state.Execution, isDurable bool) bool {
	switch {
	case e.Interruption != nil:
		return false
	case e.Result == nil || e.Result.Type == state.ResultValue:
		return true
	}
	return isDurable && e.Result.Retry != 0 && (e.Result.Type == state.ResultSuspended || e.Result.Lost())
}

// addAttempt adds an attempt to the step of latest, which has the result or else makes the call again.
func (r *ResolveOutcome) addAttempt(d *core.Decision, latest *state.Execution) error {
	chain := []*state.Execution{latest}
	repair := &RepairStep{Workspace: r.Workspace, Step: r.Step, Result: r.Result, Note: r.Note, Repeat: r.Repeat}
	signature := d.Step(latest.ID().StepID()).Signature
	if err := cmp.Or(d.CheckRepeatable(latest.ID().StepID()), repair.check(d, chain, signature)); err != nil {
		return err
	}
	if query.FactsOf(latest).Unrequested && latest.Result.Type.Failed() {
		forwardOutcome(d, latest, latest.Attempt+1)
	}
	repair.addAttempts(d, chain, signature)
	return nil
}

// batchRisk says what the answer repeats if it is true for only one call of a batch, or returns "".
func (r *ResolveOutcome) batchRisk(d *core.Decision, id state.StepID) string {
	step := d.Step(id)
	if r.Result != nil || step == nil || step.Items < 2 {
		return ""
	}
	return fmt.Sprintf("all %d calls of the batch run again, including those that had already ended", step.Items)
}

// compensationRisk says how a caller may have made up for the call, as with another payment, or returns "".
// It must precede the answer, which would hide the failure.
func compensationRisk(d *core.Decision, id state.StepID, callers []*state.Execution) string {
	if id.Run == callers[0].Run {
		callers = append(callingTasks(d, id), callers...)
	}
	for _, e := range callers {
		switch {
		case d.Run(e.Run).Durable:
			if handled := calls.HistoryThrough(&d.View, e).DiscardedFailure; handled != "" {
				return handled
			}
		case e.Step == 1:
			if later := callAfterFailure(d, e.Run); later != nil {
				return "it has called " + later.Target + " after a failure"
			}
		}
	}
	return ""
}

// callingTasks returns the latest attempts of the unsuccessful tasks between a step and its workflow.
func callingTasks(d *core.Decision, id state.StepID) (tasks []*state.Execution) {
	for id.Number > 1 {
		id = query.ParentOf(&d.View, id).ID().StepID()
		e := d.LatestAttempt(id)
		if id.Number > 1 && e.Result != nil && e.Result.Type != state.ResultValue {
			tasks = append(tasks, e)
		}
	}
	return tasks
}

// callAfterFailure returns a call that a run has made after another had failed, unless it has failed too.
func callAfterFailure(d *core.Decision, run string) *state.Step {
	failedAt := int64(math.MaxInt64)
	for e := range d.RunExecutions(run, 2) {
		if last := query.Last(&d.View, e.ID()); last != nil && last.Result != nil && last.Result.Type.Failed() {
			failedAt = min(failedAt, last.CompletedAt)
		}
	}
	for s := range d.Steps(run) {
		outcome := query.Outcome(&d.View, d.LatestAttempt(s.ID()).ID())
		if s.CreatedAt >= failedAt && (outcome == nil || outcome.Type == state.ResultValue) {
			return s
		}
	}
	return nil
}

// rerunCallers reruns the result of stoppedCallers. The first of them gets result instead, unless it is nil.
// risk is that of compensationRisk.
func (r *ResolveOutcome) rerunCallers(
	d *core.Decision,
	callers []*state.Execution,
	result *state.Value,
	risk string,
) (continued, reason string, err error) {
	step := callers[0].ID().StepID().String()
	repair := RepairStep{Workspace: r.Workspace, Step: step, Result: result, Repeat: r.Repeat, Check: true}
	if result != nil {
		callers = callers[1:]
	}
	_, err = repair.apply(d)
	if err == nil {
		err = r.checkReruns(d, callers, risk)
	}
	if err != nil && result != nil { // nothing else records the answer
		return "", "", err
	}
	if err != nil {
		reason, err = refusalAsReason(err)
		return "", reason, err
	}
	for _, e := range callers {
		if result == nil && e.Step > 1 && d.Spawned(e) != nil { // a new run would repeat the work of that one
			d.Put(d.Execution(e.ID()).WithFacts(func(f *state.Facts) { f.HadEffect = true }))
		}
	}
	repair.Check = false
	repair.Note = r.Note
	resp, err := repair.apply(d)
	return resp.RunID, "", err
}

// checkReruns applies the checks of a bulk retry to each workflow, because the user has looked only at
// one call.
func (r *ResolveOutcome) checkReruns(d *core.Decision, callers []*state.Execution, risk string) error {
	for _, e := range callers {
		if e.Step > 1 || d.Spawned(e) != nil { // the latter only follows the run that continues it
			continue
		}
		if err := (&runs.RerunStep{Workspace: r.Workspace}).Check(d, e.ID().StepID()); err != nil {
			return err
		}
		risk = cmp.Or(risk, repetitionRisk(&d.View, e))
	}
	if risk != "" && !r.Repeat && len(callers) > 0 {
		return core.Refuse(CodeWouldRepeat, "the run may repeat work if it continues: %s", risk)
	}
	return nil
}
