package repair

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

const (
	// CodeWouldRepeat means that a repair would rerun steps that have succeeded, and the request
	// does not allow that.
	CodeWouldRepeat = "would_repeat"
	// maxNoteLength is the maximum length of a repair note, in characters.
	maxNoteLength = 500
)

// RepairStep repairs a step and reruns its failed callers, up to the outermost workflow. Their
// calls resolve to the repaired step.
//
// If neither Arguments nor Result is set, the fix is in the code: the caller of the failed step is
// rerun with the current version and makes the call again.
type RepairStep struct {
	// RequestID is a ULID. A duplicate request with the same ID gets the same response.
	RequestID       string
	Workspace, Step string
	// Arguments replace some of the step's arguments, for this attempt and all later ones.
	Arguments []state.Argument
	// Result, if set, is used as the step's value instead of running it.
	Result *state.Value
	Note   string
	// Alone repairs the step without rerunning the workflow. Tasks between the workflow and the
	// step are still rerun.
	Alone bool
	// Repeat allows steps that have succeeded to run again.
	Repeat bool
	// Check makes the request a dry run that only reports whether it would be refused.
	Check bool
}

// StepResponse identifies the attempt that RepairStep has created.
type StepResponse struct {
	RunID       string `codec:"r,omitempty"`
	ExecutionID string `codec:"e,omitempty"`
}

func (r *RepairStep) Manual() bool { return len(r.Arguments) > 0 || r.Result != nil }

// Decide returns the new attempt and the outermost run that continues. The run is "" if no workflow
// was rerun.
func (r *RepairStep) Decide(d *core.Decision) (StepResponse, error) {
	if recorded, err := d.RecordedResponse(r.RequestID); recorded != "" || err != nil {
		execution, run, _ := strings.Cut(recorded, " ")
		return StepResponse{ExecutionID: execution, RunID: run}, err
	}
	resp, err := r.apply(d)
	if err == nil && !r.Check {
		d.RecordResponse(r.RequestID, resp.ExecutionID+" "+resp.RunID)
	}
	return resp, err
}

// apply is Decide without the deduplication.
func (r *RepairStep) apply(d *core.Decision) (StepResponse, error) {
	chain, err := r.chain(d)
	if err != nil {
		return StepResponse{}, err
	}
	chain, cleanups := r.splitAtCleanup(d, chain)
	r, signature, err := r.resolveArguments(d, chain[0])
	if err != nil {
		return StepResponse{}, err
	}
	if len(chain) == 1 && r.Result == nil { // otherwise its caller is replaced too, or it does not run
		if err := d.CheckNotRunningInline(r.Workspace, chain[0].ID().StepID()); err != nil {
			return StepResponse{}, err
		}
	}
	if err := cmp.Or(r.checkNotReplaced(d, chain), r.check(d, chain, signature)); err != nil || r.Check {
		return StepResponse{}, err
	}
	resp := r.addAttempts(d, chain, signature)
	for _, root := range cleanups {
		if _, err := (&runs.RerunStep{Workspace: r.Workspace}).Start(d, root.ID().StepID()); err != nil {
			return StepResponse{}, err
		}
		resp.RunID = root.Run
	}
	return resp, nil
}

// addAttempts gives each step of a chain a new attempt.
func (r *RepairStep) addAttempts(
	d *core.Decision,
	chain []*state.Execution,
	signature state.Signature,
) (resp StepResponse) {
	if r.Result != nil {
		recordEffect(d, chain[0].ID().StepID(), r.Workspace)
	}
	var callee *state.Execution
	for i, old := range chain {
		step := *d.Step(old.ID().StepID())
		if step.MemoKey == "" && step.Parent != "" && (r.Manual() || i < len(chain)-1) {
			step.MemoKey = query.RepairedKey(step.Module, step.Target, step.Arguments).String()
		}
		var repair *state.Repair
		if i == 0 {
			r.dropAddedArguments(d, &step, old)
			repair = r.applyTo(&step, signature)
			d.MaskArguments(r.Workspace, &step)
			calls.ExcludeFromBatches(d, &step)
		}
		d.Put(&step)
		e := newManualAttempt(d, &step, old)
		e.Repair = repair
		e.Warnings = append(e.Warnings, query.SharingWarnings(&step, repair)...)
		switch {
		case i == 0 && r.Result != nil:
			e.CacheKey, e.DeferKey, e.Wait = "", "", state.WaitNone // not computed by the code, so other runs must not reuse it
			d.End(e, &state.Result{Type: state.ResultValue, Value: r.Result}, nil, 0)
		case callee != nil && callee.Run != e.Run:
			if hasReportedOutcome(&d.View, callee) { // it continues, so a new run of its workflow would pay too
				d.Put(d.Execution(old.ID()).WithFacts(func(f *state.Facts) { f.HadEffect = true }))
			}
			e.Wait = state.WaitNone
			d.End(e, &state.Result{Type: state.ResultSpawned, Link: callee.ID().String()}, nil, 0)
		default:
			d.Enqueue(e, 0)
		}
		supersede(d, old, e)
		if callee = e; i == 0 {
			resp.ExecutionID = e.ID().String()
		}
		if e.Step == 1 {
			resp.RunID = e.Run
		}
	}
	return resp
}

