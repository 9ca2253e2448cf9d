package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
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

func (r *RepairStep) manual() bool { return len(r.Arguments) > 0 || r.Result != nil }

// decide returns the new attempt and the outermost run that continues. The run is "" if no workflow
// was rerun.
func (r *RepairStep) decide(d *decision) (Response, error) {
	if recorded, err := d.recordedResponse(r.RequestID); recorded != "" || err != nil {
		execution, run, _ := strings.Cut(recorded, " ")
		return Response{ExecutionID: execution, RunID: run}, err
	}
	chain, err := r.chain(d)
	if err != nil {
		return Response{}, err
	}
	if err := cmp.Or(r.checkNotReplaced(d, chain), r.check(d, chain)); err != nil || r.Check {
		return Response{}, err
	}
	var resp Response
	var callee *state.Execution
	for i, old := range chain {
		step := *d.Step(old.ID().StepID())
		if step.MemoKey == "" && step.Parent != "" && (r.manual() || i < len(chain)-1) {
			step.MemoKey = repairedKey(step.Module, step.Target, step.Arguments).String()
		}
		var repair *state.Repair
		if i == 0 {
			r.dropAddedArguments(d, &step, old)
			repair = r.applyTo(&step)
			d.excludeFromBatches(&step)
		}
		d.Put(&step)
		e := d.newManualAttempt(&step, old)
		e.Repair = repair
		e.Warnings = append(e.Warnings, sharingWarnings(&step, repair)...)
		switch {
		case i == 0 && r.Result != nil:
			e.CacheKey, e.DeferKey, e.Wait = "", "", state.WaitNone // not computed by the code, so other runs must not reuse it
			d.end(e, &state.Result{Type: state.ResultValue, Value: r.Result}, nil, 0)
		case callee != nil && callee.Run != e.Run:
			e.Wait = state.WaitNone
			d.end(e, &state.Result{Type: state.ResultSpawned, Link: callee.ID().String()}, nil, 0)
		default:
			d.queue(e, 0)
		}
		d.supersede(old, e)
		if callee = e; i == 0 {
			resp.ExecutionID = e.ID().String()
		}
		if e.Step == 1 {
			resp.RunID = e.Run
		}
	}
	d.recordResponse(r.RequestID, resp.ExecutionID+" "+resp.RunID)
	return resp, nil
}

// chain returns the latest attempts of the steps that get a new attempt, innermost first.
func (r *RepairStep) chain(d *decision) ([]*state.Execution, error) {
	id, ok := state.ParseStepID(r.Step)
	if !ok {
		return nil, &Error{Code: CodeBadRequest, Message: strconv.Quote(r.Step) + " is not a valid step ID", Details: map[string]string{"stepId": "invalid"}}
	}
	if err := d.requireUnpacked(r.Workspace, id.Run); err != nil {
		return nil, err
	}
	if _, err := d.workspace(r.Workspace); err != nil {
		return nil, err
	}
	e := d.LatestAttempt(id)
	if run := d.Run(id.Run); run == nil || e == nil || run.Workspace != r.Workspace {
		return nil, refuse(CodeNotFound, "step %s does not exist in this workspace", r.Step)
	}
	var chain []*state.Execution
	for {
		if e.Workspace != r.Workspace {
			return nil, refuse(CodeBadRequest, "step %s was last run in another workspace: rerun it in this one first", e.ID().StepID())
		}
		if err := d.checkRepeatable(e.ID().StepID()); err != nil {
			return nil, err
		}
		if fromLaterRun := len(chain) > 0 && chain[len(chain)-1].Run != e.Run; !fromLaterRun {
			if err := d.checkNotContinued(e.ID().StepID()); err != nil {
				return nil, err
			}
		}
		chain = append(chain, e)
		if e.Step == 1 {
			if err := d.requireUnpacked(r.Workspace, state.ExtractRunID(d.Run(e.Run).Parent)); err != nil {
				return nil, err
			}
		}
		caller := parentOf(&d.View, e.ID().StepID())
		continues := e.Step == 1 && firstRunID(d.Run(e.Run)) != "" // the first run always follows the latest
		if caller == nil || caller.Session == state.ClientSession || r.Alone && !continues && (caller.Step == 1 || e.Step == 1) {
			break
		}
		e = d.LatestAttempt(caller.ID().StepID())
		if outcome := Outcome(&d.View, e.ID()); outcome == nil || outcome.Type == state.ResultValue {
			break
		}
		if len(chain) > maxCallers {
			return nil, refuse(CodeTooLarge, "step %s has more than %d callers above it: repair a step further up", r.Step, maxCallers)
		}
	}
	if !r.manual() && len(chain) > 1 && chain[0].Step != 1 && chain[0].Result != nil {
		chain = chain[1:] // the mistake may have been in its arguments
	}
	return chain, nil
}

// checkNotReplaced checks the innermost step that the repair runs.
func (r *RepairStep) checkNotReplaced(d *decision, chain []*state.Execution) error {
	if r.Result != nil {
		chain = chain[1:]
	}
	if len(chain) == 0 {
		return nil
	}
	return d.checkNotReplaced(r.Workspace, chain[0].ID().StepID())
}

