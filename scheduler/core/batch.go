package core

import (
	"cmp"
	"errors"
	"math/rand/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Input is everything that a batch of decisions depends on besides the state.
type Input struct {
	// Unassign holds the prefetched executions that return to the queue before anything is decided.
	Unassign []state.ExecutionID
	// Now is the log time, in milliseconds.
	Now int64
	// Random is used to generate IDs.
	Random *rand.Rand
	// Soft is the leader's unreplicated state about its agents.
	Soft query.Soft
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

// MaxSweep is the number of rows that sweeps change in one batch.
const MaxSweep = 500

// Sizes overrides constants with its non-zero fields, so that a test can observe a partial sweep
// without thousands of rows.
type Sizes struct {
	Sweep         int   // instead of MaxSweep
	Erase         int   // instead of maxErase
	AssetTouch    int64 // instead of AssetTouchInterval
	PendingEvents int   // instead of MaxPendingEvents
}

func (s Sizes) orDefault() Sizes {
	return Sizes{cmp.Or(s.Sweep, MaxSweep), cmp.Or(s.Erase, maxErase), cmp.Or(s.AssetTouch, AssetTouchInterval),
		cmp.Or(s.PendingEvents, MaxPendingEvents)}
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
	// DowngradeEnd is set if a decision has ruled out a downgrade.
	DowngradeEnd *DowngradeEnd
}

// Batch is one call of Step.
type Batch struct {
	Input
	Scratch *state.Scratch
	Out     Output
	hooks   *Hooks
	// KeepDowngrade refuses the decisions that would rule out a downgrade.
	KeepDowngrade bool
}

// NewBatch returns a batch whose decisions change the scratch.
func NewBatch(scratch *state.Scratch, in Input, hooks *Hooks) *Batch {
	in.Sizes = in.Sizes.orDefault()
	return &Batch{Input: in, Scratch: scratch, hooks: hooks}
}

// Try runs a decision in its own transaction and keeps its events if it is accepted. If the
// decision writes a format that the committed schema number does not allow yet, either the number
// is raised with it or the decision is refused.
func (b *Batch) Try(decide func(*Decision) error) error {
	err := b.TryOnce(decide)
	notCommitted, ok := errors.AsType[*state.SchemaNotCommittedError](err)
	if !ok {
		return err
	}
	return b.Try(func(d *Decision) error {
		if err := d.Allow(notCommitted.Format); err != nil {
			return err
		}
		return decide(d)
	})
}

// TryOnce is like Try, but never raises the schema number.
func (b *Batch) TryOnce(decide func(*Decision) error) error {
	var events []Event
	var downgradeEnd *DowngradeEnd
	err := b.Scratch.Try(func(tx *state.Tx) error {
		d := &Decision{Tx: tx, Now: b.Now, random: b.Random, Sizes: b.Sizes, Formats: b.Scratch.Formats(), Soft: &b.Soft, Hooks: b.hooks, newLeader: b.NewLeader,
			position: b.Scratch.Position()}
		err := decide(d)
		events, downgradeEnd = d.events, d.downgradeEnd
		if err == nil && downgradeEnd != nil && b.KeepDowngrade {
			return downgradeEnd.refusal()
		}
		return err
	})
	if panicErr, ok := errors.AsType[*state.PanicError](err); ok && b.Log != nil {
		b.Log("decision panicked", "error", panicErr, "stack", panicErr.Stack)
	}
	if err == nil {
		b.Out.Events = append(b.Out.Events, events...)
		b.Out.DowngradeEnd = cmp.Or(downgradeEnd, b.Out.DowngradeEnd)
	}
	return err
}

// DayMillis is a day in log time.
const DayMillis = 24 * 60 * 60 * 1000

// maxErase is the maximum number of a run's rows that one decision removes. Larger runs are removed
// by a sweep.
const maxErase = 200
