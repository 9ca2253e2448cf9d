package calls

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// History is what an attempt of a step in a durable run replays. See scheduler/replay/DESIGN.md for the rules.
type History struct {
	// Observations are in the order in which they were made.
	Observations []state.Observation `codec:"o,omitempty"`
	// NextID is higher than the ID of any observation of the step.
	NextID int64 `codec:"n,omitempty"`
	// Calls are the earlier calls that the attempt makes again if it is deterministic.
	Calls []RecordedCall `codec:"c,omitempty"`
	// ChangedCalls are the other earlier calls that may have had an effect. A strict attempt owes
	// them too. Any other may omit those that it has not made since a change.
	ChangedCalls []ChangedCall `codec:"d,omitempty"`
	// Recomputed has the targets of the earlier calls that a user has allowed to repeat, because their results
	// are bad. They are not among ChangedCalls.
	Recomputed []string `codec:"b,omitempty"`
	// RenewedCalls take a stream or a handle that a replay gets anew, so they match no later call.
	RenewedCalls []RecordedCall `codec:"e,omitempty"`
	// Change is what has changed since the earlier calls, such as ChangeOfCode.
	Change string `codec:"h,omitempty"`
	// LastCall is the last call before that change, whatever its outcome, or nil.
	LastCall *RecordedCall `codec:"l,omitempty"`
	// WaitingCalls were made just before a suspend() that preceded the change. They may be part of the
	// wait, so they are not owed, and only a new call of their targets may repeat them.
	WaitingCalls []RecordedCall `codec:"w,omitempty"`
	// ReturnedEarly reports that an attempt was stopped at an early return before the change. Only
	// migrate.History reads it.
	ReturnedEarly bool `codec:"y,omitempty"`
	// Accepted holds the IDs of the differences that users have accepted.
	Accepted []string `codec:"a,omitempty"`
	// Reusable are the earlier calls whose results a user has chosen for new calls, in order.
	Reusable []ChangedCall `codec:"r,omitempty"`
	// Moved is as in state.Run.
	Moved []state.MovedTask `codec:"m,omitempty"`
	// Workflow is the module and name of the run's workflow.
	Workflow string `codec:"k,omitempty"`
	// Strict reports that the run fails instead of diverging.
	Strict bool `codec:"s,omitempty"`
	// NoExemption is as in state.Run.
	NoExemption bool `codec:"z,omitempty"`
	// DiscardedFailure describes a discarded failure: one that an earlier attempt handled and this
	// attempt does not replay.
	DiscardedFailure string `codec:"f,omitempty"`
	// Suspensions is the number of consecutive attempts that called suspend() without making a new
	// call.
	Suspensions int `codec:"u,omitempty"`
	// Journal has the operations other than calls. It is nil in a first attempt, and usually in a task.
	Journal *Journal `codec:"j,omitempty"`
	// Now is the log time of the assignment, or 0 if the attempt must not use recorded deadlines.
	Now int64 `codec:"t,omitempty"`
}

// OwesAll records that a step of a strict run without state.Run.NoExemption has no calls that
// migrate.History would mark as passed. It has the form of a completed call, which every history
// keeps, and which is hidden from Python.
var OwesAll = state.Observation{Kind: state.ObservedDone, Call: "#owes all"}

// ObservedImport records that the call Key, in the top-level code of a module, has returned the value whose
// pickle is Call. It applies to all later attempts of the step.
const ObservedImport state.ObservationKind = "import"

// FollowsChange reports whether the attempt is compared with calls or decisions from before a change.
func (h *History) FollowsChange() bool {
	return h != nil && h.Change != NoChange && (len(h.ChangedCalls) > 0 || h.Journal != nil && len(h.Journal.Decided) > 0)
}

// RecordedCall is a step that an earlier attempt has called.
type RecordedCall struct {
	Step   int    `codec:"s"`
	Target string `codec:"t"`
	// Cleanup is as in state.Step.
	Cleanup bool `codec:"c,omitempty"`
	// Map is as in state.Step.
	Map string `codec:"m,omitempty"`
	// Original is the first step that the same call has had, if a user has reused it since. Otherwise it is 0.
	Original int `codec:"a,omitempty"`
	// OriginalItems is the Items of that step.
	OriginalItems int `codec:"b,omitempty"`
}

// Place orders the calls of a function.
func (c RecordedCall) Place() int { return cmp.Or(c.Original, c.Step) }

func recordedCall(v *state.View, s *state.Step) RecordedCall {
	call := RecordedCall{Step: s.Number, Target: s.Target, Cleanup: s.Cleanup, Map: s.Map}
	for ; s != nil && s.Reuses != 0; s = v.Step(state.StepID{Run: s.Run, Number: s.Reuses}) {
		call.Original, call.OriginalItems = s.Reuses, s.Items
	}
	return call
}

