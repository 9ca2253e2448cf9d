package scheduler

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// A call may need a name that contains the value of an argument, and the limit of that name may be full. Such a call moves, once, into a class
// of its own behind the name, so that a backlog of 100,000 calls costs one look. The gate of the name says from when on it may have room,
// and under which limits that was found. Until then, or until the limits change, placement does not look at the name. A name that was
// served goes behind the others that have room.

// maxGates is how many names of a target are opened in one batch, and how many gates are changed.
const maxGates = 200

// under stands for the limits of a workspace: with others, every gate is looked at again.
func (l *Limits) under(workspace string) int64 {
	if sum, known := l.unders[workspace]; known {
		return sum
	}
	sum := uint64(0)
	add := func(kind, name string, most int, rate *state.Rate) {
		sum ^= xxhash.Sum64String(fmt.Sprint(kind, most, " ", RateText(rate), " ", name))
	}
	for _, d := range l.declared[workspace] {
		add("declared ", d.Name, d.Most, d.Rate)
	}
	for s := range l.view.Limits(workspace) {
		add("set ", s.Name, s.Most, s.Rate)
	}
	l.unders[workspace] = int64(sum >> 2)
	return l.unders[workspace]
}

// gate is the one behind which executions of a target wait for a name.
func (l *Limits) gate(c state.Class, name string) *state.Gate {
	g := &state.Gate{Workspace: c.Workspace, Module: c.Module, Target: c.Target, Type: c.Type, Code: c.Code, Name: name, Under: l.under(c.Workspace)}
	if g.Opens = max(l.Opens(c.Workspace, name), l.now); l.Bound(c.Workspace, name).Most == 0 {
		g.Opens = math.MaxInt64 // only other limits change that
	}
	return g
}

// opensAt notes when a rate has room again.
func (l *Limits) opensAt(at int64) {
	if at < math.MaxInt64 && (l.reopens == 0 || at < l.reopens) {
		l.reopens = at
	}
}

// standBehind puts an execution behind a name until its limit is no longer full.
func (d *decision) standBehind(e *state.Execution, gate *state.Gate) error {
	waits := *e
	waits.Behind = gate.Name
	d.Put(&waits)
	if !d.HasGate(gate) {
		d.Put(gate)
	}
	return nil
}

// openGates adds what waits behind names that may have room. Where nothing of a target can be placed, its names are not looked at.
func (p *placer) openGates() {
	for c := range p.view.Gated() {
		_, open := slices.BinarySearch(p.open, c.Workspace)
		served := slices.ContainsFunc(p.candidates[c.Workspace], func(a *candidate) bool { return a.free() && a.soft.Serves[c] })
		if !open || !served || p.limits.closed(c) {
			continue
		}
		n := 0
		for g := range p.view.DueGates(c, p.limits.under(c.Workspace), p.now, p.limits.opensAt) {
			if n == maxGates {
				p.gated = true
				break
			}
			if len(p.gates) >= maxGates { // after a change of limits
				p.more = true
				break
			}
			if p.openGate(c, g) {
				n++
			}
		}
	}
}

// openGate tells whether something behind a gate may be placed. If not, the gate is changed or removed.
func (p *placer) openGate(c state.Class, g *state.Gate) (opened bool) {
	waits := false
	for behind := range p.view.Behind(c, g.Name) {
		waits = true
		if fit, _ := p.fitting(behind); len(fit) > 0 && !p.limits.closed(behind) {
			p.add(behind, fit)
			opened = true
		}
	}
	now := p.limits.gate(c, g.Name)
	switch {
	case !waits:
		p.gates = append(p.gates, func(d *decision) error { d.Delete(g); return nil })
	case now.Opens > p.now:
		p.limits.opensAt(now.Opens)
		p.gates = append(p.gates, func(d *decision) error { d.Put(now); return nil })
	}
	return opened
}

// makeGates makes those of a target that the state of an earlier version lacks. The first is made last: where it is, all are.
func (p *placer) makeGates(first state.Class) {
	gateOf := func(c state.Class) *state.Gate {
		return &state.Gate{Workspace: c.Workspace, Module: c.Module, Target: c.Target, Type: c.Type, Code: c.Code, Name: c.Behind}
	}
	if p.view.HasGate(gateOf(first)) {
		return
	}
	var missing []func(*decision) error
	for c, ok := first, true; ok && c.Behind != "" && c.Untagged() == first.Untagged(); c, ok = p.view.ClassFrom(c.Next()) {
		missing = append(missing, func(d *decision) error { d.Put(gateOf(c)); return nil })
	}
	slices.Reverse(missing)
	p.gates, p.more = append(p.gates, missing...), true
}

// add lets the executions of a class take part. Sessions that drain take few of them, so those are looked for behind others.
func (p *placer) add(c state.Class, fit []*candidate) {
	queue := p.view.Queue(c)
	if slices.ContainsFunc(fit, (*candidate).drains) {
		awaited := p.awaitedRuns(fit)
		if awaited == nil {
			return
		}
		called := p.view.QueueFrom(c, state.TierChild)
		queue = func(yield func(*state.Execution) bool) {
			for e := range called {
				if !awaited(e.Run) {
					continue
				}
				if to, _ := p.choose(fit, demandOf(p.view, e, *p.target(e)), true); to != nil && !yield(e) {
					return
				}
			}
		}
	}
	next, stop := iter.Pull(queue)
	if e, ok := next(); ok {
		p.heads = append(p.heads, &queueHead{head: e, turn: p.turn(e), fit: fit, next: next, stop: stop})
	}
}
