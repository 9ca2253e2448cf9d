package scheduler

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func (r *rig) startAtDesk(principal Principal, workspace string) Response {
	r.Helper()
	r.now++
	return r.ok(&Authenticated{By: principal, Request: &StartAtDesk{RequestID: submitRun(workspace, r.now).RequestID, Workspace: workspace, Module: "m", Target: "flow"}})
}

var deskUser = Principal{User: "ann", Role: "desk:office", Workspaces: []string{AllWorkspaces}}

// Older nodes look up a role in the same table, but their copy lacks the desk roles.
func TestDeskRolesAllowNothingElse(t *testing.T) {
	t.Parallel()
	for role, valid := range map[string]bool{"desk:office": true, "desk:a,b": true, "link:a.b/c": true, "desk": false, "desk:": false, "desk:a,": false, "desk:*": false, "link:a": false} {
		p := Principal{Role: role}
		if roles[role] != nil || p.Allows(RoleDesk) != valid || len(rolePermissions(role)) > 1 {
			t.Errorf("%s allows %v", role, rolePermissions(role))
		}
	}
	r := newRig(t)
	token := func(role string, expiresAt int64) *CreateToken {
		return &CreateToken{Hash: strings.Repeat("ab", 32), Role: role, Workspaces: []string{AllWorkspaces}, ExpiresAt: expiresAt}
	}
	r.refused(CodeBadRequest, token("link:m/flow", 0))
	r.refused(CodeForbidden, &Authenticated{By: deskUser, Request: submitRun(r.workspace(), r.now)})
	r.ok(&RecordMember{ID: "old", Name: "old"})
	r.refused(CodeUpgradeNeeded, token("desk:office", 0))
}

func TestDeskSendsOneEmailWhenRunEnds(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	run := r.startAtDesk(deskUser, r.workspace()).RunID
	other := deskUser
	other.User = "bob"
	r.refused(CodeNotFound, &Authenticated{By: other, Request: &RequestMail{Run: run, To: "bob@example.com"}})
	r.refused(CodeNotFound, &Authenticated{By: other, Request: &StopAtDesk{Run: run}})
	notifications := func(to string) []*state.Notification {
		r.ok(&Authenticated{By: deskUser, Request: &RequestMail{Run: run, To: to}})
		r.ok(&EvaluateAlerts{})
		return slices.Collect(r.store.View().Notifications())
	}
	if emails := notifications("typo@example.com"); len(emails) > 0 {
		t.Fatal("an email was sent before the run ended")
	}
	r.ok(&Authenticated{By: deskUser, Request: &StopAtDesk{Run: run}})
	notifications("ann@example.com")
	var mail DeskMail
	if all := notifications("again@example.com"); len(all) != 1 || json.Unmarshal(all[0].Content, &mail) != nil || mail != (DeskMail{To: "ann@example.com", Workflow: "flow", Ending: "was stopped"}) {
		t.Errorf("%d emails, %+v", len(all), mail)
	}
}

func TestDeskPrunesOldRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	withMail := r.startAtDesk(deskUser, w).RunID
	r.ok(&Authenticated{By: deskUser, Request: &RequestMail{Run: withMail, To: "ann@example.com"}})
	for range MaxDeskRuns + 5 {
		r.startAtDesk(deskUser, w)
	}
	if runs := ListDeskRuns(r.store.View(), deskUser.Owner()); len(runs) != MaxDeskRuns+1 || runs[MaxDeskRuns].Run != withMail {
		t.Errorf("%d runs are retained", len(runs))
	}
	r.now += DeskRetention
	r.startAtDesk(Unlimited("another"), w)
	if runs := ListDeskRuns(r.store.View(), deskUser.Owner()); len(runs) != 1 {
		t.Errorf("%d old runs are retained", len(runs))
	}
}

func TestDeskNeverSharesResultsAcrossArguments(t *testing.T) {
	t.Parallel()
	for _, cache := range []state.Cache{{All: true}, {Params: []int{0}}} {
		r := newRig(t)
		w := r.workspace()
		options := state.Options{Cache: &cache, Defer: &state.Params{All: true}, Delay: 1000}
		r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{{Name: "flow", Options: options}}}}})
		run := r.startAtDesk(deskUser, w).RunID
		if s := r.store.View().Step(state.StepID{Run: run, Number: 1}); s.DeferKey != "" || (s.CacheKey != "") != cache.All || s.Delay != 1000 {
			t.Errorf("with %+v, the step is %+v", cache, s)
		}
	}
}

func TestLinkHoldersShareEmailRateLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	request := func(principal Principal) *Authenticated {
		return &Authenticated{By: principal, Request: &RequestMail{Run: r.startAtDesk(principal, w).RunID, To: "ann@example.com"}}
	}
	holder := Principal{User: "adviser", Role: "link:m/flow", Workspaces: []string{AllWorkspaces}}
	for range maxDeskEmails {
		holder.Visitor += "x"
		first := request(holder)
		r.ok(first)
		r.ok(first) // a duplicate sends no second email
	}
	holder.Visitor = "new"
	last := request(holder)
	r.refused(CodeRateLimited, last)
	r.ok(request(deskUser))
	r.now += emailWindow
	r.ok(last)
}
