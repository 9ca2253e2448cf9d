package scheduler

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A run's labels come from its submission and its tasks, and are inherited by the runs that it
// calls.
func TestRunLabels(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 4)
	submission := submitRun(w, r.now)
	submission.Labels = state.Labels{"customer": "4711", "region": "eu", "nothing": ""}
	a := r.ok(submission)
	wantLabels := func(run string, want state.Labels) {
		t.Helper()
		if got := r.store.View().Run(run).Labels; !maps.Equal(got, want) {
			t.Errorf("run %s has labels %v, want %v", run, got, want)
		}
	}
	wantLabels(a.RunID, state.Labels{"customer": "4711", "region": "eu"})
	r.ok(&LabelRun{Session: "S1", Execution: a.ExecutionID, Labels: state.Labels{"region": "", "größe": "XL", "customer": "4712"}})
	wantLabels(a.RunID, state.Labels{"customer": "4712", "größe": "XL"})
	manyLabels := state.Labels{}
	for i := range maxLabels {
		manyLabels[fmt.Sprint("n", i)] = "1"
	}
	for _, labels := range []state.Labels{manyLabels, {"a=b": "1"}, {"a": "two\nlines"}, {"a": " b"}, {"a": strings.Repeat("x", maxLabelValueBytes+1)}} {
		r.refused(CodeBadRequest, &LabelRun{Session: "S1", Execution: a.ExecutionID, Labels: labels})
	}
	wantLabels(a.RunID, state.Labels{"customer": "4712", "größe": "XL"})
	nested := call("S1", a.ExecutionID, 1)
	nested.Target, nested.Type = "flow", state.TypeWorkflow
	wantLabels(state.ExtractRunID(r.execution(r.ok(nested).ExecutionID).Result.Link), state.Labels{"customer": "4712", "größe": "XL"})
	r.refused(CodeFenced, &LabelRun{Session: "S2", Execution: a.ExecutionID, Labels: state.Labels{"a": "b"}})
}

// A schedule's labels are applied to its runs.
func TestScheduleLabels(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	put := &PutSchedule{RequestID: ulidAt(r.now), Workspace: w, Name: "nightly", Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@daily", Labels: state.Labels{"team": "sales"}}}
	r.ok(put)
	r.ok(&RunSchedule{RequestID: ulidAt(r.now), Workspace: w, Name: "nightly"})
	for run := range r.store.View().RunsByWorkspace(w, 0, "") {
		if run.Labels["team"] != "sales" {
			t.Errorf("the schedule's run has labels %v", run.Labels)
		}
		return
	}
	t.Error("the schedule started no run")
}
