package main

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// The sample data matches its description.
func TestSampleMatchesDescription(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("slow: set COFLUX_SLOW=1 to run")
	}
	t.Parallel()
	m, err := open(t.Context(), t.TempDir(), time.Date(2026, 12, 24, 19, 0, 0, 0, time.UTC))
	if err != nil {
		t.Fatal(err)
	}
	if err := m.simulate(); err != nil {
		t.Fatal(err)
	}
	v := m.store.View()
	runs, large, workflows, modules := 0, 0, 0, map[string]bool{}
	outcomes := map[state.ResultType]int{}
	for run := range v.RunsByWorkspace(m.workspace, 0, "") {
		runs++
		if run.Steps > 5000 {
			large++
		}
		if result := query.Outcome(v, state.ExecutionID{Run: run.ID, Step: 1, Attempt: 1}); result != nil {
			outcomes[result.Type]++
		} else {
			outcomes[state.ResultNone]++
		}
	}
	for w := range v.Workflows(m.workspace) {
		workflows++
		modules[w.Module] = true
	}
	if runs < 2500 || runs > 2900 || large != 2 || workflows != 35 || len(modules) != 9 {
		t.Errorf("%d runs, %d of them large, %d workflows in %d modules", runs, large, workflows, len(modules))
	}
	if outcomes[state.ResultNone] < 6 || outcomes[state.ResultError] < 20 || outcomes[state.ResultCancelled] < 1 {
		t.Errorf("runs by outcome: %v", outcomes)
	}
	open := slices.Collect(v.OpenInputs(m.workspace))
	if schedules := slices.Collect(v.Schedules(m.workspace)); len(open) < 3 || len(schedules) != 12 {
		t.Errorf("%d open questions and %d schedules", len(open), len(schedules))
	}
	for _, name := range []string{"bank/import_statement", "bank/match_payments", "bank/dispute"} {
		if trigger := v.Trigger(m.workspace, name); trigger == nil || trigger.Started < 3 {
			t.Errorf("trigger %s has started too few runs: %+v", name, trigger)
		}
	}
	if hook := v.Webhook(m.workspace, "new-order"); hook == nil || hook.Run == "" {
		t.Errorf("the webhook has started no run: %+v", hook)
	}
	if v.Variable(m.workspace, "last_statement") == nil {
		t.Error("no run has committed state")
	}
	if err := m.close(); err != nil {
		t.Error(err)
	}
}
