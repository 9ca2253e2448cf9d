package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// DrainNode stops a node or worker from accepting new work, or ends the drain. It is idempotent.
type DrainNode struct {
	// Node is the machine's name or ID.
	Node string
	// Back ends the drain (undrains the node).
	Back bool
}

func (r *DrainNode) decide(d *decision) (Response, error) {
	name, err := d.resolveMachineName(r.Node)
	if err != nil {
		return Response{}, err
	}
	switch old := d.Drain(name); {
	case r.Back && old != nil:
		d.Delete(old)
	case !r.Back && old == nil:
		d.Put(&state.Drain{Name: name, At: d.now, By: d.author()})
	default:
		return Response{}, nil
	}
	for _, old := range slices.Collect(d.Sessions()) {
		if old.NodeName == name && old.OpenOrDrained() {
			d.putOpen(*old)
		}
	}
	return Response{}, nil
}

// putOpen writes a session whose agent is ready for work. It is open, unless its machine is
// drained or its disk is full.
func (d *decision) putOpen(s state.Session) {
	s.State, s.Drained = state.SessionOpen, d.Drain(s.NodeName) != nil || s.FullDisk != nil
	if s.Drained {
		s.State = state.SessionDraining
	}
	d.Put(&s)
}

// resolveMachineName returns the name of the node or worker with the given name or ID.
func (d *decision) resolveMachineName(nameOrID string) (string, error) {
	if d.Drain(nameOrID) != nil {
		return nameOrID, nil // it may have left the mesh since
	}
	var names []string
	for m := range d.Members() {
		if m.Removed {
			continue
		}
		if m.ID == nameOrID {
			return m.Name, nil
		}
		names = append(names, m.Name)
	}
	for s := range d.Sessions() {
		names = append(names, s.NodeName)
	}
	if slices.Contains(names, nameOrID) {
		return nameOrID, nil
	}
	slices.Sort(names)
	return "", refuse(CodeNotFound, "node or worker %q does not exist; available: %s", nameOrID, strings.Join(slices.Compact(names), ", "))
}

// Busy returns the executions that would delay stopping the nodes and workers with the given name.
// Durable executions that are waiting for other executions or for user input are excluded, because
// they resume elsewhere.
func (ex *Explainer) Busy(name string) (busy []*state.Execution) {
	for s := range ex.view.Sessions() {
		if s.NodeName != name || s.State == state.SessionLost {
			continue
		}
		for e := range ex.view.Leased(s.ID) {
			if e.Result != nil && !writesStreams(ex.view, e) {
				continue
			}
			if ex.view.Step(e.ID().StepID()).Durable && !hasOpenedStream(ex.view, e) {
				if awaited, pendingInputs := pendingWaits(ex.view, e); len(awaited)+len(pendingInputs) > 0 {
					continue
				}
			}
			busy = append(busy, e)
		}
	}
	return busy
}

// drainedSessionFor returns the drained session that accepts an execution. A drained session does
// so if no other session can run the execution and it is running one of the execution's direct or
// indirect callers. Unlike a stop, a drain has no time limit and does not move durable workflows.
func drainedSessionFor(v *state.View, e *state.Execution) *state.Session {
	for caller := callerOf(v, e); caller != nil; caller = callerOf(v, caller) {
		if s := v.Session(caller.Session); s != nil && s.Drained && s.OpenOrDrained() && !refusesOwnCalls(s) && (caller.Result == nil || writesStreams(v, caller)) && onlyEligible(v, s, e) {
			return s
		}
	}
	return nil
}

// refusesOwnCalls reports whether a full disk also holds back the calls that a session's executions
// wait for. If those executions have filled it, that would be a deadlock.
func refusesOwnCalls(s *state.Session) bool { return s.WaitsForDisk() && !s.FullDisk.InUse }

// DescribeFullDisk explains why a session waits for disk space.
func DescribeFullDisk(s *state.Session) string {
	return fmt.Sprintf("the disk of worker %s is full, so it takes no work until %d MiB are free in %s", s.NodeName, (s.FullDisk.Needed+1<<20-1)>>20, s.FullDisk.Directory)
}

// drainingReason returns a message suffix that explains why the sessions' nodes accept no new work.
func drainingReason(sessions []*state.Session) string {
	if i := slices.IndexFunc(sessions, (*state.Session).WaitsForDisk); i >= 0 {
		return "are unavailable: " + DescribeFullDisk(sessions[i]) + ". Free some space, or restart it with another TMPDIR"
	}
	if i := slices.IndexFunc(sessions, (*state.Session).OpenOrDrained); i >= 0 {
		return "are drained: run 'coflux nodes back " + sessions[i].NodeName + "' to end the drain"
	}
	return "are being stopped"
}

// awaitedRuns returns a predicate that reports whether any of the sessions is running an execution
// of the given run or of one of its ancestor runs. It returns nil if the sessions have no
// executions.
func (p *placer) awaitedRuns(sessions []*candidate) func(run string) bool {
	awaitedByRun := map[string]bool{}
	for _, c := range sessions {
		for e := range p.view.Leased(c.session.ID) {
			awaitedByRun[e.Run] = true
		}
	}
	if len(awaitedByRun) == 0 {
		return nil
	}
	var awaited func(string) bool
	awaited = func(id string) bool {
		result, ok := awaitedByRun[id]
		if !ok {
			run := p.view.Run(id)
			result = run != nil && run.Parent != "" && awaited(state.ExtractRunID(run.Parent))
			awaitedByRun[id] = result
		}
		return result
	}
	return awaited
}
