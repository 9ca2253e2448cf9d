package schedules_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// declare registers the schedules of m/flow. "13" is the single form for 13:00, and "[13 a=14/7]" is
// a list whose second entry has the name a and the argument 7.
func declare(r *rig.Rig, workspace, spec string, options state.Plan) {
	r.Helper()
	flow := core.WorkflowDefinition{Name: "flow", Definition: []byte(spec)}
	for entry := range strings.FieldsSeq(strings.Trim(spec, "[]")) {
		s := core.ListedSchedule{Plan: options}
		if name, rest, ok := strings.Cut(entry, "="); ok {
			s.Name, entry = name, rest
		}
		at, argument, ok := strings.Cut(entry, "/")
		if s.Plan.Cron = "0 " + at + " * * *"; ok {
			s.Plan.Arguments = []state.Value{{Data: []byte(argument)}}
		}
		if spec[0] == '[' {
			flow.Schedules = append(flow.Schedules, s)
		} else {
			flow.Schedule = &s.Plan
		}
	}
	r.OK(&deployments.RegisterManifests{Workspace: workspace, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{flow}}}})
}

// scheduledCalls returns the hour and the argument of each run, sorted.
func scheduledCalls(r *rig.Rig) string {
	var calls []string
	for row := range r.Store.View().Rows() {
		if run, ok := row.(*state.Run); ok {
			call := fmt.Sprint(run.ScheduledAt / (60 * rig.Minute) % 24)
			for _, a := range r.Store.View().Step(state.StepID{Run: run.ID, Number: 1}).Arguments {
				call += "/" + string(a.Data)
			}
			calls = append(calls, call)
		}
	}
	slices.Sort(calls)
	return strings.Join(calls, " ")
}

func TestScheduleListKeepsPauses(t *testing.T) {
	t.Parallel()
	for versions, want := range map[string]string{ // 13:00 is paused after the first version
		"13, [14 13]":                 "14",
		"13, [14 13], 13":             "",
		"13, [14 13], 14":             "14",
		"13, [14 13], 14, [14 13]":    "14",
		"13, [a=13 b=14/1]":           "14/1",
		"13, [a=13/1 b=13/2]":         "",
		"[13 14], [15 14 13]":         "14 15",
		"[13 14], [15 14]":            "14",
		"[13 14], [16 15]":            "",
		"[13 14], [14], [14 15]":      "14 15",
		"[13 14], [], [15], [13 14]":  "14",
		"[a=13 b=14], [b=13 a=15]":    "13",
		"[a=13/1], [b=13/1]":          "",
		"[a=13/1], [b=13/2]":          "13/2",
		"[a=14/1 b=15], [a=14/2]":     "14/2",
		"[a=13 b=14], [b=14], [a=16]": "",
	} {
		t.Run(versions, func(t *testing.T) {
			t.Parallel()
			r, w := rig.NewScheduleRig(t, state.Plan{Cron: "@yearly"})
			for i, version := range strings.Split(versions, ", ") {
				declare(r, w, version, state.Plan{})
				for s := range r.Store.View().DeclaredSchedules(w, "m") {
					if i == 0 && s.Plan.Cron == "0 13 * * *" {
						r.OK(&schedules.PauseSchedule{Workspace: w, Name: s.Name})
					}
				}
			}
			for at := 13; at <= 16; at++ {
				r.AdvanceTo(fmt.Sprintf("%d:00:00", at))
			}
			if got := scheduledCalls(r); got != want {
				t.Errorf("runs = %q, want %q", got, want)
			}
		})
	}
}

// The code changes every minute, also between a due time and the end of its jitter.
func TestRenamedScheduleFiresOnce(t *testing.T) {
	t.Parallel()
	forms := []string{"13", "[13 20]", "[20 13]", "[a=13]", "[b=13 20]"}
	for _, jitter := range []int64{0, 50 * rig.Minute} {
		for first := range forms {
			r, w := rig.NewScheduleRig(t, state.Plan{Cron: "@yearly"})
			for i := range 120 {
				r.Now += rig.Minute
				declare(r, w, forms[(first+i)%len(forms)], state.Plan{Jitter: jitter, Overlap: state.OverlapAllow})
			}
			if got := scheduledCalls(r); got != "13" {
				t.Errorf("jitter %d, starting with %s: runs = %q, want one", jitter, forms[first], got)
			}
		}
	}
}

func TestRenamedScheduleKeepsItsQueue(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "@yearly"})
	declare(r, w, "13,14", state.Plan{Overlap: state.OverlapQueue})
	r.AdvanceTo("13:00:00")
	r.AdvanceTo("14:00:00")
	declare(r, w, "[a=13,14]", state.Plan{Overlap: state.OverlapQueue})
	if got := scheduledCalls(r); got != "13" {
		t.Fatalf("runs = %q while the first is in progress", got)
	}
	root := state.ExecutionID{Run: r.Store.View().Schedule(w, "m/flow:a").Runs[0], Step: 1, Attempt: 1}
	r.Soft.Holds = func(_, _ string) bool { return false }
	r.OK(rig.ReportValue("S1", root.String(), "1"))
	if got := scheduledCalls(r); got != "13 14" {
		t.Errorf("runs = %q after the first has finished", got)
	}
}

func TestRenamedWorkflowKeepsPause(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "@yearly"})
	declare(r, w, "13", state.Plan{})
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "m/flow"})
	workflows := []core.WorkflowDefinition{
		{Name: "renamed", Definition: []byte("{}"), Schedule: &state.Plan{Cron: "0 13 * * *"}},
		{Name: "unrelated", Definition: []byte("{}"), Schedule: &state.Plan{Cron: "0 14 * * *"}},
	}
	modules := []core.ModuleManifest{{Module: "m", Workflows: workflows}, {Module: "n", Workflows: workflows}}
	r.OK(&deployments.RegisterManifests{Workspace: w, Modules: modules})
	for name, want := range map[string]bool{"m/renamed": true, "n/renamed": true, "m/unrelated": false} {
		if got := r.Store.View().Schedule(w, name).Paused; got != want {
			t.Errorf("%s: paused is %t", name, got)
		}
	}
}