func (r *RepairStep) check(d *decision, chain []*state.Execution) error {
	first := chain[0]
	step := d.Step(first.ID().StepID())
	switch spawned := d.spawned(first); {
	case len(r.Arguments) > 0 && r.Result != nil:
		return refuse(CodeBadRequest, "specify either new arguments or a result, not both")
	case utf8.RuneCountInString(r.Note) > maxNoteLength:
		return refuse(CodeBadRequest, "a note must be at most %d characters", maxNoteLength)
	case r.manual() && step.Items > 0:
		return &Error{Code: CodeBadRequest, Message: fmt.Sprintf("step %s is a batch of %d calls, whose arguments or result cannot be set manually", r.Step, step.Items),
			Hint: "each failed item in the batch has its own step: repair that step instead"}
	case r.Result != nil && celeryID(&d.View, first) != "":
		return &Error{Code: CodeBadRequest, Message: "step " + r.Step + " is a Celery task, and Celery would not learn of a result that is set manually",
			Hint: "rerun it, repair its arguments, or cancel it"}
	case spawned != nil && Outcome(&d.View, first.ID()) == nil:
		return refuse(CodeBadRequest, "step %s continues as run %s: repair %[2]s:1 instead", r.Step, spawned.Run)
	}
	count := len(step.Arguments)
	for _, a := range r.Arguments {
		if a.Index < 0 || a.Index > count {
			return refuse(CodeBadRequest, "step %s has %d arguments, so argument %d is out of range", r.Step, len(step.Arguments), a.Index+1)
		}
		count = max(count, a.Index+1)
	}
	for i, e := range chain {
		if err := d.checkCleanup(e, i == 0 && r.Result != nil); err != nil {
			return err
		}
		if state.IsSent(e.Code) && (i > 0 || r.Result == nil) {
			if err := d.checkSentPackages(e.Workspace, currentCode(&d.View, e)); err != nil {
				return err
			}
		}
		if caller := parentOf(&d.View, e.ID().StepID()); caller != nil && d.isBeingCancelled(caller) {
			return refuse(CodeCancelled, "step %s is being cancelled through an ancestor: repair it once the cancellation has finished", r.Step)
		}
		if s := d.Step(e.ID().StepID()); r.manual() && (i < len(chain)-1 || r.Alone) && s.Parent != "" && (s.MemoKey == "" || wasRepaired(s)) && refersToCalls(s) {
			return &Error{Code: CodeBadRequest, Message: "the workflow is not durable, and has passed handles to step " + s.ID().String() + ", so it would not reuse the repaired step",
				Hint: "repair a step above it, such as the workflow itself, " + s.Run + ":1"}
		}
	}
	if repeats := r.countRepeatedCalls(d, chain); len(repeats) > 0 && !r.Repeat {
		return &Error{Code: CodeWouldRepeat, Message: "these steps have succeeded and would run again, because they were neither durable nor memoized when they ran, which no code change can fix: " + formatCounts(repeats)}
	}
	return nil
}

// countRepeatedCalls counts, by target, the calls made by the chain that have succeeded or may
// still succeed, and that its next attempts would not reuse.
func (r *RepairStep) countRepeatedCalls(d *decision, chain []*state.Execution) map[string]int {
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
		if spawned := d.spawned(e); i == 0 && spawned != nil { // it becomes a new run, which reuses nothing
			for s := range d.Steps(spawned.Run) {
				if last := d.LatestAttempt(s.ID()); last != nil && last.Result != nil && last.Result.Type == state.ResultValue {
					counts[s.Target] += max(s.Items, 1)
				}
			}
		}
		if e.Result == nil && e.Session == "" { // waiting for a retry; it has made no calls itself
			if prev := predecessorOf(&d.View, e); prev != nil {
				e = prev
			}
		}
		for s := range d.Children(e.ID()) {
			outcome := Outcome(&d.View, d.LatestAttempt(s.ID()).ID())
			if !inChain[s.ID()] && s.MemoKey == "" && (outcome == nil || outcome.Type == state.ResultValue || outcome.ReasonCode() == state.ReasonOutcomeDeleted) {
				counts[s.Target] += max(s.Items, 1)
			}
		}
	}
	return counts
}

// formatCounts formats names with their counts, as in "fetch (3 times), mail".
func formatCounts(counts map[string]int) string {
	const maxListed = 20
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if len(parts) == maxListed {
			return strings.Join(parts, ", ") + " and " + strconv.Itoa(len(counts)-maxListed) + " more"
		}
		if counts[name] > 1 {
			name += " (" + strconv.Itoa(counts[name]) + " times)"
		}
		parts = append(parts, name)
	}
	return strings.Join(parts, ", ")
}

