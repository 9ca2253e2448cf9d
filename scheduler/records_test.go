package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestCreateWorkspace(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := r.ok(&CreateWorkspace{Project: "p", Name: "team/dev_1"})
	if b := r.ok(&CreateWorkspace{Project: "p", Name: "team/dev_1", Ensure: true}); a != b {
		t.Errorf("ensured %+v, want %+v", b, a)
	}
	if b := r.ok(&CreateWorkspace{Project: "q", Name: "team/dev_1"}); a == b {
		t.Error("two projects share a workspace")
	}
	r.refused(CodeBadRequest, &CreateWorkspace{Project: "p", Name: "team/dev_1"})
	if d := r.last.Replies[0].Err.Details["name"]; d != "exists" {
		t.Errorf("details %q", d)
	}
	for _, name := range []string{"", "/", "a/", "/a", "a//b", "a b", "ä", "a.b", string(make([]byte, 201))} {
		r.refused(CodeBadRequest, &CreateWorkspace{Project: "p", Name: name, Ensure: true})
	}
}

func TestPutSetting(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.ok(&PutSetting{Name: state.SettingVoters, Value: 3, Seed: true})
	r.ok(&PutSetting{Name: state.SettingVoters, Value: 7, Seed: true}) // already has a value
	if v := r.store.View().Setting(state.SettingVoters, 0); v != 3 {
		t.Errorf("voters %d, want 3", v)
	}
	r.ok(&PutSetting{Name: state.SettingVoters, Value: 9})
	if v := r.store.View().Setting(state.SettingVoters, 0); v != 9 {
		t.Errorf("voters %d, want 9", v)
	}
	r.refused(CodeBadRequest, &PutSetting{Name: "nonsense", Value: 1})
	for name, limit := range settingRanges {
		r.refused(CodeBadRequest, &PutSetting{Name: name, Value: limit[0] - 1})
		r.refused(CodeBadRequest, &PutSetting{Name: name, Value: limit[1] + 1})
		r.ok(&PutSetting{Name: name, Value: limit[0]})
		r.ok(&PutSetting{Name: name, Value: limit[1]})
	}
}

func TestRecordMember(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.ok(&RecordMember{ID: "N1", Name: "a"})
	r.now++
	r.ok(&RecordMember{ID: "N1", Name: "b"})
	if m := r.store.View().Member("N1"); m.Name != "b" || m.JoinedAt != start {
		t.Errorf("member is %+v", m)
	}
	_, before := r.store.Digest()
	r.ok(&RecordMember{ID: "N1", Name: "b"})
	if _, after := r.store.Digest(); after != before {
		t.Error("a no-op request changed the state")
	}
}

// A member is marked unreachable from the first such report until it is reachable again.
func TestMemberIsUnreachable(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.ok(&RecordMember{ID: "N1", Name: "a"})
	unreachableSince := func() int64 { return r.store.View().Member("N1").UnreachableSince }
	r.now++
	r.ok(&RecordMember{ID: "N1", Name: "a", Away: true})
	first := r.now
	r.now++
	r.ok(&RecordMember{ID: "N1", Name: "a", Away: true})
	if unreachableSince() != first {
		t.Errorf("unreachable since %d, want %d", unreachableSince(), first)
	}
	r.ok(&RecordMember{ID: "N1", Name: "a"})
	if unreachableSince() != 0 {
		t.Errorf("the member has reconnected, but is still marked unreachable since %d", unreachableSince())
	}
}

// A node that is being removed keeps its sessions until it has left, unless its machine is off.
func TestRetireMember(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.refused(CodeNotFound, &RetireMember{ID: "N1"})
	r.ok(&RecordMember{ID: "N1", Name: "a"})
	r.workspace()
	r.ok(&OpenSession{Session: "S9", Project: "p", Workspace: "w", Node: "N1", NodeName: "a", Boot: "b", Slots: 1})
	sessionState := func() state.SessionState {
		if s := r.store.View().Session("S9"); s != nil {
			return s.State
		}
		return state.SessionLost
	}
	r.ok(&RetireMember{ID: "N1"})
	first := r.now
	if m := r.store.View().Member("N1"); m.LeavingAt != first || m.Removed || m.Destroyed || sessionState() != state.SessionOpen {
		t.Errorf("member is %+v, its session is in state %d", m, sessionState())
	}
	r.now++
	r.ok(&RetireMember{ID: "N1", Destroyed: true})
	if m := r.store.View().Member("N1"); m.LeavingAt != first || !m.Destroyed || sessionState() != state.SessionLost {
		t.Errorf("member is %+v, its session is in state %d", m, sessionState())
	}
	r.ok(&RemoveMember{ID: "N1"})
	r.ok(&RetireMember{ID: "N1"}) // a retry after the response to the removal was lost
}

// A removal can be undone until the node has left, even while the leader is about to release it.
func TestKeepMember(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.refused(CodeNotFound, &KeepMember{ID: "N1"})
	r.ok(&RecordMember{ID: "N1", Name: "a"})
	r.ok(&RetireMember{ID: "N1", Destroyed: true})
	r.ok(&KeepMember{ID: "N1"})
	r.ok(&RemoveMember{ID: "N1", Retired: true})
	if m := r.store.View().Member("N1"); m.LeavingAt != 0 || m.Removed || m.Destroyed {
		t.Errorf("member is %+v", m)
	}
	r.ok(&RetireMember{ID: "N1"})
	r.ok(&RemoveMember{ID: "N1", Retired: true})
	r.refused(CodeBadRequest, &KeepMember{ID: "N1"})
}

func TestRemoveMember(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.refused(CodeNotFound, &RemoveMember{ID: "N1"})
	r.ok(&RecordMember{ID: "N1", Name: "a"})
	r.ok(&RemoveMember{ID: "N1"})
	if m := r.store.View().Member("N1"); !m.Removed || m.Name != "a" || m.JoinedAt != start {
		t.Errorf("member is %+v", m)
	}
	_, before := r.store.Digest()
	r.ok(&RemoveMember{ID: "N1"})
	if _, after := r.store.Digest(); after != before {
		t.Error("a no-op request changed the state")
	}
	r.refused(CodeFenced, &RecordMember{ID: "N1", Name: "a"})
}
