package calls

import (
	"cmp"
	"iter"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Replay is the information that an agent attaches to a call of a durable run, from the caller's
// history.
type Replay struct {
	// Call is the state.Observation.Call of the call.
	Call string `codec:"c,omitempty"`
	// Execution is the execution that the history records for the call, or "" if there is none.
	Execution string `codec:"a,omitempty"`
	// OnlyRecorded refuses the call with CodeNewCall if it would be new.
	OnlyRecorded bool `codec:"o,omitempty"`
	// Reuse is a step from History.Reusable whose result the call gets if it is new, or 0.
	Reuse int `codec:"r,omitempty"`
	// Accepted reports that a user has accepted the call, whatever it may repeat.
	Accepted bool `codec:"y,omitempty"`
	// Map is as in state.Step.
	Map string `codec:"m,omitempty"`
}

// restartOf returns the first of the attempts that e replays, or e itself if it replays none. It has
// the options of the rerun, if any, that started them.
func restartOf(d *core.Decision, e *state.Execution) *state.Execution {
	return d.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: cmp.Or(e.ReplayFrom, e.Attempt)})
}

// keepsFailures reports whether an attempt that follows a failure replays the handled ones.
func keepsFailures(e *state.Execution, strict bool) bool {
	return e.KeepFailures || strict && !e.ForgetFailures
}

// executionsWithMemoKey yields the newest executions with a memo key that are visible to a caller,
// failed ones first.
func executionsWithMemoKey(d *core.Decision, parent *state.Execution, key query.MatchKey) iter.Seq[*state.Execution] {
	return func(yield func(*state.Execution) bool) {
		replaysOther := replaysOtherStep(d, parent, key)
		for w := range d.Lineage(parent.Workspace) {
			for _, newestFirst := range failedThenMemoized(d, parent.Run, w.ID, key) {
				for e := range newestFirst {
					if replaysOther(e) {
						continue
					}
					if !yield(e) {
						return
					}
					break
				}
			}
		}
	}
}

// replaysOtherStep returns a function that reports whether the attempts that parent replays have
// used another step with the memo key, and not e's step. A call that was made again after a failure
// has several steps. A user may rerun any of them, which makes it the newest, but that must not
// change the replay. The function caches what it reads, so applying it to all executions with the
// key takes linear time.
func replaysOtherStep(d *core.Decision, parent *state.Execution, key query.MatchKey) func(e *state.Execution) bool {
	if parent.ReplayFrom == 0 {
		return func(*state.Execution) bool { return false }
	}
	var first *state.Execution
	severalSteps := sync.OnceValue(func() bool {
		return anyWithMemoKey(d, parent, key, func(e *state.Execution) bool {
			first = cmp.Or(first, e)
			return e.Step != first.Step
		})
	})
	usedSteps := map[int]bool{}
	used := func(e *state.Execution) bool {
		if _, cached := usedSteps[e.Step]; !cached {
			usedSteps[e.Step] = stepUsedByReplayedAttempt(d, e, parent)
		}
		return usedSteps[e.Step]
	}
	anyUsed := sync.OnceValue(func() bool { return anyWithMemoKey(d, parent, key, used) })
	return func(e *state.Execution) bool { return severalSteps() && !used(e) && anyUsed() }
}

// anyWithMemoKey reports whether an execution that has the memo key and is visible to a caller
// satisfies match.
func anyWithMemoKey(d *core.Decision, parent *state.Execution, key query.MatchKey, match func(*state.Execution) bool) bool {
	for w := range d.Lineage(parent.Workspace) {
		for _, executions := range failedThenMemoized(d, parent.Run, w.ID, key) {
			for e := range executions {
				if match(e) {
					return true
				}
			}
		}
	}
	return false
}

// stepUsedByReplayedAttempt is like usedByReplayedAttempt, for any attempt of e's step.
func stepUsedByReplayedAttempt(d *core.Decision, e, parent *state.Execution) bool {
	for attempt := range d.Attempts(e.ID().StepID()) {
		if usedByReplayedAttempt(d, attempt, parent) {
			return true
		}
	}
	return false
}

// usedByReplayedAttempt reports whether e was returned for a call made by one of the attempts that
// parent replays.
func usedByReplayedAttempt(d *core.Decision, e, parent *state.Execution) bool {
	replayed := func(execution string) bool {
		id, _ := state.ParseExecutionID(execution)
		if id.StepID() != parent.ID().StepID() || id.Attempt < parent.ReplayFrom {
			return false
		}
		// Attempts in other workspaces share the numbering. The row exists, because a run's rows
		// are only removed together.
		return d.Execution(id).Workspace == parent.Workspace
	}
	if replayed(d.Step(e.ID().StepID()).Parent) {
		return true
	}
	for h := range d.HitsByExecution(e.ID()) {
		if replayed(h.Parent) {
			return true
		}
	}
	return false
}

// replacedStep returns the number of an earlier step for the same call, which is about to be made
// again, or 0 if the call is new.
func replacedStep(d *core.Decision, parent *state.Execution, key query.MatchKey) (step int) {
	if parent.Attempt > 1 && key != "" {
		for e := range executionsWithMemoKey(d, parent, key) {
			step = max(step, e.Step)
		}
	}
	return step
}

