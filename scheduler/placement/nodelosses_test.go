package placement_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// newVoterRig starts a durable run on S1. The nodes of sessions that start with S are voters.
func newVoterRig(t *testing.T) (r *rig.Rig, root string) {
	r = rig.New(t)
	r.Soft.IsVoter = func(node string) bool { return strings.HasPrefix(node, "node-S") }
	return r, r.StartDurableRun()
}

var flowAndTask = []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}, {Module: "m", Name: "task", Type: state.TypeTask}}

// declaredSession is like session, but also stores the targets in the session's row.
func declaredSession(r *rig.Rig, id string, slots int) {
	r.Helper()
	r.Session(id, slots)
	r.OK(&sessions.UpdateSession{Session: id, Targets: flowAndTask})
}

func occupySlots(r *rig.Rig, session string, running int) {
	soft := r.Soft.Sessions[session]
	soft.Running = running
	r.Soft.Sessions[session] = soft
}

func TestLostCallPrefersNonVoter(t *testing.T) {
	t.Parallel()
	crash := func(r *rig.Rig, _ string) { r.OK(&sessions.LoseSession{Session: "S1"}) }
	crashAfter := func(q core.Request) func(*rig.Rig, string) {
		return func(r *rig.Rig, id string) { r.Accepted(q); crash(r, id) }
	}
	for name, c := range map[string]struct {
		fail func(r *rig.Rig, id string)
		want string
	}{
		"node died":     {crash, "W"},
		"lease expired": {func(r *rig.Rig, id string) { r.OK(&sessions.EndLease{Session: "S1", Execution: id}) }, "W"},
		"node restarted": {func(r *rig.Rig, _ string) {
			r.OK(&sessions.OpenSession{Session: "S1b", Project: "p", Workspace: "w", Node: "node-S1", Boot: "2"})
		}, "W"},
		"only the process died":      {func(r *rig.Rig, id string) { r.OK(rig.ProcessDied("S1", id)) }, "S2"},
		"node stopped":               {crashAfter(&sessions.UpdateSession{Session: "S1", Draining: true}), "S2"},
		"non-voter is draining":      {crashAfter(&sessions.UpdateSession{Session: "W", Targets: flowAndTask, Draining: true}), "S2"},
		"non-voter is unresponsive":  {crashAfter(&sessions.RecordContact{Session: "W", Silent: 1}), "S2"},
		"non-voter lacks the module": {crashAfter(&sessions.UpdateSession{Session: "W"}), "S2"},
		"non-voter reconnects after an election": {func(r *rig.Rig, id string) {
			delete(r.Soft.Sessions, "W")
			crash(r, id)
			r.MarkReady("W", r.Workspace())
			r.Drain()
		}, "W"},
		"caller was waiting": {func(r *rig.Rig, id string) {
			r.OK(&calls.AddDependency{Session: "S1", Execution: id, On: []string{r.DurableCall(id, 1, "1", 0)}})
			crash(r, id)
		}, "S2"},
	} {
		t.Run(name, func(t *testing.T) {
			r, root := newVoterRig(t)
			declaredSession(r, "S2", 8)
			declaredSession(r, "W", 8)
			occupySlots(r, "W", 6)
			c.fail(r, root)
			r.WantPlacedOn(rig.Next(root, 1), c.want)
		})
	}
}

func TestLostCallWaitsForBusyNonVoter(t *testing.T) {
	t.Parallel()
	for want, unblock := range map[string]func(*rig.Rig){
		"W":  func(r *rig.Rig) { occupySlots(r, "W", 0) },
		"S2": func(r *rig.Rig) { r.Now = r.Last.RecheckAt },
	} {
		r, root := newVoterRig(t)
		declaredSession(r, "S2", 8)
		declaredSession(r, "W", 1)
		occupySlots(r, "W", 1)
		r.OK(&sessions.LoseSession{Session: "S1"})
		id, deadline := rig.Next(root, 1), r.Now+placement.NonVoterTimeout
		r.Now = deadline - 1
		r.WantPlacedOn(r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID, "S2") // it is not held up
		r.Drain()
		r.WantPlacedOn(id, "")
		if r.Last.RecheckAt != deadline {
			t.Errorf("RecheckAt = %d, want %d", r.Last.RecheckAt, deadline)
		}
		if reason := why.NewExplainer(r.Store.View()).Cause(r.Execution(id), r.Now).Reason; !strings.Contains(reason, "S1 was lost while running it") {
			t.Errorf("the reason is %q", reason)
		}
		unblock(r)
		r.Drain()
		r.WantPlacedOn(id, want)
	}
}

func TestSecondNodeLossNamesTheCall(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		beforeLoss func(r *rig.Rig, session, root string)
		want       string // the suspected target
	}{
		"computing": {func(*rig.Rig, string, string) {}, "flow"},
		"stopped":   {func(r *rig.Rig, s, _ string) { r.OK(&sessions.UpdateSession{Session: s, Draining: true}) }, ""},
		"waiting for a call": {func(r *rig.Rig, s, root string) {
			r.OK(&calls.AddDependency{Session: s, Execution: root, On: []string{r.OK(rig.Call(s, root, 1)).ExecutionID}})
		}, "task"},
		"wait not yet reported":  {func(r *rig.Rig, s, root string) { r.OK(rig.Call(s, root, 1)) }, "task"},
		"question is open":       {func(r *rig.Rig, s, root string) { r.OK(rig.Question(s, root, 1, "q")) }, ""},
		"call has just finished": {finishCallAndAdvance(1), ""},
		"call finished long ago": {finishCallAndAdvance(60_000), "flow"},
	} {
		t.Run(name, func(t *testing.T) {
			r, root := newVoterRig(t)
			check := func(want string) {
				t.Helper()
				var warned, recorded string
				v, first := r.Store.View(), r.Execution(root)
				for e := range v.RunExecutions(first.Run, 0) {
					if len(e.Warnings) > 0 {
						warned += e.Target
					}
				}
				for h := range v.TargetHistories(first.Workspace) {
					if h.Suspect != nil && strings.Join(h.Suspect.NodeNames, " ") == "S1 S2" {
						recorded += h.Target
					}
				}
				if warned != want || recorded != want {
					t.Errorf("warned about %q and recorded %q, want %q", warned, recorded, want)
				}
			}
			c.beforeLoss(r, "S1", root)
			r.OK(&sessions.LoseSession{Session: "S1"})
			check("")
			declaredSession(r, "S2", 8)
			r.Drain()
			c.beforeLoss(r, "S2", rig.Next(root, 1))
			r.OK(&sessions.LoseSession{Session: "S2"})
			check(c.want)
		})
	}
}

// finishCallAndAdvance returns an action that completes a new call, and then advances the clock.
func finishCallAndAdvance(ms int64) func(r *rig.Rig, session, parent string) {
	return func(r *rig.Rig, session, parent string) {
		r.Now++
		c := rig.Call(session, parent, 1)
		c.Arguments = []state.Value{{Data: []byte(`"` + session + `"`)}}
		r.OK(rig.ReportValue(session, r.OK(c).ExecutionID, "1"))
		r.Now += ms
	}
}
