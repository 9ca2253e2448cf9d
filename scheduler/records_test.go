package scheduler_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestCreateWorkspace(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	a := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "team/dev_1"})
	if b := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "team/dev_1", Ensure: true}); a != b {
		t.Errorf("ensured %+v, want %+v", b, a)
	}
	if b := r.OK(&workspaces.CreateWorkspace{Project: "q", Name: "team/dev_1"}); a == b {
		t.Error("two projects share a workspace")
	}
	r.Refused(core.CodeBadRequest, &workspaces.CreateWorkspace{Project: "p", Name: "team/dev_1"})
	if d := r.Last.Replies[0].Err.Details["name"]; d != "exists" {
		t.Errorf("details %q", d)
	}
	for _, name := range []string{"", "/", "a/", "/a", "a//b", "a b", "ä", "a.b", string(make([]byte, 201))} {
		r.Refused(core.CodeBadRequest, &workspaces.CreateWorkspace{Project: "p", Name: name, Ensure: true})
	}
}

func TestRecordMember(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OK(&membership.RecordMember{ID: "N1", Name: "a"})
	r.Now++
	r.OK(&membership.RecordMember{ID: "N1", Name: "b"})
	if m := r.Store.View().Member("N1"); m.Name != "b" || m.JoinedAt != rig.Start {
		t.Errorf("member is %+v", m)
	}
	_, before := r.Store.Digest()
	r.OK(&membership.RecordMember{ID: "N1", Name: "b"})
	if _, after := r.Store.Digest(); after != before {
		t.Error("a no-op request changed the state")
	}
}

// A member is marked unreachable from the first such report until it is reachable again.
func TestMemberIsUnreachable(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OK(&membership.RecordMember{ID: "N1", Name: "a"})
	unreachableSince := func() int64 { return r.Store.View().Member("N1").UnreachableSince }
	r.Now++
	r.OK(&membership.RecordMember{ID: "N1", Name: "a", Away: true})
	first := r.Now
	r.Now++
	r.OK(&membership.RecordMember{ID: "N1", Name: "a", Away: true})
	if unreachableSince() != first {
		t.Errorf("unreachable since %d, want %d", unreachableSince(), first)
	}
	r.OK(&membership.RecordMember{ID: "N1", Name: "a"})
	if unreachableSince() != 0 {
		t.Errorf("the member has reconnected, but is still marked unreachable since %d", unreachableSince())
	}
}

// A node that is being removed keeps its sessions until it has left, unless its machine is off.
func TestRetireMember(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Refused(core.CodeNotFound, &membership.RetireMember{ID: "N1"})
	r.OK(&membership.RecordMember{ID: "N1", Name: "a"})
	r.Workspace()
	r.OK(&sessions.OpenSession{Session: "S9", Project: "p", Workspace: "w", Node: "N1", NodeName: "a", Boot: "b", Slots: 1})
	sessionState := func() state.SessionState {
		if s := r.Store.View().Session("S9"); s != nil {
			return s.State
		}
		return state.SessionLost
	}
	r.OK(&membership.RetireMember{ID: "N1"})
	first := r.Now
	if m := r.Store.View().Member("N1"); m.LeavingAt != first || m.Removed || m.Destroyed || sessionState() != state.SessionOpen {
		t.Errorf("member is %+v, its session is in state %d", m, sessionState())
	}
	r.Now++
	r.OK(&membership.RetireMember{ID: "N1", Destroyed: true})
	if m := r.Store.View().Member("N1"); m.LeavingAt != first || !m.Destroyed || sessionState() != state.SessionLost {
		t.Errorf("member is %+v, its session is in state %d", m, sessionState())
	}
	r.OK(&membership.RemoveMember{ID: "N1"})
	r.OK(&membership.RetireMember{ID: "N1"}) // a retry after the response to the removal was lost
}

// A removal can be undone until the node has left, even while the leader is about to release it.
func TestKeepMember(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Refused(core.CodeNotFound, &membership.KeepMember{ID: "N1"})
	r.OK(&membership.RecordMember{ID: "N1", Name: "a"})
	r.OK(&membership.RetireMember{ID: "N1", Destroyed: true})
	r.OK(&membership.KeepMember{ID: "N1"})
	r.OK(&membership.RemoveMember{ID: "N1", Retired: true})
	if m := r.Store.View().Member("N1"); m.LeavingAt != 0 || m.Removed || m.Destroyed {
		t.Errorf("member is %+v", m)
	}
	r.OK(&membership.RetireMember{ID: "N1"})
	r.OK(&membership.RemoveMember{ID: "N1", Retired: true})
	r.Refused(core.CodeBadRequest, &membership.KeepMember{ID: "N1"})
}

func TestRemoveMember(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Refused(core.CodeNotFound, &membership.RemoveMember{ID: "N1"})
	r.OK(&membership.RecordMember{ID: "N1", Name: "a"})
	r.OK(&membership.RemoveMember{ID: "N1"})
	if m := r.Store.View().Member("N1"); !m.Removed || m.Name != "a" || m.JoinedAt != rig.Start {
		t.Errorf("member is %+v", m)
	}
	_, before := r.Store.Digest()
	r.OK(&membership.RemoveMember{ID: "N1"})
	if _, after := r.Store.Digest(); after != before {
		t.Error("a no-op request changed the state")
	}
	r.Refused(core.CodeFenced, &membership.RecordMember{ID: "N1", Name: "a"})
}