// HistoryOf returns what an attempt replays, or nil if its run is not durable.
func HistoryOf(v *state.View, e *state.Execution) *History {
	run := v.Run(e.Run)
	if run == nil || !run.Durable {
		return nil
	}
	h := &History{NextID: 1, Strict: run.Strict}
	if e.Attempt > 1 {
		r := replayFor(v, e)
		h = r.history()
		r.listChanged(h, e)
		h.Observations = append(r.unknownOutcomes(), h.Observations...)
		h.Reusable, h.Journal = r.reusable, r.journal(e, h.ChangedCalls)
	}
	h.NoExemption = run.NoExemption
	h.Now = v.Time()
	h.Accepted = query.AcceptedDifferences(v, run)
	h.Moved = run.Moved
	h.Workflow = run.Module + "/" + run.Target
	return h
}

// HistoryThrough returns what a step has recorded up to and including an attempt. Its
// DiscardedFailure field describes what a rerun without KeepFailures would discard.
func HistoryThrough(v *state.View, e *state.Execution) *History {
	r := replayFor(v, e)
	r.add(e)
	h := r.history()
	r.retry(retryPolicy{renewLastTimeout: timedOut(e)})
	h.DiscardedFailure = r.discardedFailure
	return h
}

// DiscardsHandledFailure reports whether a rerun of an attempt discards a failure that it has handled
// even if it keeps such failures, because a user has rerun or repaired that step.
func DiscardsHandledFailure(v *state.View, e *state.Execution) bool {
	r := replayFor(v, e)
	r.add(e)
	r.retry(retryPolicy{keepHandledFailures: true, keepEventTimeouts: true})
	return r.discardedFailure != ""
}

// position orders the observations and calls of a step.
type position struct {
	attempt int
	request int64
}

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.attempt, q.attempt), cmp.Compare(p.request, q.request))
}

type positionedObservation struct {
	state.Observation
	at position
	// pinned marks an event wait's timeout that was followed by a call.
	pinned bool
}

type positionedCall struct {
	*state.Step
	at position
}

// firstExecution returns the ID of the execution that was returned for the call.
func (c positionedCall) firstExecution() string {
	return state.ExecutionID{Run: c.Run, Step: c.Number, Attempt: 1}.String()
}

// replay computes a history by iterating over the attempts of a step in order.
type replay struct {
	v        *state.View
	strict   bool
	isRoot   bool // the step is the root of its run
	observed []positionedObservation
	done     []state.Observation // completed iterations are kept, like the checkpoints that completed them
	imported []state.Observation // of the kind ObservedImport
	// iteration holds the done and skip records since the latest ObservedIteration. undone holds
	// the records reverted by an ObservedUndo.
	iteration, undone []positionedObservation
	skipped           map[int64]bool
	skippedBy         map[int64]string // the checkpoint that caused each skip
	lastID            int64
	calls             []positionedCall // calls that the next attempt should repeat
	changed           changedCalls
	reusable          []ChangedCall
	onceCalls         map[string]state.ExecutionID // calls with a memo option and restart=False, by Observation.Call
	effects           []position                   // positions of all calls and prompts, in order
	discardedFailure  string
	suspensions       int
	returnedEarly     bool
	operations        operations
	byGenerator       map[position]bool // the operations with an ObservedGenerator
	decisions         decisions
	polledAt          []position // of the calls with memo=False since the last suspend()
	checkpointAt      position   // of the latest ObservedCheckpoint
	// asOf is the start time of the attempt whose history is being computed. Later events must not
	// change what that attempt replayed.
	asOf int64
}

// replayFor returns the replay state at the start of an attempt.
func replayFor(v *state.View, e *state.Execution) *replay {
	r := &replay{v: v, strict: v.Run(e.Run).Strict, isRoot: e.Step == 1, skipped: map[int64]bool{}, skippedBy: map[int64]string{}, onceCalls: map[string]state.ExecutionID{}, asOf: math.MaxInt64}
	r.byGenerator = map[position]bool{}
	attempts := []*state.Execution{e}
	for earlier := range v.AttemptsBefore(e.ID()) {
		if earlier.RecurrenceStart != e.RecurrenceStart {
			break
		}
		if v.Inherits(attempts[len(attempts)-1].Workspace, earlier.Workspace) {
			attempts = append(attempts, earlier)
		}
	}
	slices.Reverse(attempts)
	r.changed = newChangedCalls(v, attempts)
	for i, earlier := range attempts[:len(attempts)-1] {
		r.add(earlier)
		r.restart(earlier, attempts[i+1])
	}
	return r
}

