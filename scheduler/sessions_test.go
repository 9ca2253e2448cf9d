package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

func openRequest(session, node, boot string) *OpenSession {
	return &OpenSession{Session: session, Project: "p", Workspace: "w", Node: node, NodeName: node, Boot: boot, Slots: 2,
		Targets: []state.DeclaredTarget{{Module: "m", Name: "task", Type: state.TypeTask}}}
}

func (r *rig) sessionState(id string) string {
	s := r.store.View().Session(id)
	switch {
	case s == nil:
		return "gone"
	case s.State == state.SessionLost:
		return "lost"
	case s.State == state.SessionDraining:
		return "draining"
	}
	return "open"
}

func TestOpenSession(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := r.ok(openRequest("S1", "N1", "1"))
	if w := r.store.View().WorkspaceByName("p", "w"); w == nil || w.ID != a.WorkspaceID {
		t.Errorf("workspace is %+v, response is %+v", w, a)
	}
	_, before := r.store.Digest()
	if b := r.ok(openRequest("S1", "N1", "1")); a != b {
		t.Errorf("the duplicate request returned %+v, want %+v", b, a)
	}
	if _, after := r.store.Digest(); after != before {
		t.Error("a duplicate request changed the state")
	}
	s := r.store.View().Session("S1")
	class := state.Class{Workspace: a.WorkspaceID, Module: "m", Target: "task", Type: state.TypeTask}
	if !s.Serves(class) || s.Slots != 2 || s.OpenedAt != r.now {
		t.Errorf("session is %+v", s)
	}
	r.refused(CodeBadRequest, openRequest("", "N1", "1"))
	r.refused(CodeBadRequest, openRequest("S2", "", "1"))
	bad := openRequest("S2", "N2", "1")
	bad.Workspace = "/"
	r.refused(CodeBadRequest, bad)
}

func TestOpenSessionsOnSameNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		requests []Request
		code     string
		want     map[string]string
	}{
		"a newer boot replaces an older one": {[]Request{openRequest("S1", "N1", "1"), openRequest("S2", "N1", "2")}, "", map[string]string{"S1": "gone", "S2": "open"}},
		"a new session from the same boot":   {[]Request{openRequest("S1", "N1", "1"), openRequest("S2", "N1", "1")}, "", map[string]string{"S1": "gone", "S2": "open"}},
		"another node is unaffected":         {[]Request{openRequest("S1", "N1", "1"), openRequest("S2", "N2", "2")}, "", map[string]string{"S1": "open", "S2": "open"}},
		"a late open from an older boot":     {[]Request{openRequest("S2", "N1", "2"), openRequest("S1", "N1", "1")}, CodeFenced, map[string]string{"S1": "gone", "S2": "open"}},
		"a lost session cannot be reopened":  {[]Request{openRequest("S1", "N1", "1"), &LoseSession{Session: "S1"}, openRequest("S1", "N1", "1")}, CodeFenced, map[string]string{"S1": "gone"}},
		"an older boot after the newer one":  {[]Request{openRequest("S2", "N1", "2"), &LoseSession{Session: "S2"}, openRequest("S1", "N1", "1")}, CodeFenced, map[string]string{"S1": "gone", "S2": "gone"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			replies := r.step(c.requests...)
			code := ""
			if err := replies[len(replies)-1].Err; err != nil {
				code = err.Code
			}
			if code != c.code {
				t.Errorf("last error code is %q, want %q", code, c.code)
			}
			r.drain()
			got := map[string]string{}
			for id := range c.want {
				got[id] = r.sessionState(id)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestUpdateSession(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.ok(openRequest("S1", "N1", "1"))
	r.ok(&UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "new", Name: "t"}}})
	if s := r.store.View().Session("S1"); s.Targets[0].Module != "new" || s.State != state.SessionOpen {
		t.Errorf("session is %+v", s)
	}
	r.ok(&UpdateSession{Session: "S1", Draining: true})
	if got := r.sessionState("S1"); got != "draining" {
		t.Errorf("session is %s", got)
	}
	r.refused(CodeFenced, &UpdateSession{Session: "S9"})
	replies := r.step(&LoseSession{Session: "S1"}, &UpdateSession{Session: "S1"})
	if replies[1].Err == nil || replies[1].Err.Code != CodeFenced {
		t.Errorf("a lost session was updated: %+v", replies[1])
	}
}

func TestDrainingSessionFinishesAssignedWork(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.ok(&UpdateSession{Session: "S1", Draining: true})
	child := r.ok(call("S1", root, 1)).ExecutionID
	if e := r.execution(child); e.Session != "" {
		t.Errorf("a draining session was assigned %s", child)
	}
	r.ok(reportValue("S1", root, "1"))
}

func TestLostSessionIsFencedAndItsWorkAbandoned(t *testing.T) {
	t.Parallel()
	lose := &LoseSession{Session: "S1", Reason: "lease"}
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	ended := r.ok(call("S1", root, 2)).ExecutionID
	r.ok(reportValue("S1", ended, "1"))
	delete(r.soft.Sessions, "S1")
	queued := r.ok(call("S1", root, 3)).ExecutionID
	r.session("S2", 0)
	replies := r.step(lose, reportValue("S1", root, "late"), call("S1", child, 1), lose)
	for _, i := range []int{1, 2} {
		if replies[i].Err == nil || replies[i].Err.Code != CodeFenced {
			t.Errorf("request %d from a lost session returned %+v", i, replies[i])
		}
	}
	want := []string{"lost S1 :0:0", "finished  " + root, "abort S1 " + root, "finished  " + child, "abort S1 " + child}
	if diff := cmp.Diff(want, r.events()); diff != "" {
		t.Error(diff)
	}
	got := [4]string{r.result(root), r.result(child), r.result(ended), r.result(queued)}
	if got != [4]string{"abandoned", "abandoned", "value", "none"} {
		t.Errorf("results %v", got)
	}
	if e := r.execution(root); !strings.HasPrefix(e.Result.Reason, "lease; with retries=") || e.Node != "node-S1" {
		t.Errorf("execution is %+v %+v", e, e.Result)
	}
	if r.sessionState("S1") != "gone" || r.sessionState("S2") != "open" {
		t.Errorf("S1 is %s, S2 is %s", r.sessionState("S1"), r.sessionState("S2"))
	}
	r.refused(CodeFenced, reportValue("S1", root, "later still"))
}

func TestOnlyTheNamedSessionIsLost(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.ok(openRequest("S1", "N1", "2"))
	r.ok(&LoseSession{Session: "S9"})
	if got := r.sessionState("S1"); got != "open" {
		t.Errorf("session is %s", got)
	}
}

func TestLargeLostSessionIsSweptInBoundedEntries(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	s := r.soft.Sessions["S1"]
	s.Running = -10_000 // all executions are waiting
	r.soft.Sessions["S1"] = s
	r.createDescendants(root, 1_500, false)
	r.step(&LoseSession{Session: "S1", Reason: string(make([]byte, 4<<10))}) // a long reason does not stop the sweep
	for batches := 1; r.sessionState("S1") != "gone"; batches++ {
		if batches == 60 {
			t.Fatal("the sweep does not finish")
		}
		if !r.last.More {
			t.Fatalf("batch %d: the sweep makes no progress", batches)
		}
		r.step()
	}
	for e := range r.store.View().RunExecutions(r.execution(root).Run, 0) {
		if e.Session != "" && r.result(e.ID().String()) != "abandoned" {
			t.Fatalf("%s has result %s", e.ID(), r.result(e.ID().String()))
		}
	}
}

func TestSessionLostDuringCancellation(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.step(r.cancel(root), &LoseSession{Session: "S1"})
	r.drain()
	if got := r.result(child); got != "cancelled" {
		t.Errorf("result is %s, want cancelled", got)
	}
}
