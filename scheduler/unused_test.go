package scheduler

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// expireUnused lets some days pass, with a retention of ten days.
func (r *rig) expireUnused(days int) {
	for range days {
		r.now += dayMillis
		r.step()
		for _, request := range FindUnused(r.store.View(), r.now, 10*dayMillis) {
			for done := false; !done; {
				done = r.ok(request).Ended
			}
		}
	}
}

func TestInvalidTokensExpireAfterTheirRuns(t *testing.T) {
	t.Parallel()
	r, ids := newRig(t), map[string]string{}
	r.session("S1", 8)
	names := []string{"first", "valid", "revoked", "used"}
	for i, name := range names {
		r.now++
		ids[name] = r.ok(&CreateToken{Hash: fmt.Sprintf("%064x", i), Role: RoleAdmin, Workspaces: []string{AllWorkspaces}}).TokenID
	}
	run := r.ok(&Authenticated{By: TokenPrincipal(r.store.View().Token(ids["used"])), Request: submitRun(r.workspace(), r.now)})
	r.step(&RevokeToken{ids["first"]}, &RevokeToken{ids["revoked"]}, &RevokeToken{ids["used"]})
	after := func(days int, want string) {
		t.Helper()
		r.expireUnused(days)
		var got []string
		for _, name := range names {
			if r.store.View().Token(ids[name]) != nil {
				got = append(got, name)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("the tokens are %v, want %s", got, want)
		}
	}
	after(10, "[first valid revoked used]")
	after(20, "[first valid used]")
	r.ok(reportValue("S1", run.ExecutionID, "1"))
	r.ok(r.packRequest("P", run.RunID))
	after(10, "[first valid used]")
	after(1, "[first valid]")
}

func TestArchivedWorkspacesExpireAfterTheirRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	first := r.ok(&CreateWorkspace{Project: "p", Name: "first"}).WorkspaceID
	r.now++
	r.session("S1", 8)
	w, run := r.workspace(), r.finishedRun()
	r.ok(r.packRequest("P", run))
	for i := range 2 * unusedBatchSize {
		r.ok(&PutSetting{Name: state.ScopedName(state.SettingKeepRuns, w, fmt.Sprint("m/flow", i)), Value: 1})
	}
	r.step(&ArchiveWorkspace{Workspace: w}, &ArchiveWorkspace{Workspace: first})
	if r.expireUnused(20); r.store.View().Workspace(w) == nil {
		t.Fatal("a workspace with an archived run was deleted")
	}
	r.ok(&DeletePackedRuns{Pack: "P", Runs: []string{run}})
	r.expireUnused(1)
	v := r.store.View()
	if v.Workspace(w) != nil || v.Workspace(first) == nil || !IsDeleted(v, run) {
		t.Errorf("the workspaces are %+v and %+v; IsDeleted() = %v", v.Workspace(w), v.Workspace(first), IsDeleted(v, run))
	}
	for row := range v.WorkspaceLeftovers(w) {
		t.Errorf("%+v remains", row)
	}
}
