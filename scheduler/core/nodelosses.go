package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A call that exhausts or hangs its machine does the same to the next one, and is indistinguishable
// from a call that was merely running there. This file records such losses, and reports the calls
// that have had several. placement/placement_nonvoters.go keeps them away from the voters.

// nodeLoss returns the record for an unfinished execution whose lease has ended. It returns nil if
// its node was drained or stopped, the mesh was restored, or the execution was blocked in a wait.
func (d *Decision) nodeLoss(e *state.Execution) *state.NodeLoss {
	s := d.Session(e.Session)
	if s == nil || s.State != state.SessionOpen && !s.Failed || d.Archived(e.Workspace) || d.Paused() {
		return nil
	}
	if calls, questions := query.PendingWaits(&d.View, e); len(calls)+len(questions) > 0 {
		return nil
	}
	// The node may have failed a lease and an election ago.
	since := max(e.AssignedAt, d.Now-query.LeaseOf(s, e)-query.ShortLease)
	return &state.NodeLoss{NodeName: s.NodeName, Waiting: len(query.AwaitedStreams(&d.View, e)) > 0 || d.hadOpenCall(e, since) || d.hasOpenInput(e)}
}

// hasOpenInput reports whether the step of e has a question or an event wait without a response. A
// replay may be lost before it has reported that wait again.
func (d *Decision) hasOpenInput(e *state.Execution) bool {
	for attempt := range d.Attempts(e.ID().StepID()) {
		for in := range d.InputsByExecution(attempt.ID()) {
			if in.Response == nil {
				return true
			}
		}
	}
	return false
}

// hadOpenCall reports whether a call of e was unfinished at any time after since. Its node may have
// failed before it reported the wait for that call, or before it received the result.
func (d *Decision) hadOpenCall(e *state.Execution, since int64) bool {
	open := func(id state.ExecutionID) bool {
		last := query.Last(&d.View, id)
		return last != nil && (last.Result == nil || last.CompletedAt > since)
	}
	for s := range d.Children(e.ID()) {
		if open(state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1}) {
			return true
		}
	}
	for h := range d.Hits(e.ID()) {
		if id, ok := state.ParseExecutionID(h.Execution); ok && open(id) {
			return true
		}
	}
	return false
}

// reportSuspect warns the run if e has been lost with its node, and so was an earlier attempt. The
// target's history records the call for 'coflux doctor', because the run may soon be archived.
func (d *Decision) reportSuspect(e *state.Execution) {
	if e.NodeLoss == nil || e.NodeLoss.Waiting {
		return
	}
	var names []string
	for _, loss := range slices.Backward(query.EarlierNodeLosses(&d.View, e)) {
		if !loss.Waiting {
			names = append(names, loss.NodeName)
		}
	}
	if names = append(names, e.NodeLoss.NodeName); len(names) < query.SuspectLosses {
		return
	}
	history := d.TargetHistory(e.Workspace, e.Module, e.Target)
	history.Suspect = &state.Suspect{Step: e.ID().StepID().String(), NodeNames: names, At: d.Now}
	d.Put(&history)
	if len(names) == query.SuspectLosses {
		d.Warn(e, fmt.Sprintf("%s may be crashing its machines: step %s was running each time a node was lost (%s). If it is the cause, cancel the run and limit its memory with limits=.",
			e.Target, history.Suspect.Step, strings.Join(names, ", then ")))
	}
}