// chain returns the latest attempts of the steps that get a new attempt, innermost first.
func (r *RepairStep) chain(d *core.Decision) ([]*state.Execution, error) {
	id, ok := state.ParseStepID(r.Step)
	if !ok {
		return nil, &core.Error{Code: core.CodeBadRequest, Message: strconv.Quote(r.Step) + " is not a valid step ID", Details: map[string]string{"stepId": "invalid"}}
	}
	if err := d.RequireUnpacked(r.Workspace, id.Run); err != nil {
		return nil, err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return nil, err
	}
	e := d.LatestAttempt(id)
	if run := d.Run(id.Run); run == nil || e == nil || run.Workspace != r.Workspace {
		return nil, core.Refuse(core.CodeNotFound, "step %s does not exist in this workspace", r.Step)
	}
	var chain []*state.Execution
	for {
		if e.Workspace != r.Workspace {
			return nil, errOtherWorkspace(e.ID().StepID())
		}
		if err := d.CheckRepeatable(e.ID().StepID()); err != nil {
			return nil, err
		}
		if fromLaterRun := len(chain) > 0 && chain[len(chain)-1].Run != e.Run; !fromLaterRun {
			if err := d.CheckNotContinued(e.ID().StepID()); err != nil {
				return nil, err
			}
		}
		chain = append(chain, e)
		if e.Step == 1 {
			if err := d.RequireUnpacked(r.Workspace, state.ExtractRunID(d.Run(e.Run).Parent)); err != nil {
				return nil, err
			}
		}
		caller := query.ParentOf(&d.View, e.ID().StepID())
		continues := e.Step == 1 && query.FirstRunID(d.Run(e.Run)) != "" // the first run always follows the latest
		if caller == nil || caller.Session == state.ClientSession || r.Alone && !continues && (caller.Step == 1 || e.Step == 1) {
			break
		}
		e = d.LatestAttempt(caller.ID().StepID())
		if outcome := query.Outcome(&d.View, e.ID()); outcome == nil || outcome.Type == state.ResultValue {
			break
		}
		if len(chain) > query.MaxCallers {
			return nil, core.Refuse(core.CodeTooLarge, "step %s has more than %d callers above it: repair a step further up", r.Step, query.MaxCallers)
		}
	}
	if !r.Manual() && len(chain) > 1 && chain[0].Step != 1 && chain[0].Result != nil {
		chain = chain[1:] // the mistake may have been in its arguments
	}
	return chain, nil
}

func errOtherWorkspace(id state.StepID) error {
	return core.Refuse(core.CodeBadRequest, "step %s was last run in another workspace: rerun it in this one first", id)
}

// splitAtCleanup keeps a provided result from continuing the work of a workflow whose clean-up has yet to
// finish. It returns the steps that get a new attempt, and the workflows that resume their clean-up instead.
func (r *RepairStep) splitAtCleanup(d *core.Decision, chain []*state.Execution) (steps, cleanups []*state.Execution) {
	cleanups = failedCleanups(d, chain[1:])
	if r.Result == nil || len(cleanups) == 0 {
		return chain, nil
	}
	end := 1 + slices.IndexFunc(chain[1:], func(e *state.Execution) bool {
		return e == cleanups[0] || query.Outcome(&d.View, e.ID()).Type == state.ResultCancelled
	})
	return chain[:end], cleanups
}

// checkNotReplaced checks the innermost step that the repair runs.
func (r *RepairStep) checkNotReplaced(d *core.Decision, chain []*state.Execution) error {
	if r.Result != nil {
		chain = chain[1:]
	}
	if len(chain) == 0 {
		return nil
	}
	return d.CheckNotReplaced(r.Workspace, chain[0].ID().StepID())
}

