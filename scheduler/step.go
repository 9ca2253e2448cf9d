package scheduler

import (
	"cmp"
	"errors"
	"math/rand/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Per-batch limits. Work that does not fit is decided in the next batch.
const (
	// MaxRequests is the maximum number of requests in one batch.
	MaxRequests = 512
	// sweepChunk is the number of rows that a sweep changes in one transaction.
	sweepChunk = 50
	// maxDue is the number of timers that fire in one batch.
	maxDue = 500
)

// Input is everything that a batch of decisions depends on besides the state.
type Input struct {
	// Now is the log time, in milliseconds.
	Now int64
	// Random is used to generate IDs.
	Random *rand.Rand
	// Soft is the leader's unreplicated state about its agents.
	Soft Soft
	// Requests are in order of arrival.
	Requests []Request
	// NoRuns temporarily prevents schedules and triggers from starting runs.
	NoRuns bool
	// NewLeader reports that the leader was elected less than ConnectionGracePeriod ago.
	NewLeader bool
	// Replan reports that stored due times may have been computed with different time zone rules or
	// holidays.
	Replan bool
	// ScheduleCursor is the Output.ScheduleCursor of the previous batch.
	ScheduleCursor *state.Schedule
	// Unreadable has the reason why each of the runs in an earlier Output.Restore could not be restored.
	Unreadable map[string]string
	// Log, if non-nil, is called when a decision panics, which is a bug.
	Log func(msg string, args ...any)
	// Sizes are set in tests only.
	Sizes Sizes
}

// maxSweep is the number of rows that sweeps change in one batch.
const maxSweep = 500

// Sizes overrides constants with its non-zero fields, so that a test can observe a partial sweep
// without thousands of rows.
type Sizes struct {
	Sweep         int   // instead of maxSweep
	Erase         int   // instead of maxErase
	AssetTouch    int64 // instead of assetTouchInterval
	PendingEvents int   // instead of maxPendingEvents
}

func (s Sizes) orDefault() Sizes {
	return Sizes{cmp.Or(s.Sweep, maxSweep), cmp.Or(s.Erase, maxErase), cmp.Or(s.AssetTouch, assetTouchInterval),
		cmp.Or(s.PendingEvents, maxPendingEvents)}
}

// Output is the result of a batch, besides the changed scratch.
type Output struct {
	// Replies holds the replies to the first len(Replies) requests. The other requests belong in
	// the next batch.
	Replies []Reply
	// Events must be sent to agents once the log entry is committed.
	Events []Event
	// More is set when sweeps, timers or placement have more work to do immediately.
	More bool
	// RecheckAt is the log time at which placement must run again if nothing triggers it earlier,
	// or 0 for never.
	RecheckAt int64
	// ScheduleCursor is the waiting schedule that the next batch checks first, or nil if a batch can
	// check all of them.
	ScheduleCursor *state.Schedule
	// Restore lists the archived runs that backfills are waiting to resume.
	Restore []string
}

// EventKind is the type of an Event.
type EventKind uint8

// The kinds of events.
const (
	// EventAssigned means that the execution was assigned to Session.
	EventAssigned EventKind = iota + 1
	// EventFinished means that the execution has a result, and its waiters continue.
	EventFinished
	// EventAbort means that Session must kill the execution's process.
	EventAbort
	// EventSessionLost means that Session is fenced.
	EventSessionLost
	// EventResponded means that Input has a response, and its waiters continue.
	EventResponded
	// EventStreamDemand means that a suspended execution waits for an item of Stream, whose writer
	// may need to continue.
	EventStreamDemand
	// EventLocked means that the run with the handle Lock now holds that lock, and continues.
	EventLocked
	// EventInterrupted means that the execution, which runs on Session, has to clean up.
	EventInterrupted
)

// Event is a message to be sent to agents.
type Event struct {
	Kind      EventKind
	Session   string
	Execution state.ExecutionID
	Input     state.InputID
	Stream    string
	Lock      string
}

// decision is one request being decided.
type decision struct {
	*state.Tx
	now    int64
	random *rand.Rand
	events []Event
	// requester is the requesting client, or nil for the mesh itself.
	requester *Principal
	sizes     Sizes
	formats   *state.FormatIndex
	soft      *Soft
	hooks     *Hooks
	// notificationBytes is the size of the notifications that the decision has created.
	notificationBytes int
}

func (d *decision) emit(kind EventKind, session string, e state.ExecutionID) {
	d.events = append(d.events, Event{Kind: kind, Session: session, Execution: e})
}

// Step decides a batch on the scratch: the requests in order, then due timers, sweeps and
// placement. It is the only place where decisions are made, and it depends only on its arguments.
func Step(scratch *state.Scratch, in Input) Output {
	b := newBatch(scratch, in, hooks)
	for _, r := range in.Requests {
		if len(b.out.Replies) == MaxRequests || scratch.Bytes() >= state.BatchBytes {
			break
		}
		reply, full := b.request(r)
		if full {
			break
		}
		b.out.Replies = append(b.out.Replies, reply)
	}
	b.replan()
	b.fireTimers()
	b.startWaitingRuns()
	b.sweep()
	b.releaseHolds()
	b.correctHolds()
	b.takeOver()
	b.startTriggeredRuns()
	b.place()
	b.recheckWaitingSchedules()
	return b.out
}

// hooks connects the core to the features that react to its decisions.
var hooks = &Hooks{
	FireTriggers:    (*decision).fireCompletionTriggers,
	KeepVersion:     (*decision).keepVersionOfFailedRun,
	ReopenBackfill:  (*decision).reopenBackfillValue,
	AdmitWorker:     (*decision).admitWorker,
	RecordWorkerEnd: (*decision).recordWorkerEnd,
	DeclareAlerts:   (*decision).declareAlerts,
}

// batch is one call of Step.
type batch struct {
	Input
	scratch *state.Scratch
	out     Output
	hooks   *Hooks
}

// newBatch returns a batch whose decisions change the scratch.
func newBatch(scratch *state.Scratch, in Input, hooks *Hooks) *batch {
	in.Sizes = in.Sizes.orDefault()
	return &batch{Input: in, scratch: scratch, hooks: hooks}
}

// request decides one request. full means that the batch has no room for it.
func (b *batch) request(r Request) (reply Reply, full bool) {
	format := formatOf(b.scratch.Formats(), r)
	err := b.try(func(d *decision) error {
		if !state.FeatureHolds.Committed(&d.View) && state.HasHiddenIDs(unwrapRequest(r)) {
			_ = d.allow(state.FeatureHolds) // an older node's retention would not read the report anyway
		}
		err := d.allow(format)
		if err == nil {
			reply.Response, err = d.decideWithBackpressure(r)
		}
		return err
	})
	if deploy, ok := unwrapRequest(r).(deploymentRequest); ok && errors.As(err, new(*state.TooLargeError)) {
		err = b.copyVersions(deploy.deploymentWorkspace(), err)
		b.out.More = true
	}
	if errors.Is(err, state.ErrBatchFull) {
		return Reply{}, true
	}
	reply.Err = asError(err)
	if reply.Err != nil {
		reply.Response = Response{}
		if bulk, ok := unwrapRequest(r).(bulkRequest); ok && errors.As(err, new(*state.TooLargeError)) {
			reply.Err = bulk.tooLarge(err.Error())
		}
	}
	return reply, false
}

// bulkRequest is a request whose effects can be much larger than the request itself.
type bulkRequest interface {
	// tooLarge returns the refusal for effects that do not fit in an entry. sizes states by how much.
	tooLarge(sizes string) *Error
}

// try runs a decision in its own transaction and keeps its events if it is accepted. If the
// decision writes a format that the committed schema number does not allow yet, either the number
// is raised with it or the decision is refused.
func (b *batch) try(decide func(*decision) error) error {
	err := b.tryOnce(decide)
	var notCommitted *state.SchemaNotCommittedError
	if !errors.As(err, &notCommitted) {
		return err
	}
	return b.try(func(d *decision) error {
		if err := d.allow(notCommitted.Format); err != nil {
			return err
		}
		return decide(d)
	})
}

// tryOnce is like try, but never raises the schema number.
func (b *batch) tryOnce(decide func(*decision) error) error {
	var events []Event
	err := b.scratch.Try(func(tx *state.Tx) error {
		d := &decision{Tx: tx, now: b.Now, random: b.Random, sizes: b.Sizes, formats: b.scratch.Formats(), soft: &b.Soft, hooks: b.hooks}
		err := decide(d)
		events = d.events
		return err
	})
	var panicErr *state.PanicError
	if errors.As(err, &panicErr) && b.Log != nil {
		b.Log("decision panicked", "error", panicErr, "stack", panicErr.Stack)
	}
	if err == nil {
		b.out.Events = append(b.out.Events, events...)
	}
	return err
}

// asError converts err to the refusal that the requester sees.
func asError(err error) *Error {
	var e *Error
	var tooLargeErr *state.TooLargeError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &e):
		return e
	case errors.As(err, &tooLargeErr):
		return tooLargeRefusal(tooLargeErr)
	default:
		return refuse(CodeInternal, "the scheduler could not decide this request; this is a bug: %s", err)
	}
}
