package tabletests

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

const editionDefinition = `{"edition":"2027"}`

func member(schema int) *state.Member { return &state.Member{ID: "n1", Name: "alpha", Schema: schema} }

func TestNewRunsGetDefaultsThatEveryNodeHas(t *testing.T) {
	t.Parallel()
	next := state.FeatureSafeDefaults.Schema
	for name, c := range map[string]struct {
		schema                      int
		definition                  string
		isDurable                   bool
		wantsMark, wantsNoDowngrade bool
	}{
		"beside the previous release": {schema: state.Baseline, definition: "{}", isDurable: true},
		"a plain run":                 {schema: next, definition: "{}", wantsMark: true},
		"a project with the edition":  {schema: next, definition: editionDefinition, isDurable: true, wantsMark: true},
		"a run that needs the mark": {
			schema: next, definition: "{}", isDurable: true, wantsMark: true, wantsNoDowngrade: true,
		},
	} {
		r := rig.New(t)
		w := r.Workspace()
		r.Write(&state.Setting{Name: state.SettingSchema, Value: state.Baseline})
		r.Write(member(c.schema))
		r.Write(&state.Workflow{Workspace: w, Module: "m", Name: "flow", Definition: []byte(c.definition)})
		submit := rig.SubmitRun(w, r.Now)
		submit.Options.Durable = c.isDurable
		root, _ := state.ParseExecutionID(r.OK(submit).ExecutionID)
		view := r.Store.View()
		if got := view.Run(root.Run).SafeDefaults; got != c.wantsMark {
			t.Errorf("%s: the mark is %v", name, got)
		}
		if got := state.FeatureSafeDefaults.Committed(view); got != c.wantsNoDowngrade {
			t.Errorf("%s: the schema is %d", name, view.Schema())
		}
	}
}

func TestVersionKeepsItsDefaults(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Write(&state.Setting{Name: state.SettingSchema, Value: state.Baseline})
	r.Write(member(state.Baseline))
	deploy := func(q *deployments.Deploy, wantsOld bool) {
		t.Helper()
		r.OK(q)
		view := r.Store.View()
		if got := view.HasOldDefaults(view.Deployment(w, "shop")); got != wantsOld {
			t.Errorf("after version %d, HasOldDefaults is %v", q.Expects+1, got)
		}
		// A run on an old version must stay an old run, or it would lose its answers on new code.
		root, _ := state.ParseExecutionID(r.OK(rig.SubmitRun(w, r.Now)).ExecutionID)
		if got := r.Store.View().Run(root.Run).SafeDefaults; got == wantsOld {
			t.Errorf("after version %d, the mark of a new run is %v", q.Expects+1, got)
		}
	}
	deploy(rig.Deployment(w, "old", 0), true)

	current := rig.Deployment(w, "current", 1)
	current.NeedsDefaults = true
	r.Refused(core.CodeUpgradeNeeded, current)
	r.Write(member(state.FeatureSafeDefaults.Schema))
	deploy(current, false)

	back := rig.Deployment(w, "old", 2)
	back.From = 1
	deploy(back, true)
	forward := rig.Deployment(w, "current", 3)
	forward.From = 2
	deploy(forward, false)

	stored := rig.Deployment(w, "edition", 4)
	stored.Modules[0].Workflows[0].Definition = []byte(editionDefinition)
	deploy(stored, false)
}
