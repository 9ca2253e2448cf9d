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
	case a.canReuseNow():
		d.CallTimer = TimerReuse
	default:
		d.CallTimer = TimerProgress
	}
}

// HeldConflict returns the conflict of the first held call, or nil if there is none or a reply is
// pending. The attempt must stop at it before it suspends or writes a checkpoint.
func (a *Attempt) HeldConflict() *Conflict {
	if !a.isStalled() {
		return nil
	}
	c := a.held[0]
	found := a.conflictOfHeld(c)
	found.Renewed = c.renewed
	isUnchanged := found.Kind == ReplacesCall || found.Earlier.Owed
	if isUnchanged && c.Threaded && !a.isOnlyCandidate(c.Target) {
		found.Remedy = NoRemedy // its arguments vary, so nothing would identify the call in the next attempt
	}
	found.Unshown = len(a.reusable) > 0 && a.reusable[0].OnlyFor == "" && c.Threaded
	return found
}

// precedesChange reports whether an owed call has not been made since the latest change.
func (a *Attempt) precedesChange(call calls.ChangedCall) bool {
	return !call.Owed && a.changed.unmatched[call.Step].Step != 0
}

func (a *Attempt) conflictOfHeld(c *Call) *Conflict {
	if a.operations.precede(c) && a.owedBefore(c).Step == 0 {
		if found := a.replacementBy(&Operation{call: c}); found != nil {
			return found
		}
	}
	switch earlier := a.owedBefore(c); {
	case earlier.Step == 0 || !a.owesBefore(c):
	case earlier.Owed && IncludesTarget(earlier, c.Target), a.precedesChange(earlier):
		return a.repetition(c, earlier)
	case earlier.Target == c.Target:
		return &Conflict{Kind: ReplacesCall, Call: c, Earlier: earlier, Remedy: ReuseResult}
	default:
		return &Conflict{Kind: ReplacesCall, Call: c, Earlier: earlier}
	}
	if found := a.conflictOf(c); found != nil {
		return found
	}
	return a.repetition(c, calls.ChangedCall{}) // its cause has gone without releasing it
}
