package scheduler

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// DrainNode keeps new work away from a node or worker, or lets it take work again. A repeat is harmless.
type DrainNode struct {
	// Node is its name or its id.
	Node string
	// Back ends the drain.
	Back bool
}

func (r *DrainNode) decide(d *decision) (Answer, error) {
	name, err := d.machineNamed(r.Node)
	if err != nil {
		return Answer{}, err
	}
	switch old := d.Drain(name); {
	case r.Back && old != nil:
		d.Delete(old)
	case !r.Back && old == nil:
		d.Put(&state.Drain{Name: name, At: d.now, By: d.author()})
	default:
		return Answer{}, nil
	}
	for _, old := range slices.Collect(d.Sessions()) {
		if old.NodeName == name && old.Stays() {
			d.putOpen(*old)
		}
	}
	return Answer{}, nil
}

// putOpen writes a session whose agent is ready for work. It is open, unless its machine is drained.
func (d *decision) putOpen(s state.Session) {
	s.State, s.Drained = state.SessionOpen, d.Drain(s.NodeName) != nil
	if s.Drained {
		s.State = state.SessionDraining
	}
	d.Put(&s)
}

// machineNamed gives the name of the node or worker with a name or an id.
func (d *decision) machineNamed(text string) (string, error) {
	if d.Drain(text) != nil {
		return text, nil // it may have left the mesh since
	}
	var names []string
	for m := range d.Members() {
		if m.Removed {
			continue
		}
		if m.ID == text {
			return m.Name, nil
		}
		names = append(names, m.Name)
	}
	for s := range d.Sessions() {
		names = append(names, s.NodeName)
	}
	if slices.Contains(names, text) {
		return text, nil
	}
	slices.Sort(names)
	return "", refuse(CodeNotFound, "there is no node or worker %q, only %s", text, strings.Join(slices.Compact(names), ", "))
}

// Busy gives the executions on the nodes and workers of a name that would hold up their stop. Durable executions that wait for others or for a person
// do not: they go on elsewhere.
func (y *Why) Busy(name string) (busy []*state.Execution) {
	for s := range y.view.Sessions() {
		if s.NodeName != name || s.State == state.SessionLost {
			continue
		}
		for e := range y.view.Leased(s.ID) {
			if e.Result != nil && !writesStreams(y.view, e) {
				continue
			}
			if y.view.Step(e.ID().StepID()).Durable && !streamed(y.view, e) {
				if on, questions := y.waitsFor(e); len(on)+len(questions) > 0 {
					continue
				}
			}
			busy = append(busy, e)
		}
	}
	return busy
}

// drainedFor is the drained session that takes an execution because no other can run it, and because it runs one of its callers, however far above. Unlike
// a stop, a drain has no time limit, and moves no durable workflow.
func drainedFor(v *state.View, e *state.Execution) *state.Session {
	for range v.Drains() { // mostly there are none
		for caller := callerOf(v, e); caller != nil; caller = callerOf(v, caller) {
			if s := v.Session(caller.Session); s != nil && s.Drained && s.Stays() && (caller.Result == nil || writesStreams(v, caller)) && onlyOne(v, s, e) {
				return s
			}
		}
		break
	}
	return nil
}

// leaving says why some sessions take no new work, as the end of a sentence about their nodes.
func leaving(sessions []*state.Session) string {
	if i := slices.IndexFunc(sessions, (*state.Session).Stays); i >= 0 {
		return "are drained: 'coflux nodes back " + sessions[i].NodeName + "' ends that"
	}
	return "are being stopped"
}

// awaitedRuns gives a test whether one of some sessions has an execution of a run, or of a run that has called it. It is nil if they have no executions.
func (p *placer) awaitedRuns(sessions []*candidate) func(run string) bool {
	known := map[string]bool{}
	for _, c := range sessions {
		for e := range p.view.Leased(c.session.ID) {
			known[e.Run] = true
		}
	}
	if len(known) == 0 {
		return nil
	}
	var awaited func(string) bool
	awaited = func(id string) bool {
		is, ok := known[id]
		if !ok {
			run := p.view.Run(id)
			is = run != nil && run.Parent != "" && awaited(state.RunOf(run.Parent))
			known[id] = is
		}
		return is
	}
	return awaited
}
