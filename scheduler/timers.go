package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// timer acts on rows when their time has come.
type timer struct {
	// next returns the earliest log time at which the timer must fire, or 0 for never.
	next func(v *state.View) int64
	// fire handles the row with that time. It returns false if the batch has no room for it.
	fire func(*batch) bool
	kind timerKind
}

type timerKind uint8

const (
	// punctual timers fire as soon as they are due.
	punctual timerKind = iota
	// startsRuns timers do so too, unless the mesh is paused or its disks are full.
	startsRuns
	// housekeeping timers delete a few rows in each batch, and cause one only after housekeepingDelay.
	housekeeping
)

// housekeepingDelay lets an idle mesh delete many rows in one wakeup, in milliseconds.
const housekeepingDelay = 60 * 60 * 1000

// A housekeeping timer fires once more for every requestsPerHousekeeping requests in a batch, so that
// it keeps up with them.
const requestsPerHousekeeping = 16

// timers fire in this order.
var timers = []timer{
	{nextDueExecution, decided((*decision).queueDueExecution), punctual},
	{NextEventTimer, decided((*decision).fireEventTimer), punctual},
	{NextConnectionExpiry, (*batch).expireConnection, punctual},
	{nextCleanupDeadline, decided((*decision).expireCleanup), punctual},
	{nextPoolLeaseExpiry, decided((*decision).expirePoolLease), punctual},
	{nextScheduleTime, (*batch).fireSchedule, startsRuns},
	{nextRequestExpiry, decided((*decision).expireRequests), housekeeping},
	{nextStartsExpiry, decided((*decision).expireStarts), housekeeping},
	{nextVariableExpiry, decided((*decision).expireVariable), housekeeping},
	{nextOnceKeyExpiry, decided((*decision).expireOnceKeys), housekeeping},
	{nextPoolUsageExpiry, decided((*decision).expirePoolUsage), housekeeping},
}

// decided returns the fire function of a timer that makes one decision.
func decided(decide func(*decision)) func(*batch) bool {
	return func(b *batch) bool {
		return b.try(func(d *decision) error { decide(d); return nil }) == nil
	}
}

func (t *timer) dueAt(v *state.View, noRuns bool) int64 {
	if t.kind == startsRuns && (noRuns || v.Paused()) {
		return 0
	}
	return t.next(v)
}

// NextWakeup returns the log time at which a timer needs a batch, or 0 for never. noRuns is as in
// Input, and may change between batches.
func NextWakeup(v *state.View, noRuns bool) (earliest int64) {
	for _, t := range timers {
		at := t.dueAt(v, noRuns)
		if at != 0 && t.kind == housekeeping {
			at = (at/housekeepingDelay + 2) * housekeepingDelay
		}
		if at != 0 && (earliest == 0 || at < earliest) {
			earliest = at
		}
	}
	return earliest
}

// fireTimers fires the timers that are due.
func (b *batch) fireTimers() {
	for _, t := range timers {
		for n := 0; ; n++ {
			if at := t.dueAt(b.scratch.View(), b.NoRuns); at == 0 || at > b.Now {
				break
			}
			if t.kind == housekeeping {
				if !t.fire(b) || n >= len(b.out.Replies)/requestsPerHousekeeping {
					break
				}
				continue
			}
			if n == maxDue || !t.fire(b) {
				b.out.More = true
				break
			}
		}
	}
}

func nextDueExecution(v *state.View) int64 {
	if e := v.NextDue(); e != nil {
		return max(e.ExecuteAfter, 1)
	}
	return 0
}

func (d *decision) queueDueExecution() {
	e := *d.NextDue()
	e.Due = true
	if NewMover(&d.View).movesWhenDue(&e) {
		d.useCurrentCode(&e) // not the code from when it was scheduled (RULES.md 9)
	} else if startsNewWork(&d.View, &e) {
		e.EnvRevision = d.EnvRevision(e.Workspace)
	}
	d.Put(&e)
	d.onDue(e.ID())
}

// startsNewWork reports whether an execution is the first of a run that has no caller, or the first
// of a recurrence.
func startsNewWork(v *state.View, e *state.Execution) bool {
	if e.Attempt == 1 {
		return e.Step == 1 && v.Run(e.Run).Parent == ""
	}
	return e.RecurrenceStart == e.Attempt
}

// movesWhenDue reports whether a delayed execution gets the current code when its time has come.
func (m *Mover) movesWhenDue(e *state.Execution) bool {
	if !startsNewWork(m.view, e) {
		return m.followsLatest(e)
	}
	return e.Attempt > 1 || e.Code == "" || m.misfit(e, true) == nil
}

func nextRequestExpiry(v *state.View) int64 {
	for r := range v.RequestsByExpiry() {
		return r.ExpiresAt
	}
	return 0
}

// expireRequests deletes some of the expired deduplication records.
func (d *decision) expireRequests() {
	const maxPerBatch = 50
	n := 0
	for r := range d.RequestsByExpiry() {
		if r.ExpiresAt > d.now || n == maxPerBatch {
			break
		}
		d.expireRequest(r)
		n++
	}
}
