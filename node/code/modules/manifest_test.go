package modules

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// A workflow is pending while its module is being imported and until the session has declared it.
func TestAboutToServe(t *testing.T) {
	t.Parallel()
	flow := func(module, name string) state.Class {
		return state.Class{Workspace: "W1", Module: module, Target: name, Type: state.TypeWorkflow}
	}
	m := newManifest(Settings{}, protocol.Discovery{Importing: []string{"slow"}, Modules: []protocol.Module{{Name: "shop", Targets: []protocol.Target{
		{Module: "shop.flows", Name: "ship", Type: "workflow"}, {Module: "shop.flows", Name: "pack", Type: "task"}}}}})
	declared := &state.Session{Workspace: "W1", Targets: []state.DeclaredTarget{{Module: "shop.flows", Name: "ship", Type: state.TypeWorkflow}}}
	for _, c := range []struct {
		flow     state.Class
		sessions []*state.Session
		want     bool
	}{
		{flow("slow", "any"), nil, true},
		{flow("slow.part", "any"), []*state.Session{declared}, true},
		{flow("slower", "any"), nil, false},
		{flow("shop.flows", "ship"), nil, true},
		{flow("shop.flows", "ship"), []*state.Session{{Workspace: "W1"}}, true},
		{flow("shop.flows", "ship"), []*state.Session{declared}, false},
		{flow("shop.flows", "pack"), nil, false},
		{flow("shop.flows", "shpi"), nil, false},
	} {
		if got := m.aboutToServe(c.flow, c.sessions); got != c.want {
			t.Errorf("%s/%s with %d sessions: %t", c.flow.Module, c.flow.Target, len(c.sessions), got)
		}
	}
}

// A definition that could not be registered is refused at import, so the last good code and its
// schedules remain.
func TestCheckTarget(t *testing.T) {
	t.Parallel()
	flow := func(schedule string, parameters ...protocol.Parameter) protocol.Target {
		return protocol.Target{Module: "m", Name: "w", Type: "workflow", Schedule: []byte(schedule), Parameters: parameters}
	}
	defaultValue := "1"
	for _, c := range []struct {
		target protocol.Target
		want   string
	}{
		{flow(`{"cron":"0 2 * * 1-5"}`, protocol.Parameter{Name: "day", Default: &defaultValue}), ""},
		{flow(`{"cron":"0 2 * * 1-5,8"}`), `an invalid day of the week: "8"`},
		{flow(`{"cron":"0 2 * * *","timezone":"Berlin"}`), "Berlin"},
		{flow(`{"cron":"0 2 * * *"}`, protocol.Parameter{Name: "day"}), "it has a schedule, so its parameter day needs a default"},
	} {
		if err := CheckTarget(c.target); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.target.Schedule, err, c.want)
		}
	}
}

// explainMissing reports what a node can determine about a workflow that it does not serve.
func TestExplainMissing(t *testing.T) {
	t.Parallel()
	d := protocol.Discovery{Modules: []protocol.Module{{Name: "jobs", Undecorated: []string{"jobs.deco/main"}}}}
	for _, c := range []struct {
		reload       bool
		module, name string
		want         apitype.MissingWorkflow
	}{
		{false, "jobs.deco", "main", apitype.MissingWorkflow{Served: true, Stale: true, Undecorated: true}},
		{true, "jobs.deco", "other", apitype.MissingWorkflow{Served: true}},
		{false, "jobs", "main", apitype.MissingWorkflow{Served: true, Stale: true}},
		{false, "jobsite", "main", apitype.MissingWorkflow{}},
	} {
		var got apitype.MissingWorkflow
		newManifest(Settings{Reload: c.reload}, d).explainMissing(state.Class{Module: c.module, Target: c.name}, &got)
		if got != c.want {
			t.Errorf("%s/%s: %+v", c.module, c.name, got)
		}
	}
}
