package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// compare checks the tables against the oracle's model.
func (o *oracle) compare(t *turn, v *state.View) error {
	if err := o.compareWorkspaces(v); err != nil {
		return err
	}
	for pass, check := range []func(*turn, *state.View, *oracleExec, *state.Execution) error{o.checkDue, o.checkAbandoned, o.checkExecution, o.checkAssigned} {
		if pass == 1 {
			if err := errors.Join(o.expireConnections(t.now, v), o.recordWakeups(t)); err != nil {
				return err
			}
		}
		rows := o.rows(v)
		if pass == 0 { // in order of due time
			slices.SortStableFunc(rows, func(a, b *state.Execution) int {
				return cmp.Or(cmp.Compare(a.ExecuteAfter, b.ExecuteAfter), cmp.Compare(a.Run, b.Run), cmp.Compare(a.Step, b.Step))
			})
		}
		if pass > 0 { // an inline attempt ends after its caller
			slices.SortStableFunc(rows, func(a, b *state.Execution) int {
				return min(a.InlineIn, 1) - min(b.InlineIn, 1)
			})
		}
		for _, e := range rows {
			if e.InlineIn != 0 {
				o.endInlineCalls(t.now)
			}
			want := o.execs[e.ID().String()]
			if want == nil && pass < 2 {
				continue // it is the successor of an execution that has not been checked yet
			}
			if want == nil {
				return fmt.Errorf("unexpected execution %s", e.ID())
			}
			if err := check(t, v, want, e); err != nil {
				return fmt.Errorf("execution %s: %w", e.ID(), err)
			}
		}
	}
	o.endInlineCalls(t.now)
	if n := len(o.rows(v)); n != len(o.execs) {
		return fmt.Errorf("%d executions, want %d", n, len(o.execs))
	}
	for run, steps := range o.runs {
		if r := v.Run(run); r == nil || r.Steps != steps {
			return fmt.Errorf("run %s is %+v, want %d steps", run, r, steps)
		}
	}
	return nil
}

// rows returns the executions of all known runs, in sweep order.
func (o *oracle) rows(v *state.View) (rows []*state.Execution) {
	for run := range o.runs {
		rows = slices.AppendSeq(rows, v.RunExecutions(run, 0))
	}
	slices.SortFunc(rows, func(a, b *state.Execution) int {
		return cmp.Or(cmp.Compare(a.Session, b.Session), cmp.Compare(a.Run, b.Run), cmp.Compare(a.Step, b.Step), cmp.Compare(a.Attempt, b.Attempt))
	})
	return rows
}

// checkAbandoned records abandoned executions in sweep order, because their successors may replace
// other executions.
func (o *oracle) checkAbandoned(t *turn, _ *state.View, want *oracleExec, e *state.Execution) error {
	if want.result != "" || e.Result == nil || e.Result.Type != state.ResultAbandoned && !strings.HasPrefix(resultText(e.Result), tooManyLosses) {
		return nil
	}
	return o.checkResult(t, want, e)
}

// checkExecution checks one row, and records changes that may have happened without a request.
func (o *oracle) checkExecution(t *turn, v *state.View, want *oracleExec, e *state.Execution) error {
	step := v.Step(e.ID().StepID())
	parent := ""
	if want.spawnedBy != nil {
		if run := v.Run(e.Run); run.Parent != want.spawnedBy.id || e.Tier != state.TierChild {
			return fmt.Errorf("run is %+v, want a run spawned by %s (tier is %d)", run, want.spawnedBy.id, e.Tier)
		}
	} else if want.parent != nil {
		parent = want.parent.id
	}
	if e.Workspace != want.workspace {
		return fmt.Errorf("workspace is %s, want %s", e.Workspace, want.workspace)
	}
	if step == nil || step.Parent != parent || step.Request != want.number {
		return fmt.Errorf("step is %+v, want parent %s and request %d", step, parent, want.number)
	}
	if want.previous != nil && (max(e.ExecuteAfter, e.CreatedAt) < want.due || e.ExecuteAfter > want.latestDue) {
		return fmt.Errorf("is due at %d, want %d to %d", e.ExecuteAfter, want.due, want.latestDue)
	}
	if want.result == "suspended" && !want.aborted {
		if want.aborted = hasEvent(t.out, core.EventAbort, e.Session, e.ID()); !want.aborted {
			return errors.New("is suspended but its process was not aborted")
		}
	}
	want.due = max(want.due, e.ExecuteAfter)
	return o.checkResult(t, want, e)
}

