package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A call that exhausts or hangs its machine does the same to the next one, and is indistinguishable
// from a call that was merely running there. This file records such losses, and reports the calls
// that have had several. placement/placement_nonvoters.go keeps them away from the voters.

const (
	// suspectLosses is the number of lost nodes at which a call is reported.
	suspectLosses = 2
	// maxLossHistory is the maximum number of earlier attempts that are searched for lost nodes.
	maxLossHistory = 10
)

// nodeLoss returns the record for an unfinished execution whose lease has ended. It returns nil if
// its node was drained or stopped, the mesh was restored, or the execution was blocked in a wait.
func (d *Decision) nodeLoss(e *state.Execution) *state.NodeLoss {
	s := d.Session(e.Session)
	if s == nil || s.State != state.SessionOpen && !s.Failed || d.Archived(e.Workspace) || d.Paused() {
		return nil
	}
	if calls, questions := PendingWaits(&d.View, e); len(calls)+len(questions) > 0 {
		return nil
	}
	// The node may have failed a lease and an election ago.
	since := max(e.AssignedAt, d.Now-LeaseOf(s, e)-ShortLease)
	return &state.NodeLoss{NodeName: s.NodeName, Waiting: len(AwaitedStreams(&d.View, e)) > 0 || d.hadOpenCall(e, since) || d.hasOpenInput(e)}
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
		last := Last(&d.View, id)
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

// EarlierNodeLosses returns the losses among the failed attempts immediately before e, newest first.
func EarlierNodeLosses(v *state.View, e *state.Execution) (losses []*state.NodeLoss) {
	for earlier := range EarlierAttempts(v, e) {
		if earlier.Result == nil || !earlier.Result.Type.Failed() || e.Attempt-earlier.Attempt > maxLossHistory {
			break
		}
		if earlier.NodeLoss != nil {
			losses = append(losses, earlier.NodeLoss)
		}
	}
	return losses
}

// reportSuspect warns the run if e has been lost with its node, and so was an earlier attempt. The
// target's history records the call for 'coflux doctor', because the run may soon be archived.
func (d *Decision) reportSuspect(e *state.Execution) {
	if e.NodeLoss == nil || e.NodeLoss.Waiting {
		return
	}
	var names []string
	for _, loss := range slices.Backward(EarlierNodeLosses(&d.View, e)) {
		if !loss.Waiting {
			names = append(names, loss.NodeName)
		}
	}
	if names = append(names, e.NodeLoss.NodeName); len(names) < suspectLosses {
		return
	}
	history := d.TargetHistory(e.Workspace, e.Module, e.Target)
	history.Suspect = &state.Suspect{Step: e.ID().StepID().String(), NodeNames: names, At: d.Now}
	d.Put(&history)
	if len(names) == suspectLosses {
		d.Warn(e, fmt.Sprintf("%s may be crashing its machines: step %s was running each time a node was lost (%s). If it is the cause, cancel the run and limit its memory with limits=.",
			e.Target, history.Suspect.Step, strings.Join(names, ", then ")))
	}
}
