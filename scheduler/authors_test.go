package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Every user action on a run or a schedule records its author.
func TestEveryActionRecordsItsAuthor(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	token := r.ok(&CreateToken{Name: "ann", Hash: strings.Repeat("00", 32), Role: RoleAdmin, Workspaces: []string{AllWorkspaces}}).TokenID
	asAnn := func(q Request) Response {
		return r.ok(&Authenticated{By: TokenPrincipal(r.store.View().Token(token)), Request: q})
	}

	root := r.startRoot()
	input := r.ok(question("S1", root, 1, "")).InputID
	asAnn(answerTo(input, "true"))
	if author := r.input(input).Response.CreatedBy; author != token {
		t.Errorf("the question was answered by %q", author)
	}
	asAnn(r.cancel(root))
	if reason := r.execution(root).Result.Reason; reason != "cancelled by ann" {
		t.Errorf("got cancellation reason %q", reason)
	}
	rerunID := asAnn(r.rerun(r.execution(root).ID().StepID().String())).ExecutionID
	if author := r.execution(rerunID).CreatedBy; author != token {
		t.Errorf("the step was rerun by %q", author)
	}

	w := r.workspace()
	asAnn(&PutSchedule{Workspace: w, Name: "nightly", Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "0 2 * * *"}})
	pausedBy := func() string {
		s := r.store.View().Schedule(w, "nightly")
		if s.Paused != (s.PausedAt > 0) {
			t.Errorf("paused %t at %d", s.Paused, s.PausedAt)
		}
		return s.PausedBy
	}
	asAnn(&PauseSchedule{Workspace: w, Name: "nightly"})
	if author := pausedBy(); author != "ann" {
		t.Errorf("the schedule was paused by %q", author)
	}
	r.ok(&PauseSchedule{Workspace: w, Name: "nightly", Resume: true})
	if author := pausedBy(); author != "" {
		t.Errorf("a resumed schedule is still marked as paused by %q", author)
	}
}