func (o *oracle) checkAssigned(t *turn, v *state.View, want *oracleExec, e *state.Execution) error {
	if e.Session == want.session {
		return nil
	}
	_, ready := t.soft.Sessions[e.Session]
	switch {
	case want.session != "":
		return fmt.Errorf("assigned to %s, but already assigned to %s", e.Session, want.session)
	case want.markedCancelled || want.result != "" || e.Result != nil:
		return fmt.Errorf("assigned to %s although it has finished", e.Session)
	case o.workspaces[want.workspace].state != state.WorkspaceActive || o.sessions[e.Session].workspace != want.workspace:
		return fmt.Errorf("assigned to %s although its workspace is %s", e.Session, o.workspaces[want.workspace].state)
	case want.inlineIn != "":
		return fmt.Errorf("assigned to %s although it is inline", e.Session)
	case o.mustWait(want):
		return fmt.Errorf("assigned although it waits for %v %v", want.waitAll, want.waitAny)
	case want.due > t.now:
		return fmt.Errorf("assigned at %d, due at %d", t.now, want.due)
	case !ready || o.sessions[e.Session].lost || o.sessions[e.Session].draining && !o.mayRunOnDrainingSession(v, want, e):
		return fmt.Errorf("assigned to session %s, which is not ready", e.Session)
	case !o.tagsMatch(e.Session, want):
		return fmt.Errorf("needs %v but is assigned to session %s, which is %+v", want.needs, e.Session, o.sessions[e.Session])
	case !hasEvent(t.out, core.EventAssigned, e.Session, e.ID()):
		return fmt.Errorf("assigned to session %s, which was not notified", e.Session)
	}
	if earlier := o.liveEarlierAttempt(t, v, e); earlier != nil {
		return fmt.Errorf("attempt %d may still be alive on %s", earlier.Attempt, earlier.Session)
	}
	for earlier := range v.Attempts(e.ID().StepID()) {
		if earlier.Workspace == e.Workspace && earlier.HasStarted() && earlier.Attempt != e.Attempt {
			o.execs[earlier.ID().String()].exited = true
		}
	}
	want.session, want.node = e.Session, o.sessions[e.Session].node
	return o.checkRetryNode(t, v, want, e)
}

// mayRunOnDrainingSession reports whether an execution may be assigned to a draining session: no
// other session could run it, and its caller stays on that session until the execution finishes.
func (o *oracle) mayRunOnDrainingSession(v *state.View, want *oracleExec, e *state.Execution) bool {
	if o.eligibleSession(v, want, e) != "" {
		return false
	}
	for want.spawnedBy != nil {
		want = want.spawnedBy
	}
	if want.parent == nil {
		return false
	}
	for caller := range v.Attempts(execution(v, want.parent.id).ID().StepID()) {
		if caller.Workspace != e.Workspace || caller.Session != e.Session || caller.Result != nil {
			continue
		}
		callerModel := o.execs[caller.ID().String()]
		if !callerModel.durable || want.needs[sameNode] != nil || o.mayRunOnDrainingSession(v, callerModel, caller) {
			return true
		}
	}
	return false
}

// liveEarlierAttempt returns an earlier attempt in the same workspace that may still be alive, or
// nil if there is none.
func (o *oracle) liveEarlierAttempt(t *turn, v *state.View, e *state.Execution) *state.Execution {
	for earlier := range v.Attempts(e.ID().StepID()) {
		if earlier.Attempt == e.Attempt || o.execs[earlier.ID().String()].exited {
			continue
		}
		earlier = o.processOf(v, earlier)
		if earlier.Workspace != e.Workspace || earlier.Session == "" ||
			v.Session(earlier.Session) == nil || o.execs[earlier.ID().String()].exited || earlier.Lease == state.LeaseEnded {
			continue
		}
		if t.soft.LastMessageAge(earlier.Session) >= query.LeaseOf(v.Session(earlier.Session), earlier) {
			continue
		}
		if _, reachable := t.soft.Sessions[earlier.Session]; !reachable || t.soft.Holds(earlier.Session, earlier.ID().String()) {
			return earlier
		}
	}
	return nil
}

