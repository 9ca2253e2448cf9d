package sessions_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
)

func TestOpenSession(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	a := r.OK(rig.OpenRequest("S1", "N1", "1"))
	if w := r.Store.View().WorkspaceByName("p", "w"); w == nil || w.ID != a.WorkspaceID {
		t.Errorf("workspace is %+v, response is %+v", w, a)
	}
	_, before := r.Store.Digest()
	if b := r.OK(rig.OpenRequest("S1", "N1", "1")); a != b {
		t.Errorf("the duplicate request returned %+v, want %+v", b, a)
	}
	if _, after := r.Store.Digest(); after != before {
		t.Error("a duplicate request changed the state")
	}
	s := r.Store.View().Session("S1")
	class := state.Class{Workspace: a.WorkspaceID, Module: "m", Target: "task", Type: state.TypeTask}
	if !s.Serves(class) || s.Slots != 2 || s.OpenedAt != r.Now {
		t.Errorf("session is %+v", s)
	}
	r.Refused(core.CodeBadRequest, rig.OpenRequest("", "N1", "1"))
	r.Refused(core.CodeBadRequest, rig.OpenRequest("S2", "", "1"))
	bad := rig.OpenRequest("S2", "N2", "1")
	bad.Workspace = "/"
	r.Refused(core.CodeBadRequest, bad)
}

func TestOpenSessionsOnSameNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		requests []core.Request
		code     string
		want     map[string]string
	}{
		"a newer boot replaces an older one": {[]core.Request{rig.OpenRequest("S1", "N1", "1"), rig.OpenRequest("S2", "N1", "2")}, "", map[string]string{"S1": "gone", "S2": "open"}},
		"a new session from the same boot":   {[]core.Request{rig.OpenRequest("S1", "N1", "1"), rig.OpenRequest("S2", "N1", "1")}, "", map[string]string{"S1": "gone", "S2": "open"}},
		"another node is unaffected":         {[]core.Request{rig.OpenRequest("S1", "N1", "1"), rig.OpenRequest("S2", "N2", "2")}, "", map[string]string{"S1": "open", "S2": "open"}},
		"a late open from an older boot":     {[]core.Request{rig.OpenRequest("S2", "N1", "2"), rig.OpenRequest("S1", "N1", "1")}, core.CodeFenced, map[string]string{"S1": "gone", "S2": "open"}},
		"a lost session cannot be reopened":  {[]core.Request{rig.OpenRequest("S1", "N1", "1"), &sessions.LoseSession{Session: "S1"}, rig.OpenRequest("S1", "N1", "1")}, core.CodeFenced, map[string]string{"S1": "gone"}},
		"an older boot after the newer one":  {[]core.Request{rig.OpenRequest("S2", "N1", "2"), &sessions.LoseSession{Session: "S2"}, rig.OpenRequest("S1", "N1", "1")}, core.CodeFenced, map[string]string{"S1": "gone", "S2": "gone"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			replies := r.Step(c.requests...)
			code := ""
			if err := replies[len(replies)-1].Err; err != nil {
				code = err.Code
			}
			if code != c.code {
				t.Errorf("last error code is %q, want %q", code, c.code)
			}
			r.Drain()
			got := map[string]string{}
			for id := range c.want {
				got[id] = r.SessionState(id)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestUpdateSession(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OK(rig.OpenRequest("S1", "N1", "1"))
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "new", Name: "t"}}})
	if s := r.Store.View().Session("S1"); s.Targets[0].Module != "new" || s.State != state.SessionOpen {
		t.Errorf("session is %+v", s)
	}
	r.OK(&sessions.UpdateSession{Session: "S1", Draining: true})
	if got := r.SessionState("S1"); got != "draining" {
		t.Errorf("session is %s", got)
	}
	r.Refused(core.CodeFenced, &sessions.UpdateSession{Session: "S9"})
	replies := r.Step(&sessions.LoseSession{Session: "S1"}, &sessions.UpdateSession{Session: "S1"})
	if replies[1].Err == nil || replies[1].Err.Code != core.CodeFenced {
		t.Errorf("a lost session was updated: %+v", replies[1])
	}
}

