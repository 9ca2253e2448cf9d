package deployments_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

const editionDefinition = `{"edition":"2027"}`

func TestVersionKeepsItsDefaults(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	expect := func(version int, wantsOld bool) {
		t.Helper()
		view := r.Store.View()
		if got := view.HasOldDefaults(view.Deployment(w, "shop")); got != wantsOld {
			t.Errorf("after version %d, HasOldDefaults is %v", version, got)
		}
		// A run on an old version must stay an old run, or it would lose its answers on new code.
		root, _ := state.ParseExecutionID(r.OK(rig.SubmitRun(w, r.Now)).ExecutionID)
		if got := r.Store.View().Run(root.Run).SafeDefaults; got == wantsOld {
			t.Errorf("after version %d, the mark of a new run is %v", version, got)
		}
	}
	deploy := func(q *deployments.Deploy, wantsOld bool) {
		t.Helper()
		r.OK(q)
		expect(q.Expects+1, wantsOld)
	}
	// deployUnmarked stores a version as 0.6.0 did.
	deployUnmarked := func(q *deployments.Deploy, wantsOld bool) {
		t.Helper()
		r.OK(q)
		stored := *r.Store.View().Deployment(w, "shop")
		stored.Versions = slices.Clone(stored.Versions)
		stored.Current().SafeDefaults = false
		r.Write(&stored)
		expect(q.Expects+1, wantsOld)
	}
	deployUnmarked(rig.Deployment(w, "old", 0), true)
	deploy(rig.Deployment(w, "current", 1), false)

	back := rig.Deployment(w, "old", 2)
	back.From = 1
	deploy(back, true)
	forward := rig.Deployment(w, "current", 3)
	forward.From = 2
	deploy(forward, false)

	stored := rig.Deployment(w, "edition", 4)
	stored.Modules[0].Workflows[0].Definition = []byte(editionDefinition)
	deployUnmarked(stored, false)
}

func TestWorkflowRemembersRemovedEdition(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	for i, c := range []struct {
		definition string
		want       bool
	}{{"{}", false}, {editionDefinition, false}, {"{}", true}, {`{"timeout":1}`, true}} {
		flow := core.WorkflowDefinition{Name: "flow", Definition: []byte(c.definition)}
		module := core.ModuleManifest{Module: "m", Workflows: []core.WorkflowDefinition{flow}}
		r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{module}})
		if got := r.Store.View().Workflow(w, "m", "flow").HadEdition; got != c.want {
			t.Errorf("after registration %d, HadEdition is %v", i, got)
		}
	}
}
