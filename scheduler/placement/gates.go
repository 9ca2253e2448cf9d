package placement

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// A call may be subject to a limit whose name contains an argument value. If that limit is full,
// the call is moved, once, into a separate class that is blocked on the limit's name, so that a
// backlog of 100,000 calls costs a single check. The name's gate records the earliest time at which
// the limit may have capacity, and the limits under which that time was computed. Placement skips
// the name until that time or until the limits change. A name that was just served moves behind the
// other names that have capacity.

// MaxGates is the maximum number of names opened per target, and of gates changed, in one batch.
const MaxGates = 200

// Fingerprint returns a hash of the limits that may apply to a target. When it changes, each of the
// target's gates is checked again. Unrelated declarations are left out, because sent code adds and
// removes declarations with each call.
func (l *Limits) Fingerprint(c state.Class) int64 {
	c = c.Untagged()
	if sum, known := l.fingerprints[c]; known {
		return sum
	}
	sum := uint64(0)
	add := func(kind, name string, maxRunning int, rate *state.Rate) {
		sum ^= xxhash.Sum64String(fmt.Sprint(kind, maxRunning, " ", core.FormatRate(rate), " ", name))
	}
	for _, d := range l.Declared[c.Workspace] {
		if slices.ContainsFunc(l.Targets()[c], func(targetLimit state.DeclaredLimit) bool { return mayOverlap(targetLimit.Name, d.Name) }) {
			add("declared ", d.Name, d.Max, d.Rate)
		}
	}
	for s := range l.view.Limits(c.Workspace) {
		add("set ", s.Name, s.Max, s.Rate)
	}
	for _, s := range l.ProjectLimits(c.Workspace) {
		add("project ", s.Name, s.Max, s.Rate)
	}
	l.fingerprints[c] = int64(sum >> 2)
	return l.fingerprints[c]
}

// mayOverlap reports whether two limit names may be equal once their placeholders are filled in.
func mayOverlap(a, b string) bool {
	prefixA, _, templateA := strings.Cut(a, "{")
	prefixB, _, templateB := strings.Cut(b, "{")
	return a == b || templateA && strings.HasPrefix(prefixB, prefixA) || templateB && strings.HasPrefix(prefixA, prefixB)
}

// Gate returns the gate behind which executions of a target wait for the named limit.
func (l *Limits) Gate(c state.Class, name string) *state.Gate {
	g := &state.Gate{Workspace: c.Workspace, Module: c.Module, Target: c.Target, Type: c.Type, Code: c.Code, Name: name, LimitsVersion: l.Fingerprint(c)}
	if g.OpensAt = max(l.NextStart(c.Workspace, name), l.now); l.Bound(c.Workspace, name).MaxConcurrency == 0 {
		g.OpensAt = math.MaxInt64 // until the limits change
	}
	return g
}

// recordOpenTime records the time at which a rate limit has capacity again.
func (l *Limits) recordOpenTime(at int64) {
	if at < math.MaxInt64 && (l.reopensAt == 0 || at < l.reopensAt) {
		l.reopensAt = at
	}
}

// WaitAtGate queues an execution behind a gate until the gate's limit is no longer full.
func WaitAtGate(d *core.Decision, e *state.Execution, gate *state.Gate) error {
	queued := *e
	queued.BlockedBy = gate.Name
	d.Put(&queued)
	if !d.HasGate(gate) {
		d.Put(gate)
	}
	return nil
}

// openGates adds the executions that wait behind limits that may have capacity. It skips the gates
// of a target if none of its executions can be placed.
func (p *placer) openGates() {
	for c := range p.view.GatedTargets() {
		_, open := slices.BinarySearch(p.open, c.Workspace)
		served := slices.ContainsFunc(p.candidates[c.Workspace], func(a *candidate) bool { return a.hasRoom() && a.serves(c) })
		if !open || !served {
			continue
		}
		closed := p.limits.Closed(c)
		if closed && !p.limits.needsSeveral(c) {
			continue
		}
		n := 0
		for g := range p.view.DueGates(c, p.limits.Fingerprint(c), p.now, p.limits.recordOpenTime) {
			if n == MaxGates {
				p.gated = true
				break
			}
			if len(p.gates) >= MaxGates { // after a change of limits
				p.more = true
				break
			}
			if p.openGate(c, g) {
				n++
			}
			if closed && n > 0 { // the target can only make a reservation
				break
			}
		}
	}
}

// openGate reports whether an execution behind the gate may be placed. If not, it updates or
// removes the gate.
func (p *placer) openGate(c state.Class, g *state.Gate) (opened bool) {
	hasWaiters := false
	for blocked := range p.view.ClassesBlockedBy(c, g.Name) {
		hasWaiters = true
		if eligible, _ := p.eligibleAgents(blocked); slices.ContainsFunc(eligible, (*candidate).hasRoom) && !p.limits.gateClosed(blocked) {
			p.add(blocked, eligible)
			opened = true
		}
	}
	current := p.limits.Gate(c, g.Name)
	switch {
	case !hasWaiters:
		p.gates = append(p.gates, func(d *core.Decision) error { d.Delete(g); return nil })
	case current.OpensAt > p.now:
		p.limits.recordOpenTime(current.OpensAt)
		p.gates = append(p.gates, func(d *core.Decision) error { d.Put(current); return nil })
	}
	return opened
}

// add adds the executions of a class to the placement. Draining sessions accept only a few
// executions, so for these sessions the queue is searched past its head.
func (p *placer) add(c state.Class, eligible []*candidate) {
	if p.moving && backlog.AwaitsMove(p.view, c) {
		return
	}
	class := &openClass{eligible: eligible}
	// With deadlines, draining sessions are listed beside open ones, which take the calls of any run.
	takesAny := p.deadlines.Any(c.Workspace) && slices.ContainsFunc(eligible, func(a *candidate) bool { return !a.isDraining() && a.hasRoom() })
	if !takesAny && slices.ContainsFunc(eligible, (*candidate).isDraining) {
		awaited := p.awaitedRuns(eligible)
		if awaited == nil {
			return
		}
		class.accepts = func(e *state.Execution) bool {
			if !awaited(e.Run) {
				return false
			}
			selected, _ := p.choose(eligible, newDemand(p.view, e, p.queue.target(e).TargetHistory, p.now), true)
			return selected != nil
		}
	}
	p.queue.add(c, class)
}