func (r *RepairStep) check(d *core.Decision, chain []*state.Execution, signature state.Signature) error {
	first := chain[0]
	step := d.Step(first.ID().StepID())
	switch spawned := d.Spawned(first); {
	case len(r.Arguments) > 0 && r.Result != nil:
		return core.Refuse(core.CodeBadRequest, "specify either new arguments or a result, not both")
	case utf8.RuneCountInString(r.Note) > maxNoteLength:
		return core.Refuse(core.CodeBadRequest, "a note must be at most %d characters", maxNoteLength)
	case r.Manual() && step.Items > 0:
		return &core.Error{Code: core.CodeBadRequest, Message: fmt.Sprintf("step %s is a batch of %d calls, whose arguments or result cannot be set manually", r.Step, step.Items),
			Hint: batchAdvice(d, step, r.Workspace)}
	case r.Result != nil && query.CeleryID(&d.View, first) != "":
		return &core.Error{Code: core.CodeBadRequest, Message: "step " + r.Step + " is a Celery task, and Celery would not learn of a result that is set manually",
			Hint: "rerun it, repair its arguments, or cancel it"}
	case spawned != nil && query.Outcome(&d.View, first.ID()) == nil:
		return core.Refuse(core.CodeBadRequest, "step %s continues as run %s: repair %[2]s:1 instead", r.Step, spawned.Run)
	}
	count := len(step.Arguments)
	for _, a := range r.Arguments {
		if skipsPosition := a.Index > count && a.Name == ""; a.Index < 0 || skipsPosition {
			return core.Refuse(core.CodeBadRequest, "step %s has %d arguments, so argument %d is out of range", r.Step, len(step.Arguments), a.Index+1)
		}
		count = max(count, a.Index+1)
	}
	if err := r.checkArguments(d, chain, signature); err != nil {
		return err
	}
	for i, e := range chain {
		if err := d.CheckCleanup(e, i == 0 && r.Result != nil); err != nil {
			return err
		}
		if state.IsSent(e.Code) && (i > 0 || r.Result == nil) {
			if err := d.CheckSentPackages(e.Workspace, query.CurrentCode(&d.View, e)); err != nil {
				return err
			}
		}
		if caller := query.ParentOf(&d.View, e.ID().StepID()); caller != nil && d.IsBeingCancelled(caller) {
			return core.Refuse(core.CodeCancelled, "step %s is being cancelled through an ancestor: repair it once the cancellation has finished", r.Step)
		}
		if r.Manual() && (i < len(chain)-1 || r.Alone) {
			if err := checkReusable(d.Step(e.ID().StepID())); err != nil {
				return err
			}
		}
	}
	if repeats := r.countRepeatedCalls(d, chain); len(repeats) > 0 && !r.Repeat {
		return &core.Error{Code: CodeWouldRepeat, Message: "these steps have succeeded and would run again, because they were neither durable nor memoized when they ran, which no code change can fix: " + query.FormatCounts(repeats)}
	}
	return nil
}

// batchAdvice says what to do instead of setting the arguments or the result of a batch.
func batchAdvice(d *core.Decision, batch *state.Step, workspace string) string {
	isUnknown := batch.Once && unknownAttempt(&d.View, batch, workspace) != nil
	if isUnknown && countItemSteps(&d.View, batch.Run)[batch.Number] < batch.Items {
		return "if some of its calls have had their effect, do the remaining work in a new run, and dismiss this step. " +
			"Without chunksize, each call has its own outcome"
	}
	return "each failed item in the batch has its own step: repair that step instead"
}

// checkReusable refuses a step that a rerun of its caller would not recognize.
func checkReusable(s *state.Step) error {
	if s.Parent == "" || (s.MemoKey != "" && !query.WasRepaired(s)) || !calls.RefersToCalls(s) {
		return nil
	}
	return &core.Error{Code: core.CodeBadRequest, Message: "the workflow is not durable, and has passed handles to step " + s.ID().String() + ", so it would not reuse the repaired step",
		Hint: "repair a step above it, such as the workflow itself, " + s.Run + ":1"}
}

