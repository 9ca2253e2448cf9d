package packs_test

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// expireUnused lets some days pass, with a retention of ten days.
func expireUnused(r *rig.Rig, days int) {
	for range days {
		r.Now += core.DayMillis
		r.Step()
		for _, request := range packs.FindUnused(r.Store.View(), r.Now, 10*core.DayMillis) {
			for done := false; !done; {
				done = r.OK(request).Ended
			}
		}
	}
}

func TestInvalidTokensExpireAfterTheirRuns(t *testing.T) {
	t.Parallel()
	r, ids := rig.New(t), map[string]string{}
	r.Session("S1", 8)
	names := []string{"first", "valid", "revoked", "used"}
	for i, name := range names {
		r.Now++
		ids[name] = r.OK(&auth.CreateToken{Hash: fmt.Sprintf("%064x", i), Role: core.RoleAdmin, Workspaces: []string{query.AllWorkspaces}}).TokenID
	}
	run := r.OK(&scheduler.Authenticated{By: core.TokenPrincipal(r.Store.View().Token(ids["used"])), Request: rig.SubmitRun(r.Workspace(), r.Now)})
	r.Step(&auth.RevokeToken{Token: ids["first"]}, &auth.RevokeToken{Token: ids["revoked"]}, &auth.RevokeToken{Token: ids["used"]})
	after := func(days int, want string) {
		t.Helper()
		expireUnused(r, days)
		var got []string
		for _, name := range names {
			if r.Store.View().Token(ids[name]) != nil {
				got = append(got, name)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("the tokens are %v, want %s", got, want)
		}
	}
	after(10, "[first valid revoked used]")
	after(20, "[first valid used]")
	r.OK(rig.ReportValue("S1", run.IDs().ExecutionID, "1"))
	r.OK(r.PackRequest("P", run.IDs().RunID))
	after(10, "[first valid used]")
	after(1, "[first valid]")
}

func TestArchivedWorkspacesExpireAfterTheirRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	first := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "first"}).WorkspaceID
	r.Now++
	r.Session("S1", 8)
	w, run := r.Workspace(), finishedRun(r)
	r.OK(r.PackRequest("P", run))
	for i := range 2 * packs.UnusedBatchSize {
		r.OK(&settings.PutSetting{Name: state.ScopedName(state.SettingKeepRuns, w, fmt.Sprint("m/flow", i)), Value: 1})
	}
	r.Step(&workspaces.ArchiveWorkspace{Workspace: w}, &workspaces.ArchiveWorkspace{Workspace: first})
	if expireUnused(r, 20); r.Store.View().Workspace(w) == nil {
		t.Fatal("a workspace with an archived run was deleted")
	}
	r.OK(&packs.DeletePackedRuns{Pack: "P", Runs: []string{run}})
	expireUnused(r, 1)
	v := r.Store.View()
	if v.Workspace(w) != nil || v.Workspace(first) == nil || !query.IsDeleted(v, run) {
		t.Errorf("the workspaces are %+v and %+v; IsDeleted() = %v", v.Workspace(w), v.Workspace(first), query.IsDeleted(v, run))
	}
	for row := range v.WorkspaceLeftovers(w) {
		t.Errorf("%+v remains", row)
	}
}