// checkRetryNode checks that a retry prefers another node, if one could take the execution at the
// end of the turn.
func (o *oracle) checkRetryNode(t *turn, v *state.View, want *oracleExec, e *state.Execution) error {
	if want.previous == nil || !isFailure(want.previous.result) || want.previous.node != want.node {
		return nil
	}
	assigned := map[string]int{}
	for _, ev := range t.out.Events {
		if ev.Kind == core.EventAssigned {
			assigned[ev.Session]++
		}
	}
	for id, soft := range t.soft.Sessions {
		s := v.Session(id)
		if s != nil && s.State == state.SessionOpen && s.Node != want.node && soft.Serves[e.Class().Untagged()] && o.tagsMatch(id, want) && hasCapacity(v, s, e) && soft.Running+assigned[id] < s.Slots &&
			soft.Roots+assigned[id] < query.RootsPerSlot*s.Slots {
			return fmt.Errorf("assigned to %s, where the previous attempt failed, although %s could take it", want.node, s.Node)
		}
	}
	return nil
}

func (o *oracle) checkResult(t *turn, want *oracleExec, e *state.Execution) error {
	if e.Result == nil {
		if want.result != "" {
			return fmt.Errorf("has no result, want %s", want.result)
		}
		return nil
	}
	got := resultText(e.Result)
	if got == want.result {
		return o.checkSuccessor(want, e)
	}
	switch {
	case want.result != "":
		return fmt.Errorf("result is %s, want it to remain %s", got, want.result)
	case want.session == "" && got == "abandoned" && o.callerNodeGone(want):
		want.result, want.wasLost = got, true
		return o.checkSuccessor(want, e)
	case want.markedCancelled && got == "cancelled":
	case want.sessionLost && !want.markedCancelled && (got == "abandoned" || want.durable && strings.HasPrefix(got, tooManyLosses)):
	default:
		return fmt.Errorf("result is %s, which was never reported (marked cancelled %v, session lost %v)", got, want.markedCancelled, want.sessionLost)
	}
	if !hasEvent(t.out, core.EventFinished, "", e.ID()) {
		return errors.New("has ended without a finished event")
	}
	if e.Session != "" && !hasEvent(t.out, core.EventAbort, e.Session, e.ID()) {
		return errors.New("has ended but its process was not aborted")
	}
	want.result = got
	switch resumed := o.recordLoss(want, e.Result, t.now); {
	case strings.HasPrefix(got, tooManyLosses) != strings.HasPrefix(want.result, tooManyLosses):
		return fmt.Errorf("result is %s after %d losses without progress", got, want.losses)
	case !resumed:
		o.recordFailure(want, e.Result, t.now)
	}
	return o.checkSuccessor(want, e)
}

// checkSuccessor checks that a failed result records the number of the next attempt, if any.
func (o *oracle) checkSuccessor(want *oracleExec, e *state.Execution) error {
	next := 0
	if want.retry != nil {
		id, _ := state.ParseExecutionID(want.retry.id)
		next = id.Attempt
	}
	if want.longLease && want.sessionLost && next != 0 {
		return fmt.Errorf("had a long lease, but was retried as attempt %d after its loss", next)
	}
	if e.Result.Retry != next {
		return fmt.Errorf("next attempt is %d, want %d", e.Result.Retry, next)
	}
	return nil
}