func TestDrainingSessionFinishesAssignedWork(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.OK(&sessions.UpdateSession{Session: "S1", Draining: true})
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	if e := r.Execution(child); e.Session != "" {
		t.Errorf("a draining session was assigned %s", child)
	}
	r.OK(rig.ReportValue("S1", root, "1"))
}

func TestLostSessionIsFencedAndItsWorkAbandoned(t *testing.T) {
	t.Parallel()
	lose := &sessions.LoseSession{Session: "S1", Reason: "lease"}
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	ended := r.OK(rig.Call("S1", root, 2)).ExecutionID
	r.OK(rig.ReportValue("S1", ended, "1"))
	delete(r.Soft.Sessions, "S1")
	queued := r.OK(rig.Call("S1", root, 3)).ExecutionID
	r.Session("S2", 0)
	replies := r.Step(lose, rig.ReportValue("S1", root, "late"), rig.Call("S1", child, 1), lose)
	for _, i := range []int{1, 2} {
		if replies[i].Err == nil || replies[i].Err.Code != core.CodeFenced {
			t.Errorf("request %d from a lost session returned %+v", i, replies[i])
		}
	}
	want := []string{"lost S1 :0:0", "finished  " + root, "abort S1 " + root, "finished  " + child, "abort S1 " + child}
	if diff := cmp.Diff(want, r.Events()); diff != "" {
		t.Error(diff)
	}
	got := [4]string{r.Result(root), r.Result(child), r.Result(ended), r.Result(queued)}
	if got != [4]string{"abandoned", "abandoned", "value", "none"} {
		t.Errorf("results %v", got)
	}
	if e := r.Execution(root); !strings.HasPrefix(e.Result.Reason, "lease; with retries=") || e.Node != "node-S1" {
		t.Errorf("execution is %+v %+v", e, e.Result)
	}
	if r.SessionState("S1") != "gone" || r.SessionState("S2") != "open" {
		t.Errorf("S1 is %s, S2 is %s", r.SessionState("S1"), r.SessionState("S2"))
	}
	r.Refused(core.CodeFenced, rig.ReportValue("S1", root, "later still"))
}

func TestOnlyTheNamedSessionIsLost(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OK(rig.OpenRequest("S1", "N1", "2"))
	r.OK(&sessions.LoseSession{Session: "S9"})
	if got := r.SessionState("S1"); got != "open" {
		t.Errorf("session is %s", got)
	}
}

func TestLargeLostSessionIsSweptInBoundedEntries(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	s := r.Soft.Sessions["S1"]
	s.Running = -10_000 // all executions are waiting
	r.Soft.Sessions["S1"] = s
	r.CreateDescendants(root, 1_500, false)
	r.Step(&sessions.LoseSession{Session: "S1", Reason: string(make([]byte, 4<<10))}) // a long reason does not stop the sweep
	for batches := 1; r.SessionState("S1") != "gone"; batches++ {
		if batches == 60 {
			t.Fatal("the sweep does not finish")
		}
		if !r.Last.More {
			t.Fatalf("batch %d: the sweep makes no progress", batches)
		}
		r.Step()
	}
	for e := range r.Store.View().RunExecutions(r.Execution(root).Run, 0) {
		if e.Session != "" && r.Result(e.ID().String()) != "abandoned" {
			t.Fatalf("%s has result %s", e.ID(), r.Result(e.ID().String()))
		}
	}
}

func TestSessionLostDuringCancellation(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.Step(r.Cancel(root), &sessions.LoseSession{Session: "S1"})
	r.Drain()
	if got := r.Result(child); got != "cancelled" {
		t.Errorf("result is %s, want cancelled", got)
	}
}
