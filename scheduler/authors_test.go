package scheduler_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// Every user action on a run or a schedule records its author.
func TestEveryActionRecordsItsAuthor(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	token := r.OK(&auth.CreateToken{Name: "ann", Hash: strings.Repeat("00", 32), Role: core.RoleAdmin, Workspaces: []string{query.AllWorkspaces}}).TokenID
	asAnn := func(q core.Request) core.Response {
		return r.OK(&scheduler.Authenticated{By: core.TokenPrincipal(r.Store.View().Token(token)), Request: q})
	}

	root := r.StartRoot()
	input := r.OK(rig.Question("S1", root, 1, "")).InputID
	asAnn(rig.AnswerTo(input, "true"))
	if author := r.Input(input).Response.CreatedBy; author != token {
		t.Errorf("the question was answered by %q", author)
	}
	asAnn(r.Cancel(root))
	if reason := r.Execution(root).Result.Reason; reason != "cancelled by ann" {
		t.Errorf("got cancellation reason %q", reason)
	}
	rerunID := asAnn(r.Rerun(r.Execution(root).ID().StepID().String())).IDs().ExecutionID
	if author := r.Execution(rerunID).CreatedBy; author != token {
		t.Errorf("the step was rerun by %q", author)
	}

	w := r.Workspace()
	asAnn(&schedules.PutSchedule{Workspace: w, Name: "nightly", Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "0 2 * * *"}})
	pausedBy := func() string {
		s := r.Store.View().Schedule(w, "nightly")
		if s.Paused != (s.PausedAt > 0) {
			t.Errorf("paused %t at %d", s.Paused, s.PausedAt)
		}
		return s.PausedBy
	}
	asAnn(&schedules.PauseSchedule{Workspace: w, Name: "nightly"})
	if author := pausedBy(); author != "ann" {
		t.Errorf("the schedule was paused by %q", author)
	}
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "nightly", Resume: true})
	if author := pausedBy(); author != "" {
		t.Errorf("a resumed schedule is still marked as paused by %q", author)
	}
}
