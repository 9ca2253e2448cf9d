package auth_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func startAtDesk(r *rig.Rig, principal core.Principal, workspace string) core.Response {
	r.Helper()
	r.Now++
	return r.OK(&scheduler.Authenticated{By: principal, Request: &auth.StartAtDesk{RequestID: rig.SubmitRun(workspace, r.Now).RequestID, Workspace: workspace, Module: "m", Target: "flow"}})
}

var deskUser = core.Principal{User: "ann", Role: "desk:office", Workspaces: []string{query.AllWorkspaces}}

func TestDeskRolesAllowNothingElse(t *testing.T) {
	t.Parallel()
	for role, valid := range map[string]bool{"desk:office": true, "desk:a,b": true, "link:a.b/c": true, "desk": false, "desk:": false, "desk:a,": false, "desk:*": false, "link:a": false} {
		p := core.Principal{Role: role}
		if core.Roles[role] != nil || p.Allows(core.RoleDesk) != valid || len(core.RolePermissions(role)) > 1 {
			t.Errorf("%s allows %v", role, core.RolePermissions(role))
		}
	}
	r := rig.New(t)
	token := func(role string, expiresAt int64) *auth.CreateToken {
		return &auth.CreateToken{Hash: strings.Repeat("ab", 32), Role: role, Workspaces: []string{query.AllWorkspaces}, ExpiresAt: expiresAt}
	}
	r.Refused(core.CodeBadRequest, token("link:m/flow", 0))
	r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: deskUser, Request: rig.SubmitRun(r.Workspace(), r.Now)})
}

func TestDeskSendsOneEmailWhenRunEnds(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	run := startAtDesk(r, deskUser, r.Workspace()).IDs().RunID
	other := deskUser
	other.User = "bob"
	r.Refused(core.CodeNotFound, &scheduler.Authenticated{By: other, Request: &auth.RequestMail{Run: run, To: "bob@example.com"}})
	r.Refused(core.CodeNotFound, &scheduler.Authenticated{By: other, Request: &auth.StopAtDesk{Run: run}})
	notifications := func(to string) []*state.Notification {
		r.OK(&scheduler.Authenticated{By: deskUser, Request: &auth.RequestMail{Run: run, To: to}})
		r.OK(&alerts.EvaluateAlerts{})
		return slices.Collect(r.Store.View().Notifications())
	}
	if emails := notifications("typo@example.com"); len(emails) > 0 {
		t.Fatal("an email was sent before the run ended")
	}
	r.OK(&scheduler.Authenticated{By: deskUser, Request: &auth.StopAtDesk{Run: run}})
	notifications("ann@example.com")
	var mail alerts.DeskMail
	if all := notifications("again@example.com"); len(all) != 1 || json.Unmarshal(all[0].Content, &mail) != nil || mail != (alerts.DeskMail{To: "ann@example.com", Workflow: "flow", Ending: "was stopped"}) {
		t.Errorf("%d emails, %+v", len(all), mail)
	}
}

func TestDeskPrunesOldRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	withMail := startAtDesk(r, deskUser, w).IDs().RunID
	r.OK(&scheduler.Authenticated{By: deskUser, Request: &auth.RequestMail{Run: withMail, To: "ann@example.com"}})
	for range auth.MaxDeskRuns + 5 {
		startAtDesk(r, deskUser, w)
	}
	if runs := auth.ListDeskRuns(r.Store.View(), deskUser.Owner()); len(runs) != auth.MaxDeskRuns+1 || runs[auth.MaxDeskRuns].Run != withMail {
		t.Errorf("%d runs are retained", len(runs))
	}
	r.Now += auth.DeskRetention
	startAtDesk(r, core.Unlimited("another"), w)
	if runs := auth.ListDeskRuns(r.Store.View(), deskUser.Owner()); len(runs) != 1 {
		t.Errorf("%d old runs are retained", len(runs))
	}
}

func TestDeskNeverSharesResultsAcrossArguments(t *testing.T) {
	t.Parallel()
	for _, cache := range []state.Cache{{All: true}, {Params: []int{0}}} {
		r := rig.New(t)
		w := r.Workspace()
		options := state.Options{Cache: &cache, Defer: &state.Params{All: true}, Delay: 1000}
		r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow", Options: options}}}}})
		run := startAtDesk(r, deskUser, w).IDs().RunID
		if s := r.Store.View().Step(state.StepID{Run: run, Number: 1}); s.DeferKey != "" || (s.CacheKey != "") != cache.All || s.Delay != 1000 {
			t.Errorf("with %+v, the step is %+v", cache, s)
		}
	}
}

func TestLinkHoldersShareEmailRateLimit(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	request := func(principal core.Principal) *scheduler.Authenticated {
		return &scheduler.Authenticated{By: principal,
			Request: &auth.RequestMail{Run: startAtDesk(r, principal, w).IDs().RunID, To: "ann@example.com"}}
	}
	holder := core.Principal{User: "adviser", Role: "link:m/flow", Workspaces: []string{query.AllWorkspaces}}
	for range auth.MaxDeskEmails {
		holder.Visitor += "x"
		first := request(holder)
		r.OK(first)
		r.OK(first) // a duplicate sends no second email
	}
	holder.Visitor = "new"
	last := request(holder)
	r.Refused(core.CodeRateLimited, last)
	r.OK(request(deskUser))
	r.Now += auth.EmailWindow
	r.OK(last)
}
