package leader

import "github.com/coflux-mesh/coflux/scheduler/calls"

// The methods in this file let a test node (node/testnode) skip to the next timer.

// Flush makes the leader decide lazy requests without delay, and check its timers against log time.
// It reports whether there is anything to decide.
func (l *leader) Flush() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := Earliest(l.NextTimer(), calls.NextEventTimer(l.Store.View()))
	due := len(l.waiting) > 0 || next > 0 && next <= l.LogTime()
	if due {
		l.lazy = 0
		l.wakeUp()
	}
	return due
}

// NextTimer returns the earliest log time at which a run can continue, or 0 if no run is waiting on
// a timer. It ignores schedules and the expiry of unconsumed events.
func (l *leader) NextTimer() int64 {
	view, next := l.Store.View(), l.nextPlacement.Load()
	if e := view.NextDue(); e != nil {
		next = Earliest(next, e.ExecuteAfter)
	}
	if e := view.NextCleanupDeadline(); e != nil {
		next = Earliest(next, e.Interruption.Deadline)
	}
	if in := view.NextEventTimeout(); in != nil {
		next = Earliest(next, in.Event.Deadline)
	}
	return next
}

// Earliest returns the earlier of two times, where 0 means never.
func Earliest(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
