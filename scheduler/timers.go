package scheduler

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// timer acts on rows when their time has come.
type timer struct {
	// next returns the earliest log time at which the timer must fire, or 0 for never.
	next func(v *state.View) int64
	// fire handles the row with that time. It returns false if the batch has no room for it.
	fire func(*core.Batch) bool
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
	{query.NextRunExpiry, decided((*core.Decision).ExpireRun), punctual},
	{backlog.NextDueExecution, decided(backlog.QueueDueExecution), punctual},
	{calls.NextEventTimer, decided(calls.FireEventTimer), punctual},
	{once.NextOnceWindowEnd, decided(once.EndOnceWindow), punctual},
	{connections.NextConnectionExpiry, connections.ExpireConnection, punctual},
	{query.NextCleanupDeadline, decided((*core.Decision).ExpireCleanup), punctual},
	{query.NextResumptionTimer, decided(executions.FireResumptionTimer), punctual},
	{pools.NextPoolLeaseExpiry, decided(pools.ExpirePoolLease), punctual},
	{schedules.NextScheduleTime, schedules.FireSchedule, startsRuns},
	{query.NextRequestExpiry, decided((*core.Decision).ExpireRequests), housekeeping},
	{placement.NextStartsExpiry, decided(placement.ExpireStarts), housekeeping},
	{query.NextVariableExpiry, decided(variables.ExpireVariable), housekeeping},
	{once.NextOnceKeyExpiry, decided(once.ExpireOnceKeys), housekeeping},
	{pools.NextPoolUsageExpiry, decided(pools.ExpirePoolUsage), housekeeping},
}

// decided returns the fire function of a timer that makes one decision.
func decided(decide func(*core.Decision)) func(*core.Batch) bool {
	return func(b *core.Batch) bool {
		return b.Try(func(d *core.Decision) error { decide(d); return nil }) == nil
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
func fireTimers(b *core.Batch) {
	for _, t := range timers {
		for n := 0; ; n++ {
			if at := t.dueAt(b.Scratch.View(), b.NoRuns); at == 0 || at > b.Now {
				break
			}
			if t.kind == housekeeping {
				if !t.fire(b) || n >= len(b.Out.Replies)/requestsPerHousekeeping {
					break
				}
				continue
			}
			if n == maxDue || !t.fire(b) {
				b.Out.More = true
				break
			}
		}
	}
}
