package simulation

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// maxOvertakes is the number of times one target of another job may start ahead of a job that has
// nothing running. It may start once because it has waited longer. That records a turn, which ranks
// all its lanes behind the waiting job, except in a tie within the same millisecond.
//
// A start that empties its lane records no turn (state.TargetHistory.RecordTurn), so the job's
// other lanes keep their order of arrival. Such a start does not count against later ones, but only
// if its call is older than the waiting one: those are finite.
const maxOvertakes = 2

// checkBoundedWait fails if another job keeps taking the slots of a session for which e is waiting.
// It is called only if e's job has nothing running, and e is waiting only for a slot.
func (o *oracle) checkBoundedWait(t *turn, v *state.View, e *state.Execution, session string) error {
	if o.overtakeCounts[e.JobID()] == nil {
		o.overtakeCounts[e.JobID()] = map[string]int{}
	}
	counts := o.overtakeCounts[e.JobID()]
	for _, ev := range t.out.Events {
		if ev.Kind != core.EventAssigned || ev.Session != session {
			continue
		}
		other := v.Execution(ev.Execution)
		if other.JobID() == e.JobID() || other.Priority > e.Priority || other.Tier == state.TierRoot {
			continue
		}
		key := fmt.Sprint(e.ID(), other.JobID(), other.Target)
		if counts[key]++; counts[key] > maxOvertakes {
			return fmt.Errorf("%s was overtaken %d times by %s of run %s", e.ID(), counts[key], other.Target, other.JobID())
		}
		if max(other.CreatedAt, other.ExecuteAfter) < max(e.CreatedAt, e.ExecuteAfter) && laneIsEmpty(v, other) {
			counts[key]--
		}
	}
	return nil
}

// laneIsEmpty reports whether nothing is queued in the lane that e was in.
func laneIsEmpty(v *state.View, e *state.Execution) bool {
	for range v.Lane(e) {
		return false
	}
	return true
}

// jobIsRunning reports whether a call of e's job is assigned and unfinished.
func (o *oracle) jobIsRunning(v *state.View, e *state.Execution) bool {
	for other := range v.Unfinished(e.Workspace) {
		if other.Session != "" && other.Tier != state.TierRoot && other.JobID() == e.JobID() {
			return true
		}
	}
	return false
}

// mayBeBlockedByReservation reports whether e needs limits or resources, and another such execution
// has waited long enough to reserve them.
func mayBeBlockedByReservation(v *state.View, e *state.Execution) bool {
	if e.Type != state.TypeTask {
		return false
	}
	for other := range v.Unfinished(e.Workspace) {
		if other != e && other.Queued() && other.Type == state.TypeTask && v.Time()-max(other.CreatedAt, other.ExecuteAfter) >= 60_000 {
			return true
		}
	}
	return false
}

// Random histories rarely have a backlog that is long enough to exceed maxOvertakes. In these
// histories, one job queues many calls for a single slot, and then another job queues one.
func TestBacklogHistories(t *testing.T) {
	t.Parallel()
	faulttest.NoRetry(t)
	for name, lanes := range map[string][]int{
		"one lane":           {6},
		"two calls per lane": {2, 2, 2, 2},
		"one call per lane":  {1, 1, 1, 1},
	} {
		if err := catchViolation(func() { simulateBacklog(lanes) }); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// simulateBacklog runs a history in which the first job has the given number of calls in each lane.
func simulateBacklog(lanes []int) {
	s := newSim(1, nil)
	s.faultsDisabled, s.users, s.agents = true, nil, s.agents[:1]
	s.agents[0].slots = 1
	s.agents[0].resetSession() // it now provides all tags
	workspace := ""
	for id, w := range s.oracle.workspaces {
		if w.project == "p" && w.name == "w" {
			workspace = id
		}
	}
	submit := func(lanes []int) (root *oracleExec) {
		s.now += 10
		s.send(&connections.OpenConnection{RequestID: randomULID(s.now, s.rng), Workspace: workspace, Name: "notebook", Python: "3.12"},
			func(r core.Reply) { root = s.oracle.execs[r.Response.IDs().ExecutionID] })
		s.settleInbox()
		r := &connections.SubmitCalls{Workspace: workspace, Run: runOf(root.id)}
		for i, n := range lanes {
			tag, value, _ := strings.Cut(simTags[i], ":")
			for range n {
				r.Calls = append(r.Calls, calls.SubmitStep{Number: int64(len(r.Calls) + 1), Module: "n", Target: "b", Type: state.TypeTask,
					Arguments: []state.Value{program(0, 1)}, Options: state.Options{Requires: state.Tags{tag: {value}}}})
			}
		}
		s.send(r, nil)
		s.settleInbox()
		return root
	}
	submit(lanes)
	single := submit([]int{1}).children[0]
	for turns := 0; single.session == ""; turns++ {
		if turns == 100 {
			s.failf("%s never starts", single.id)
		}
		s.now++
		s.runActors()
		s.commitTurn(turnNormal)
	}
}