// countRepeatedCalls counts, by target, the calls made by the chain that have succeeded or may
// still succeed, and that its next attempts would not reuse.
func (r *RepairStep) countRepeatedCalls(d *core.Decision, chain []*state.Execution) map[string]int {
	counts, inChain := map[string]int{}, map[state.StepID]bool{}
	for _, e := range chain {
		inChain[e.ID().StepID()] = true
	}
	for i, e := range chain {
		if i == 0 && r.Result != nil {
			continue
		}
		if i == 0 && outcomeWasDeleted(&d.View, e) {
			counts[e.Target]++
		}
		if spawned := d.Spawned(e); i == 0 && spawned != nil { // it becomes a new run, which reuses nothing
			for s := range d.Steps(spawned.Run) {
				if last := d.LatestAttempt(s.ID()); last != nil && last.Result != nil && last.Result.Type == state.ResultValue {
					counts[s.Target] += max(s.Items, 1)
				}
			}
		}
		if e.Result == nil && e.Session == "" { // waiting for a retry; it has made no calls itself
			if prev := query.PredecessorOf(&d.View, e); prev != nil {
				e = prev
			}
		}
		for s := range d.Children(e.ID()) {
			outcome := query.Outcome(&d.View, d.LatestAttempt(s.ID()).ID())
			if !inChain[s.ID()] && s.MemoKey == "" && (outcome == nil || outcome.Type == state.ResultValue || outcome.ReasonCode() == state.ReasonOutcomeDeleted) {
				counts[s.Target] += max(s.Items, 1)
			}
		}
	}
	return counts
}

// dropAddedArguments removes the arguments that earlier repairs added to a failed step, unless they
// are passed again. Otherwise a surplus argument could never be removed.
func (r *RepairStep) dropAddedArguments(d *core.Decision, s *state.Step, latest *state.Execution) {
	if outcome := query.Outcome(&d.View, latest.ID()); len(r.Arguments) == 0 || outcome == nil || outcome.Type == state.ResultValue {
		return
	}
	keep := len(s.Arguments)
	for e := range d.Attempts(s.ID()) {
		if e.Repair == nil {
			continue
		}
		for _, a := range e.Repair.OldArguments {
			if a.Added() {
				keep = min(keep, a.Index)
			}
		}
	}
	for _, a := range r.Arguments {
		keep = max(keep, a.Index+1)
	}
	s.Arguments = s.Arguments[:min(keep, len(s.Arguments))]
}

// applyTo sets the new arguments of a step and returns a record of the repair.
func (r *RepairStep) applyTo(s *state.Step, signature state.Signature) *state.Repair {
	repair := &state.Repair{Note: r.Note, ResultProvided: r.Result != nil}
	s.Arguments, s.Signature = slices.Clone(s.Arguments), signature
	for _, a := range r.Arguments {
		for len(s.Arguments) < a.Index {
			s.Arguments = append(s.Arguments, query.DefaultArgument)
		}
		oldArgument := state.Argument{Index: a.Index}
		if a.Index < len(s.Arguments) {
			oldArgument.Value = s.Arguments[a.Index]
			s.Arguments[a.Index] = a.Value.MaskLike(oldArgument.Value)
		} else {
			s.Arguments = append(s.Arguments, a.Value)
		}
		repair.OldArguments = append(repair.OldArguments, oldArgument)
		s.Edited, s.Cache, s.CacheKey, s.DeferKey = true, nil, "", "" // the keys were derived from the old arguments
	}
	return repair
}

// newManualAttempt creates an attempt that a user has requested, with the current code.
func newManualAttempt(d *core.Decision, s *state.Step, latest *state.Execution) *state.Execution {
	e := d.NewAttempt(s, latest.Workspace, latest.Attempt+1, latest.Tier)
	e.RecurrenceStart, e.CreatedBy, e.ExpectedMemory = latest.RecurrenceStart, d.Creator(), d.ExpectedMemoryAfter(latest)
	d.UseCurrentCode(e)
	if latest.Result == nil {
		e.Failures = latest.Failures
		query.InheritCleanup(latest, e)
	} else {
		e.Failures = query.FailuresAfter(latest)
	}
	return e
}

// supersede ends an unfinished attempt. Unlike with a cancellation, its callers keep waiting and
// receive the outcome of the next attempt.
func supersede(d *core.Decision, old, next *state.Execution) {
	if old = d.Execution(old.ID()); old.Result != nil {
		d.CancelStreams(old, state.ReasonRepaired.Text())
		return
	}
	d.CloseEventWaits(old, nil)
	d.End(old, &state.Result{Type: state.ResultAbandoned, Reason: state.ReasonRepaired.Text(), Retry: next.Attempt}, nil, 0)
	d.PassLimits(old, next, true)
	if next.Repair != nil && next.Repair.ResultProvided {
		d.CancelDescendants(d.ResumedFrom(old).ID(), old.Attempt, false)
	}
}

// outcomeWasDeleted reports whether e has the outcome of a deleted run, which may have succeeded.
func outcomeWasDeleted(v *state.View, e *state.Execution) bool {
	return query.Outcome(v, e.ID()).ReasonCode() == state.ReasonOutcomeDeleted
}