// checkPlacement checks which executions Step assigned, and which it did not.
func (o *oracle) checkPlacement(t *turn, v *state.View) error {
	assigned := map[string]int{}
	newRuns := map[string][]*state.Execution{} // runs that started without a long wait
	for _, ev := range t.out.Events {
		if ev.Kind == core.EventAssigned {
			assigned[ev.Session]++
			e := v.Execution(ev.Execution)
			delete(o.overtakeCounts, e.JobID())
			if e.Tier == state.TierRoot && v.Time() < max(e.CreatedAt, e.ExecuteAfter)+state.NewRunDelay {
				newRuns[ev.Session] = append(newRuns[ev.Session], e)
			}
			if !t.soft.Sessions[ev.Session].Serves[e.Class().Untagged()] {
				return fmt.Errorf("session %s does not serve %s", ev.Session, ev.Execution)
			}
		}
	}
	for id, soft := range t.soft.Sessions {
		s := v.Session(id)
		if s == nil || s.State != state.SessionOpen {
			continue
		}
		if tally, n := v.Tally(id), o.assignedCount(id)-o.sessions[id].priorAssignments; n > 0 && (tally == nil || tally.Executions != n) || n == 0 && tally != nil {
			return fmt.Errorf("session %s was assigned %d executions, but its tally is %+v", id, n, tally)
		}
		if assigned[id] > 0 && soft.Running+assigned[id] > s.Slots {
			return fmt.Errorf("session %s has %d slots, %d running and was assigned %d", id, s.Slots, soft.Running, assigned[id])
		}
		if t.out.More || o.workspaces[s.Workspace].state != state.WorkspaceActive {
			continue
		}
		for e := range v.Unfinished(s.Workspace) {
			if !e.Queued() || !soft.Serves[e.Class().Untagged()] || o.execs[e.ID().String()].markedCancelled {
				continue
			}
			if o.liveEarlierAttempt(t, v, e) != nil || !o.tagsMatch(id, o.execs[e.ID().String()]) || o.blockedByLimit(t, v, e) || !hasCapacity(v, s, e) {
				continue
			}
			if mayBeBlockedByReservation(v, e) {
				continue
			}
			if soft.Running+assigned[id] < s.Slots {
				return fmt.Errorf("%s waits although session %s has a free slot", e.ID(), id)
			}
			if e.Tier == state.TierRoot || o.jobIsRunning(v, e) {
				continue
			}
			if err := o.checkBoundedWait(t, v, e, id); err != nil {
				return err
			}
			for _, root := range newRuns[id] {
				if root.Priority <= e.Priority {
					return fmt.Errorf("%s waits although session %s was assigned the new run %s", e.ID(), id, root.Run)
				}
			}
		}
	}
	return nil
}

// assignedCount returns the number of executions ever assigned to a session.
func (o *oracle) assignedCount(session string) (n int) {
	for _, e := range o.execs {
		if e.session == session {
			n++
		}
	}
	return n
}

// checkFinal checks the invariants that must hold once the simulation has settled.
func (o *oracle) checkFinal(v *state.View) error {
	for r := range v.Rows() {
		if tally, ok := r.(*state.Tally); ok && v.Session(tally.Session) == nil {
			return fmt.Errorf("session %s was deleted but its tally remains", tally.Session)
		}
	}
	for s := range v.Sessions() {
		if s.State == state.SessionLost {
			return fmt.Errorf("session %s is lost but still exists", s.ID)
		}
		if !o.live(s.Workspace) {
			return fmt.Errorf("session %s still exists in an archived workspace", s.ID)
		}
		for e := range v.Assigned(s.ID) {
			return fmt.Errorf("session %s still holds %s", s.ID, e.ID())
		}
	}
	if err := o.checkNoStaleWaits(v); err != nil {
		return err
	}
	for c := range v.Classes() {
		return fmt.Errorf("executions are still queued in %v", c)
	}
	for _, id := range o.workspaceIDs() {
		for w := range v.Workflows(id) {
			if !o.live(id) {
				return fmt.Errorf("%s/%s is registered in an archived workspace", w.Module, w.Name)
			}
		}
	}
	return nil
}

func hasEvent(out core.Output, kind core.EventKind, session string, id state.ExecutionID) bool {
	for _, e := range out.Events {
		if e.Kind == kind && e.Session == session && e.Execution == id {
			return true
		}
	}
	return false
}
