package rig

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

var DropSource = state.Source{Kind: state.SourceFiles, What: []string{"/drop/*"}, Every: 1000}

// TriggerRig is a rig with sessions S1 and S2, which both declare trigger m/flow.
type TriggerRig struct {
	*Rig
	W string
}

func NewTriggerRig(t *testing.T, source state.Source) *TriggerRig {
	r := &TriggerRig{Rig: New(t)}
	r.W = r.Workspace()
	for _, id := range []string{"S1", "S2"} {
		r.OK(&sessions.OpenSession{Session: id, Project: "p", Workspace: "w", Node: "node-" + id, NodeName: id, Boot: "1", Slots: 8, Schema: 2, Provides: state.Tags{"node": {id}},
			Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Trigger: source.Digest()}}})
	}
	r.OK(r.Registration("m", "flow", &source))
	return r
}

func (r *TriggerRig) Registration(module, name string, source *state.Source) *deployments.RegisterManifests {
	return &deployments.RegisterManifests{Workspace: r.W, Modules: []core.ModuleManifest{{Module: module, Workflows: []core.WorkflowDefinition{{Name: name, Definition: fmt.Append(nil, source), Trigger: source}}}}}
}

func (r *TriggerRig) Trigger() *state.Trigger { return r.Store.View().Trigger(r.W, "m/flow") }

// PollRequest returns a request that commits the results of a poll that starts now.
func (r *TriggerRig) PollRequest(id string, from int, last bool, items ...string) *triggers.NoteFound {
	q := &triggers.NoteFound{Session: "S1", Name: "m/flow", Look: id, Version: r.Trigger().Version, From: from, Last: last}
	for _, item := range items {
		q.Found = append(q.Found, triggers.Found{Argument: state.Value{Data: []byte(`"` + item + `"`)}, What: "/drop/" + item})
	}
	if last {
		q.Memory = []state.TriggerStatePart{{Name: "state", Value: state.Value{Data: []byte(`"` + id + `"`)}}}
	}
	return q
}

// RunArguments returns the arguments of all runs of a module, sorted.
func (r *TriggerRig) RunArguments(module string) string {
	var all []string
	v := r.Store.View()
	for run := range v.RunsByWorkspace(r.W, 0, "") {
		for _, a := range v.Step(state.StepID{Run: run.ID, Number: 1}).Arguments {
			if run.Module == module {
				all = append(all, strings.Trim(string(a.Data), `"`))
			}
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}
