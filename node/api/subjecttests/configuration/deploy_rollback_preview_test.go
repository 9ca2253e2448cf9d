package configuration

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/deploy"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
)

func TestRollbackPreviewComparesDeclarations(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	_, w := m.Server(nil)
	hourly := func(name string) *state.Schedule {
		return &state.Schedule{Workspace: w, Name: "shop/" + name, Declared: true, Plan: state.Plan{Module: "shop", Target: name, Every: 3_600_000}}
	}
	follows := state.Source{Kind: state.SourceFinished, What: []string{"shop/same"}}
	for _, row := range []state.Row{hourly("same"), hourly("changed"), hourly("removed"),
		&state.Trigger{Workspace: w, Module: "shop", Target: "same", Source: follows},
		&state.Trigger{Workspace: w, Module: "shop", Target: "removed", Source: follows}} {
		m.PutRow(row)
	}
	older := []core.ModuleManifest{{Module: "shop", Workflows: []core.WorkflowDefinition{
		{Name: "same", Schedule: &state.Plan{Every: 3_600_000}, Trigger: &follows},
		{Name: "changed", Schedule: &state.Plan{Every: 60_000}},
		{Name: "added", Schedule: &state.Plan{Cron: "0 3 * * *"}},
	}}}
	read, err := m.Read(t.Context(), true)
	if err != nil {
		t.Fatal(err)
	}
	d := &state.Deployment{Workspace: w, ServedModules: []string{"shop"}}
	got := apitype.RollbackPreview{Schedules: deploy.ScheduleChanges(read.View, d, older), Triggers: deploy.TriggerChanges(read.View, d, older)}
	want := apitype.RollbackPreview{
		Schedules: []apitype.DeclarationChange{
			{Name: "shop/added", After: "0 3 * * * (UTC)"},
			{Name: "shop/changed", Before: "every 1h", After: "every 1m"},
			{Name: "shop/removed", Before: "every 1h"},
		},
		Triggers: []apitype.DeclarationChange{{Name: "shop/removed", Before: "successful runs of shop/same"}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
