package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// newVoterRig starts a durable run on S1. The nodes of sessions that start with S are voters.
func newVoterRig(t *testing.T) (r *rig, root string) {
	r = newRig(t)
	r.soft.IsVoter = func(node string) bool { return strings.HasPrefix(node, "node-S") }
	return r, r.startDurableRun()
}

var flowAndTask = []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}, {Module: "m", Name: "task", Type: state.TypeTask}}

// declaredSession is like session, but also stores the targets in the session's row.
func (r *rig) declaredSession(id string, slots int) {
	r.Helper()
	r.session(id, slots)
	r.ok(&UpdateSession{Session: id, Targets: flowAndTask})
}

func (r *rig) occupySlots(session string, running int) {
	soft := r.soft.Sessions[session]
	soft.Running = running
	r.soft.Sessions[session] = soft
}

func (r *rig) wantPlacedOn(id, session string) {
	r.Helper()
	if got := r.execution(id).Session; got != session {
		r.Fatalf("%s is on %q, want %q", id, got, session)
	}
}

func TestLostCallPrefersNonVoter(t *testing.T) {
	t.Parallel()
	crash := func(r *rig, _ string) { r.ok(&LoseSession{Session: "S1"}) }
	crashAfter := func(q Request) func(*rig, string) {
		return func(r *rig, id string) { r.ok(q); crash(r, id) }
	}
	for name, c := range map[string]struct {
		fail func(r *rig, id string)
		want string
	}{
		"node died":     {crash, "W"},
		"lease expired": {func(r *rig, id string) { r.ok(&EndLease{Session: "S1", Execution: id}) }, "W"},
		"node restarted": {func(r *rig, _ string) {
			r.ok(&OpenSession{Session: "S1b", Project: "p", Workspace: "w", Node: "node-S1", Boot: "2"})
		}, "W"},
		"only the process died":      {func(r *rig, id string) { r.ok(processDied("S1", id)) }, "S2"},
		"node stopped":               {crashAfter(&UpdateSession{Session: "S1", Draining: true}), "S2"},
		"non-voter is draining":      {crashAfter(&UpdateSession{Session: "W", Targets: flowAndTask, Draining: true}), "S2"},
		"non-voter is unresponsive":  {crashAfter(&RecordContact{Session: "W", Silent: 1}), "S2"},
		"non-voter lacks the module": {crashAfter(&UpdateSession{Session: "W"}), "S2"},
		"non-voter reconnects after an election": {func(r *rig, id string) {
			delete(r.soft.Sessions, "W")
			crash(r, id)
			r.markReady("W", r.workspace())
			r.drain()
		}, "W"},
		"caller was waiting": {func(r *rig, id string) {
			r.ok(&AddDependency{Session: "S1", Execution: id, On: []string{r.durableCall(id, 1, "1", 0)}})
			crash(r, id)
		}, "S2"},
	} {
		t.Run(name, func(t *testing.T) {
			r, root := newVoterRig(t)
			r.declaredSession("S2", 8)
			r.declaredSession("W", 8)
			r.occupySlots("W", 6)
			schema := r.store.View().Schema()
			c.fail(r, root)
			r.wantPlacedOn(next(root, 1), c.want)
			r.wantSchema(schema)
		})
	}
}

func TestLostCallWaitsForBusyNonVoter(t *testing.T) {
	t.Parallel()
	for want, unblock := range map[string]func(*rig){
		"W":  func(r *rig) { r.occupySlots("W", 0) },
		"S2": func(r *rig) { r.now = r.last.RecheckAt },
	} {
		r, root := newVoterRig(t)
		r.declaredSession("S2", 8)
		r.declaredSession("W", 1)
		r.occupySlots("W", 1)
		r.ok(&LoseSession{Session: "S1"})
		id, deadline := next(root, 1), r.now+nonVoterTimeout
		r.now = deadline - 1
		r.wantPlacedOn(r.ok(submitRun(r.workspace(), r.now)).ExecutionID, "S2") // it is not held up
		r.drain()
		r.wantPlacedOn(id, "")
		if r.last.RecheckAt != deadline {
			t.Errorf("RecheckAt = %d, want %d", r.last.RecheckAt, deadline)
		}
		if reason := NewExplainer(r.store.View()).cause(r.execution(id), r.now).Reason; !strings.Contains(reason, "S1 was lost while running it") {
			t.Errorf("the reason is %q", reason)
		}
		unblock(r)
		r.drain()
		r.wantPlacedOn(id, want)
	}
}

func TestSecondNodeLossNamesTheCall(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		beforeLoss func(r *rig, session, root string)
		want       string // the suspected target
	}{
		"computing": {func(*rig, string, string) {}, "flow"},
		"stopped":   {func(r *rig, s, _ string) { r.ok(&UpdateSession{Session: s, Draining: true}) }, ""},
		"waiting for a call": {func(r *rig, s, root string) {
			r.ok(&AddDependency{Session: s, Execution: root, On: []string{r.ok(call(s, root, 1)).ExecutionID}})
		}, "task"},
		"wait not yet reported":  {func(r *rig, s, root string) { r.ok(call(s, root, 1)) }, "task"},
		"call has just finished": {finishCallAndAdvance(1), ""},
		"call finished long ago": {finishCallAndAdvance(60_000), "flow"},
	} {
		t.Run(name, func(t *testing.T) {
			r, root := newVoterRig(t)
			check := func(want string) {
				t.Helper()
				var warned, recorded string
				v, first := r.store.View(), r.execution(root)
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
			r.ok(&LoseSession{Session: "S1"})
			check("")
			r.declaredSession("S2", 8)
			r.drain()
			c.beforeLoss(r, "S2", next(root, 1))
			r.ok(&LoseSession{Session: "S2"})
			check(c.want)
		})
	}
}

// finishCallAndAdvance returns an action that completes a new call, and then advances the clock.
func finishCallAndAdvance(ms int64) func(r *rig, session, parent string) {
	return func(r *rig, session, parent string) {
		r.now++
		c := call(session, parent, 1)
		c.Arguments = []state.Value{{Data: []byte(`"` + session + `"`)}}
		r.ok(reportValue(session, r.ok(c).ExecutionID, "1"))
		r.now += ms
	}
}