// callBatchBase is the base of the batch numbers that recordCall writes. Agents number their
// batches from 1.
const callBatchBase = 1 << 40

// recordCall adds a call with a memo option to the history, in the entry that makes the call. Its
// memo key alone would not lead a replay to the same step.
func recordCall(d *core.Decision, parent *state.Execution, r *SubmitStep, resp StepResponse) {
	if r.Memo != nil && r.Replay.Call != "" && r.Replay.Execution != resp.ExecutionID {
		d.Put(&state.ObservationBatch{Run: parent.Run, Step: parent.Step, Attempt: parent.Attempt, Number: callBatchBase + r.Number,
			List: []state.Observation{{Kind: state.ObservedCall, Key: resp.ExecutionID, Call: r.Replay.Call, Request: r.Number}}})
	}
}

// Observed is a batch of observations, as in state.Observations.
type Observed struct {
	Number int64               `codec:"n"`
	List   []state.Observation `codec:"l,omitempty"`
	More   bool                `codec:"m,omitempty"`
	// Strict is the workflow's option, or nil if it is unchanged. Only the root step sets it.
	Strict *bool `codec:"s,omitempty"`
	// NoExemption is as in state.Run. It accompanies Strict.
	NoExemption bool `codec:"x,omitempty"`
	// Warning is added to the execution's warnings.
	Warning string `codec:"w,omitempty"`
	// KeyRead is as in state.Facts.
	KeyRead bool `codec:"k,omitempty"`
	// TimedOut has calls for which the function, which is about to return, has stopped waiting.
	TimedOut []string `codec:"to,omitempty"`
}

// record adds a batch to the history of a step. A duplicate writes the same row.
func record(d *core.Decision, e *state.Execution, o *Observed) {
	if o == nil {
		return
	}
	if len(o.List) > 0 {
		d.Put(&state.ObservationBatch{Run: e.Run, Step: e.Step, Attempt: e.Attempt, Number: o.Number, List: o.List, More: o.More})
	}
	if run := *d.Run(e.Run); o.Strict != nil && e.Step == 1 {
		run.Strict, run.NoExemption = *o.Strict, o.NoExemption
		d.Put(&run)
	}
	if o.KeyRead {
		d.Put(e.WithFacts(func(f *state.Facts) { f.KeyRead = true }))
	}
	d.Warn(e, o.Warning)
	warnAboutTimedOutWaits(d, e, o.TimedOut)
}

// ReadCalls requests a recorded call that an attempt has not made. It is read-only.
type ReadCalls struct {
	Session, Execution string
	// Step is the number of the recorded call.
	Step int
	// Run is the run of that step, or "" for the execution's own.
	Run string `codec:",omitempty"`
}

// ReadResponse is the response to ReadCalls.
type ReadResponse struct {
	Calls *Calls `codec:"cl,omitempty"`
}

// Calls is the response to ReadCalls.
type Calls struct {
	Recorded Call `codec:"b"`
	// Replacement is the first new call of a later attempt, of the same target if possible, or nil.
	Replacement *Call `codec:"i,omitempty"`
	// FailedItem is the step of a failed item of the same target, if the call is a batch, or "".
	FailedItem string `codec:"f,omitempty"`
}

// Call is a target with its arguments.
type Call struct {
	Module    string        `codec:"m,omitempty"`
	Target    string        `codec:"t"`
	Arguments []state.Value `codec:"a,omitempty"`
}

// failedItem returns the ID of the latest step that a caller has for a failed item of a map, or "".
func failedItem(d *core.Decision, caller state.StepID, target string) (step string) {
	for e := range d.Attempts(caller) {
		for s := range d.Children(e.ID()) {
			if s.Target != target || s.Items > 0 {
				continue
			}
			if r := d.LatestAttempt(s.ID()).Result; r != nil && r.Type.Failed() {
				step = s.ID().String()
			}
		}
	}
	return step
}

func (r *ReadCalls) SessionField() *string { return &r.Session }

func (r *ReadCalls) Decide(d *core.Decision) (ReadResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return ReadResponse{}, err
	}
	id := state.StepID{Run: cmp.Or(r.Run, e.Run), Number: r.Step}
	old := d.Step(id)
	if old == nil {
		return ReadResponse{}, core.Refuse(core.CodeNotFound, "run %s has no step %d", id.Run, r.Step)
	}
	calls := &Calls{Recorded: Call{Module: old.Module, Target: old.Target, Arguments: old.Arguments}}
	caller, _ := state.ParseExecutionID(old.Parent)
	if old.Items > 0 {
		calls.FailedItem = failedItem(d, caller.StepID(), old.Target)
	}
	for attempt := caller.Attempt + 1; attempt <= e.Attempt; attempt++ {
		for s := range d.Children(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: attempt}) {
			if calls.Replacement == nil || s.Target == old.Target {
				calls.Replacement = &Call{Module: s.Module, Target: s.Target, Arguments: s.Arguments}
			}
			if s.Target == old.Target {
				return ReadResponse{Calls: calls}, nil
			}
		}
	}
	return ReadResponse{Calls: calls}, nil
}