// add appends what an attempt has called and observed.
func (r *replay) add(e *state.Execution) {
	r.changed.add(r.v, e)
	start := len(r.effects)
	for s := range r.v.Children(e.ID()) {
		if s.Reuses != 0 {
			r.replace(s.Reuses)
		}
		if at := (position{e.Attempt, s.Request}); s.Item == nil && !wasNotStarted(r.v, e, s) { // whether these get a step depends on timing
			r.calls, r.effects = append(r.calls, positionedCall{s, at}), append(r.effects, at)
			if s.MemoKey == "" {
				r.polledAt = append(r.polledAt, at)
			}
		}
	}
	if r.isRoot || r.changed.changedAt > 0 {
		r.operations.add(r.v, e)
	}
	if r.changed.changedAt > 0 {
		r.decisions.add(r.v, e)
	}
	for in := range r.v.InputsByExecution(e.ID()) {
		r.effects = append(r.effects, position{e.Attempt, in.Request})
	}
	for sent := range r.v.SentEvents(e.ID()) {
		r.effects = append(r.effects, position{e.Attempt, sent.Request})
	}
	slices.SortFunc(r.effects[start:], position.compare)
	if len(r.effects) > start {
		r.suspensions = 0
	}
	if e.Attempt < r.changed.changedAt && query.HasReturnedEarly(e.Result) {
		r.returnedEarly = true
	}
	start, r.iteration, r.undone = len(r.observed), nil, nil
	var batch []state.Observation
	for row := range r.v.Observations(e.ID()) {
		if batch = append(batch, row.List...); !row.More {
			for _, o := range batch {
				r.observe(positionedObservation{Observation: o, at: position{e.Attempt, o.Request}})
			}
			batch = nil
		}
	}
	r.changed.finishAttempt()
	slices.SortStableFunc(r.observed[start:], func(a, b positionedObservation) int { return a.at.compare(b.at) })
}

func (r *replay) observe(o positionedObservation) {
	r.lastID = max(r.lastID, o.ID)
	switch o.Kind {
	case state.ObservedSkip:
		r.skipped[o.Value], r.skippedBy[o.Value] = true, o.Checkpoint
		r.iteration = append(r.iteration, o)
	case state.ObservedDone, state.ObservedSite:
		r.done = append(r.done, o.Observation)
		r.iteration = append(r.iteration, o)
	case state.ObservedRewind:
		r.done = slices.DeleteFunc(r.done, func(record state.Observation) bool { return record.Checkpoint == o.Checkpoint })
		maps.DeleteFunc(r.skipped, func(id int64, _ bool) bool { return r.skippedBy[id] == o.Checkpoint })
		r.iteration, r.undone = nil, nil
	case state.ObservedIteration:
		r.iteration = nil
	case state.ObservedUndo:
		for _, record := range r.iteration {
			if record.Kind == state.ObservedSkip {
				delete(r.skipped, record.Value)
			} else {
				r.done = r.done[:len(r.done)-1]
			}
		}
		r.undone, r.iteration = r.iteration, nil
	case state.ObservedRedo:
		for _, record := range r.undone {
			r.observe(record)
		}
		r.undone = nil
	case ObservedImport:
		r.imported = append(r.imported, o.Observation)
	case state.ObservedGenerator:
		r.byGenerator[o.at] = true
	case state.ObservedCheckpoint:
		r.calls = r.calls[countBefore(r.calls, o.at):]
		r.changed.dropSkipped(o.Value, o.at)
		r.checkpointAt = o.at
	default:
		r.observed = append(r.observed, o)
		r.noteOnceCall(o.Observation)
	}
}

// countBefore counts the calls that were made before a position.
func countBefore(calls []positionedCall, at position) int {
	n, _ := slices.BinarySearchFunc(calls, at, func(c positionedCall, at position) int { return c.at.compare(at) })
	return n
}

// restart discards the history that does not carry over from one attempt to the next.
func (r *replay) restart(prev, next *state.Execution) {
	r.discardedFailure, r.asOf = "", cmp.Or(next.AssignedAt, math.MaxInt64)
	defer func() { r.asOf = math.MaxInt64 }()
	owesAll := r.v.Run(next.Run).NoExemption || slices.Contains(r.done, OwesAll)
	if !owesAll {
		r.operations.forgetChanged()
	}
	switch {
	case query.ResumesCleanup(prev, next):
		r.retryCleanup(prev)
	case next.ReplayFrom > 0:
	case prev.Result != nil && prev.Result.Type == state.ResultSuspended && prev.Result.Retry == next.Attempt:
		r.suspensions++
		r.noteSuspension(prev)
		r.discard(func(positionedObservation) bool { return true })
		r.calls = nil
		r.operations.drop(position{}, nil)
	default:
		r.suspensions = 0
		r.retry(r.policyFor(prev, next))
	}
	accepted, differs := next.AcceptChanges, codeDiffers(prev, next) || hasNewArguments(next)
	if accepted {
		r.returnedEarly = false
		r.changed.dropAll()
		r.decisions.dropFrom(position{})
	}
	if len(next.Reuse) > 0 || accepted || differs { // the decision was about that code
		r.reusable = reusableCalls(r.v, next)
	}
	if accepted || differs {
		r.calls = nil // different code or arguments may make different calls, from different call sites
		if accepted {
			r.operations.drop(position{}, nil)
		}
		if !owesAll {
			r.operations.markChanged()
		}
		r.done = slices.DeleteFunc(r.done, func(o state.Observation) bool { return o.Key != "" })
	}
}

