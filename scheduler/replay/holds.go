package replay

import (
	"slices"

	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// Blocked handles a report that the process only waits for the requests with these numbers.
func (a *Attempt) Blocked(numbers []int64) (d Decision) {
	a.blockedOn = numbers
	a.releaseCalls(&d)
	return d
}

// isBlocked reports whether the process can only wait for held calls.
func (a *Attempt) isBlocked() bool {
	held := make(map[int64]bool, len(a.held))
	for _, c := range a.held {
		held[c.Number] = true
	}
	return len(a.blockedOn) > 0 && !slices.ContainsFunc(a.blockedOn, func(number int64) bool { return !held[number] })
}

// isStalled reports whether calls are held, and no pending reply can release them.
func (a *Attempt) isStalled() bool { return len(a.held) > 0 && a.inflight == 0 }

// releaseCalls sends the held calls that no longer need to wait, and sets the timer for the others.
func (a *Attempt) releaseCalls(d *Decision) {
	if !a.isStalled() {
		return
	}
	held := a.held
	a.held = nil
	for _, c := range held {
		if a.holds(c) {
			a.held = append(a.held, c)
		} else {
			a.send(d, c)
		}
	}
	switch {
	case !a.isStalled():
		d.CallTimer = TimerStopped
	case slices.ContainsFunc(a.held, func(c *Call) bool { return c.Blocks }):
		d.CallTimer = TimerImmediate
	case a.isBlocked():
		d.CallTimer = TimerBlocked
	case len(a.reusable) > 0:
		d.CallTimer = TimerReuse
	default:
		d.CallTimer = TimerProgress
	}
}

// CallTimeout handles the expiry of Decision.CallTimer. The first held call gets the result of the
// next reusable call, unless that is bound to another one. Otherwise the attempt stops.
func (a *Attempt) CallTimeout() (d Decision) {
	i := 0
	if len(a.reusable) > 0 && a.reusable[0].OnlyFor != "" {
		i = slices.IndexFunc(a.held, func(c *Call) bool { return a.callHash(c) == a.reusable[0].OnlyFor })
	}
	if !a.isStalled() || i < 0 || !a.canReuse(a.held[i]) {
		return Decision{Stop: a.HeldConflict()}
	}
	c, earlier := a.held[i], a.reusable[0]
	earlier.Failed = a.changed.unmatched[earlier.Step].Failed
	d.Warning = &Conflict{Kind: ReusesCall, Call: c, Earlier: earlier}
	a.held, c.Replay.Reuse = slices.Delete(a.held, i, i+1), earlier.Step
	a.send(&d, c)
	return d
}

// canReuse reports whether the next reusable call fits c. A batch needs a result for the same items.
func (a *Attempt) canReuse(c *Call) bool {
	return len(a.reusable) > 0 && a.reusable[0].Items == c.Items && !hasOtherItems(a.changed.unmatched[a.reusable[0].Step], c.Target)
}

// HeldConflict returns the conflict of the first held call, or nil if there is none or a reply is
// pending. The attempt must stop at it before it suspends or writes a checkpoint.
func (a *Attempt) HeldConflict() *Conflict {
	if !a.isStalled() {
		return nil
	}
	c := a.held[0]
	if len(a.unmatched) == 0 && a.operations.precede(c) {
		if found := a.replacementBy(&Operation{call: c}); found != nil {
			return found
		}
	}
	if step := a.expectedBefore(c); step != 0 {
		return &Conflict{Kind: ReplacesCall, Call: c, Earlier: earlierCall(step, a.unmatched[step])}
	}
	if found := a.conflictOf(c); found != nil {
		return found
	}
	return a.repetition(c, calls.ChangedCall{}) // its cause has gone without releasing it
}
