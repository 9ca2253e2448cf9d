package runs_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// A run's labels come from its submission and its tasks, and are inherited by the runs that it
// calls.
func TestRunLabels(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 4)
	submission := rig.SubmitRun(w, r.Now)
	submission.Labels = state.Labels{"customer": "4711", "region": "eu", "nothing": ""}
	a := r.OK(submission)
	wantLabels := func(run string, want state.Labels) {
		t.Helper()
		if got := r.Store.View().Run(run).Labels; !maps.Equal(got, want) {
			t.Errorf("run %s has labels %v, want %v", run, got, want)
		}
	}
	wantLabels(a.RunID, state.Labels{"customer": "4711", "region": "eu"})
	r.OK(&runs.LabelRun{Session: "S1", Execution: a.ExecutionID, Labels: state.Labels{"region": "", "größe": "XL", "customer": "4712"}})
	wantLabels(a.RunID, state.Labels{"customer": "4712", "größe": "XL"})
	manyLabels := state.Labels{}
	for i := range core.MaxLabels {
		manyLabels[fmt.Sprint("n", i)] = "1"
	}
	for _, labels := range []state.Labels{manyLabels, {"a=b": "1"}, {"a": "two\nlines"}, {"a": " b"}, {"a": strings.Repeat("x", core.MaxLabelValueBytes+1)}} {
		r.Refused(core.CodeBadRequest, &runs.LabelRun{Session: "S1", Execution: a.ExecutionID, Labels: labels})
	}
	wantLabels(a.RunID, state.Labels{"customer": "4712", "größe": "XL"})
	nested := rig.Call("S1", a.ExecutionID, 1)
	nested.Target, nested.Type = "flow", state.TypeWorkflow
	wantLabels(state.ExtractRunID(r.Execution(r.OK(nested).ExecutionID).Result.Link), state.Labels{"customer": "4712", "größe": "XL"})
	r.Refused(core.CodeFenced, &runs.LabelRun{Session: "S2", Execution: a.ExecutionID, Labels: state.Labels{"a": "b"}})
}

// A schedule's labels are applied to its runs.
func TestScheduleLabels(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	put := &schedules.PutSchedule{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: "nightly", Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@daily", Labels: state.Labels{"team": "sales"}}}
	r.OK(put)
	r.OK(&schedules.RunSchedule{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: "nightly"})
	for run := range r.Store.View().RunsByWorkspace(w, 0, "") {
		if run.Labels["team"] != "sales" {
			t.Errorf("the schedule's run has labels %v", run.Labels)
		}
		return
	}
	t.Error("the schedule started no run")
}