// discard removes the observations that were skipped or that match drop.
func (r *replay) discard(drop func(positionedObservation) bool) {
	r.observed = slices.DeleteFunc(r.observed, func(o positionedObservation) bool {
		return r.skipped[o.ID] || drop(o)
	})
}

// isLoopTimeout reports whether o records an asyncio timer or a sleep that timed out a wait for an
// event.
func (o positionedObservation) isLoopTimeout() bool {
	return (o.Kind == state.ObservedTimer || o.Kind == state.ObservedResult) && o.Call != ""
}

// isEmptyEventPoll reports whether o records a poll that found no event.
func (r *replay) isEmptyEventPoll(o positionedObservation) bool {
	id, ok := state.ParseInputID(o.Key)
	if !ok || o.Kind != state.ObservedEmpty {
		return false
	}
	in := r.v.Input(id)
	return in != nil && in.Event != nil
}

// timedOutWait returns the input of the wait for an event whose timeout o records, or "".
func (o positionedObservation) timedOutWait() string {
	if input, ok := strings.CutPrefix(o.Key, "timeout "); ok && o.Kind == state.ObservedEmpty {
		return input
	}
	return ""
}

// handle returns the execution, input or failed stream that an observation refers to, or "".
func (o positionedObservation) handle() string {
	switch o.Kind {
	case state.ObservedFailure, state.ObservedEmpty, state.ObservedWinner:
		return o.Key
	case state.ObservedResult:
		name, _, _ := strings.Cut(o.Key, " ")
		if _, ok := state.ParseExecutionID(name); ok {
			return name
		}
	}
	return ""
}

// unsuccessful reports whether a handle refers to an execution or stream that a retry runs again.
func (r *replay) unsuccessful(handle string) bool {
	if _, isStream := state.ParseStreamID(handle); isStream {
		return true
	}
	outcome := r.outcome(handle)
	return outcome != state.ResultNone && outcome != state.ResultValue
}

// outcome returns the result type of an execution. It returns ResultNone for a running execution
// and for an input.
func (r *replay) outcome(handle string) state.ResultType {
	if id, ok := state.ParseExecutionID(handle); ok {
		if last := query.Last(r.v, id); last != nil && last.Result != nil && last.CompletedAt <= r.asOf {
			return last.Result.Type
		}
	}
	return state.ResultNone
}

// hasLaterEffect reports whether a call or a prompt came after an observation.
func (r *replay) hasLaterEffect(o positionedObservation) bool {
	return len(r.effects) > 0 && r.effects[len(r.effects)-1].compare(o.at) >= 0
}

// wasRerun reports whether the step of an execution was later rerun or repaired, at or before
// until.
func wasRerun(v *state.View, execution string, until int64) bool {
	id, _ := state.ParseExecutionID(execution)
	e := v.Execution(id)
	if e == nil {
		return false
	}
	id.Attempt = query.LastAttempt(v, e).Attempt + 1
	next := v.Execution(id)
	return next != nil && next.CreatedAt <= until
}

func (r *replay) history() *History {
	h := &History{NextID: r.lastID + 1, Strict: r.strict, DiscardedFailure: r.discardedFailure, Suspensions: r.suspensions, ReturnedEarly: r.returnedEarly,
		Observations: slices.Concat(r.imported, r.done)}
	for _, o := range r.observed {
		if !r.skipped[o.ID] {
			h.Observations = append(h.Observations, o.Observation)
		}
	}
	latest := map[string]int{} // a call that was made again has several steps
	for _, c := range r.calls {
		latest[c.MemoKey] = c.Number
	}
	for _, c := range r.calls {
		if wasRerun(r.v, c.firstExecution(), r.asOf) {
			break // it may have a different result now, which leads to different calls
		}
		if query.MatchKey(c.MemoKey).DependsOnlyOnCall() && (c.MemoKey == "" || latest[c.MemoKey] == c.Number) {
			h.Calls = append(h.Calls, recordedCall(r.v, c.Step))
		}
	}
	return h
}