// dropAddedArguments removes the arguments that earlier repairs added to a failed step, unless they
// are passed again. Otherwise a surplus argument could never be removed.
func (r *RepairStep) dropAddedArguments(d *decision, s *state.Step, latest *state.Execution) {
	if outcome := Outcome(&d.View, latest.ID()); len(r.Arguments) == 0 || outcome == nil || outcome.Type == state.ResultValue {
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
func (r *RepairStep) applyTo(s *state.Step) *state.Repair {
	repair := &state.Repair{Note: r.Note, ResultProvided: r.Result != nil}
	s.Arguments = slices.Clone(s.Arguments)
	for _, a := range r.Arguments {
		oldArgument := state.Argument{Index: a.Index}
		if a.Index < len(s.Arguments) {
			oldArgument.Value, s.Arguments[a.Index] = s.Arguments[a.Index], a.Value
		} else {
			s.Arguments = append(s.Arguments, a.Value)
		}
		repair.OldArguments = append(repair.OldArguments, oldArgument)
		s.Edited, s.Cache, s.CacheKey, s.DeferKey = true, nil, "", "" // the keys were derived from the old arguments
	}
	return repair
}

// newManualAttempt creates an attempt that a user has requested, with the current code.
func (d *decision) newManualAttempt(s *state.Step, latest *state.Execution) *state.Execution {
	e := d.newAttempt(s, latest.Workspace, latest.Attempt+1, latest.Tier)
	e.RecurrenceStart, e.CreatedBy, e.ExpectedMemory = latest.RecurrenceStart, d.creator(), d.expectedMemoryAfter(latest)
	d.useCurrentCode(e)
	if latest.Result == nil {
		e.Failures = latest.Failures
		inheritCleanup(latest, e)
	} else {
		e.Failures = failuresAfter(latest)
	}
	return e
}

// supersede ends an unfinished attempt. Unlike with a cancellation, its callers keep waiting and
// receive the outcome of the next attempt.
func (d *decision) supersede(old, next *state.Execution) {
	if old = d.Execution(old.ID()); old.Result != nil {
		d.cancelStreams(old, state.ReasonRepaired.Text())
		return
	}
	d.closeEventWaits(old, nil)
	d.end(old, &state.Result{Type: state.ResultAbandoned, Reason: state.ReasonRepaired.Text(), Retry: next.Attempt}, nil, 0)
	d.passLimits(old, next, true)
	if next.Repair != nil && next.Repair.ResultProvided {
		d.cancelDescendants(d.resumedFrom(old).ID(), old.Attempt, false)
	}
}

func wasRepaired(s *state.Step) bool { return matchKey(s.MemoKey).isRepaired() }

// refersToCalls reports whether the arguments of a step change each time its caller repeats its
// calls.
func refersToCalls(s *state.Step) bool {
	return len(streamsIn(s.Arguments)) > 0 || slices.ContainsFunc(s.Arguments, func(a state.Value) bool {
		return slices.ContainsFunc(a.References, func(r state.Reference) bool { return r.Kind != "fragment" && r.Kind != state.KindAsset })
	})
}

// failedRepair returns an execution with the memo key that was repaired for this attempt of its
// caller and failed before the caller requested it. The caller gets that failure, just as if it had
// made the request earlier. A new call would run the task a second time, with the old arguments.
// ownCall is as in stepCall.
func (d *decision) failedRepair(parent *state.Execution, key matchKey, ownCall bool) *state.Execution {
	if parent.Attempt == 1 {
		return nil
	}
	since, replaysOther := d.resumedFrom(parent).CreatedAt, d.replaysOtherStep(parent, key)
	for _, newestFirst := range d.failedThenMemoized(parent.Run, parent.Workspace, key) {
		for e := range newestFirst {
			if e.CreatedAt < since {
				break
			}
			if ownCall && replaysOther(e) {
				continue
			}
			if outcome := Outcome(&d.View, e.ID()); outcome != nil && outcome.Type != state.ResultValue && d.repairedSince(e, since) && d.substitutes(e, parent) {
				return e
			}
		}
	}
	return nil
}

// repairedSince reports whether a user requested the attempt, or one of its predecessors, at or
// after since.
func (d *decision) repairedSince(e *state.Execution, since int64) bool {
	for e != nil && e.Attempt > 1 && e.CreatedAt >= since {
		prev := predecessorOf(&d.View, e)
		if prev == nil || e.Repair != nil {
			return true
		}
		e = prev
	}
	return false
}

// substitutes reports whether e is the current outcome of a call made by an earlier attempt of
// parent. It substitutes for only one call per attempt, so equal calls remain distinct.
func (d *decision) substitutes(e, parent *state.Execution) bool {
	step := e.ID().StepID()
	caller := parentOf(&d.View, step)
	if caller == nil || caller.Step != parent.Step || caller.RecurrenceStart != parent.RecurrenceStart || caller.Attempt == parent.Attempt || d.LatestAttempt(step).Attempt != lastAttempt(&d.View, e).Attempt {
		return false
	}
	for h := range d.Hits(parent.ID()) {
		if id, _ := state.ParseExecutionID(h.Execution); id.StepID() == step {
			return false
		}
	}
	return true
}

// maxCallers is the maximum number of callers above a step that a repair reruns.
const maxCallers = 100
