package triggers_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

func namedSource(name string) state.Source {
	s := rig.DropSource
	s.Name = name
	return s
}

// renameRig is a rig with a workspace whose nodes all support schema 3.
type renameRig struct {
	*rig.Rig
	w       string
	version int
}

func newRenameRig(t *testing.T) *renameRig {
	r := &renameRig{Rig: rig.New(t)}
	r.w = r.Workspace()
	r.Session("S1", 0)
	return r
}

// manifests returns modules with the given triggers, by module/workflow.
func manifests(triggers map[string]state.Source) (modules []core.ModuleManifest) {
	for _, name := range slices.Sorted(maps.Keys(triggers)) {
		module, target, _ := strings.Cut(name, "/")
		if len(modules) == 0 || modules[len(modules)-1].Module != module {
			modules = append(modules, core.ModuleManifest{Module: module})
		}
		m := &modules[len(modules)-1]
		m.Workflows = append(m.Workflows, core.WorkflowDefinition{Name: target, Definition: fmt.Append(nil, triggers[name]), Trigger: new(triggers[name])})
	}
	return modules
}

func (r *renameRig) deployment(triggers map[string]state.Source) *deployments.Deploy {
	return &deployments.Deploy{Workspace: r.w, Name: "shop", Expects: r.version, BlobKey: fmt.Sprint("b", r.version), Imports: []string{"m"}, Modules: manifests(triggers)}
}

func (r *renameRig) deploy(q *deployments.Deploy) {
	r.Helper()
	r.version = r.OK(q).Version
}

// commitPoll commits a poll, using its id as the trigger state.
func (r *renameRig) commitPoll(name, id string, items ...string) {
	r.Helper()
	q := &triggers.NoteFound{Session: "S1", Name: name, Look: id, Version: r.trigger(name).Version, Last: true, Memory: []state.TriggerStatePart{{Name: "state", Value: state.Value{Data: []byte(id)}}}}
	for _, item := range items {
		q.Found = append(q.Found, triggers.Found{Argument: state.Value{Data: []byte(`"` + item + `"`)}, What: item})
	}
	r.OK(q)
}

func (r *renameRig) trigger(name string) *state.Trigger { return r.Store.View().Trigger(r.w, name) }

// wantState checks the triggers that are not removed, each formatted as "name=state", followed by
// ",paused" if it is paused.
func (r *renameRig) wantState(want string) {
	r.Helper()
	var got []string
	for t := range r.Store.View().Triggers(r.w) {
		text := t.Name() + "="
		for _, m := range t.State {
			text += string(m.Value.Data)
		}
		if t.Paused {
			text += ",paused"
		}
		if !t.Removed {
			got = append(got, text)
		}
	}
	if strings.Join(got, " ") != want {
		r.Errorf("triggers %q, want %q", got, want)
	}
}

func TestNamedTriggerKeepsState(t *testing.T) {
	t.Parallel()
	r := newRenameRig(t)
	r.deploy(r.deployment(map[string]state.Source{"m/a": rig.DropSource, "m/b": namedSource("other")}))
	r.commitPoll("m/a", "1")
	r.commitPoll("m/b", "9")
	r.deploy(r.deployment(map[string]state.Source{"m/a": namedSource("drop"), "m/b": namedSource("other")}))
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "m/a"})
	r.commitPoll("m/a", "2", "x", "y")

	q := r.deployment(map[string]state.Source{"n/c": namedSource("drop"), "m/b": namedSource("other")})
	q.ConfirmRenames = true
	r.deploy(q)
	r.wantState("m/b=9 n/c=2,paused")
	r.Refused(triggers.CodeOutdated, &triggers.NoteFound{Session: "S1", Name: "m/a", Look: "late", Version: r.trigger("m/a").Version, Last: true})
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "n/c", Resume: true})
	if got := (&rig.TriggerRig{Rig: r.Rig, W: r.w}).RunArguments("n"); got != "x y" || len(slices.Collect(r.Store.View().AllTriggerEvents(r.w))) > 0 {
		t.Errorf("the pending events started runs for %q", got)
	}

	r.commitPoll("n/c", "3")
	r.deploy(r.deployment(map[string]state.Source{"m/a": namedSource("drop"), "m/b": namedSource("other")}))
	r.wantState("m/a=3 m/b=9")
	r.deploy(r.deployment(map[string]state.Source{"m/a": namedSource("other"), "m/b": namedSource("drop")}))
	r.wantState("m/a=9 m/b=3")
	r.Refused(core.CodeBadRequest, r.deployment(map[string]state.Source{"m/a": namedSource("other"), "m/b": namedSource("drop"), "o/d": namedSource("drop")}))
	r.Refused(core.CodeBadRequest, r.deployment(map[string]state.Source{"m/e": namedSource("new"), "m/f": namedSource("new")}))
}

func TestRenameWithLongBacklogIsRefused(t *testing.T) {
	t.Parallel()
	r := newRenameRig(t)
	r.deploy(r.deployment(map[string]state.Source{"m/a": namedSource("drop")}))
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "m/a"})
	r.commitPoll("m/a", "1", make([]string, triggers.MaxMovedEvents+1)...)
	r.Refused(core.CodeBadRequest, r.deployment(map[string]state.Source{"m/b": namedSource("drop")}))
}

// A node that restarts with a renamed module does not remove the old one.
func TestTriggerNameMovesBetweenNodeModules(t *testing.T) {
	t.Parallel()
	r := newRenameRig(t)
	register := func(name string) {
		r.OK(&deployments.RegisterManifests{Session: "S1", Modules: manifests(map[string]state.Source{name: namedSource("drop")})})
	}
	register("m/a")
	r.commitPoll("m/a", "1")
	register("n/a")
	r.commitPoll("n/a", "2")
	register("m/a") // by a node that still has the old module
	r.wantState("m/a=1,paused n/a=2")
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "m/a", Resume: true})
	r.wantState("m/a=2 n/a=2,paused")
}

func TestTriggerRenameDetection(t *testing.T) {
	t.Parallel()
	files := func(pattern string) state.Source {
		return state.Source{Kind: state.SourceFiles, What: []string{pattern}, Every: 1000}
	}
	function := func(name string) state.Source {
		return state.Source{Kind: state.SourceFunction, What: []string{name}, Every: 1000}
	}
	type triggers = map[string]state.Source
	for _, c := range []struct {
		before, after triggers
		want          map[string]string
	}{
		{triggers{"m/a": files("/x/*")}, triggers{"m/b": files("/x/*")}, map[string]string{"m/b": "m/a"}},
		{triggers{"m/a": files("/x/*.csv")}, triggers{"m/b": files("/x/**")}, map[string]string{"m/b": "m/a"}},
		{triggers{"m/a": function("f")}, triggers{"m/b": function("f")}, map[string]string{"m/b": "m/a"}},
		{triggers{"m/a": function("f")}, triggers{"m/b": function("g")}, map[string]string{"m/b": "m/a"}},
		{triggers{"m/a": files("/x/*"), "m/b": files("/x/*")}, triggers{"n/b": files("/x/*"), "n/a": files("/x/*")}, map[string]string{"n/a": "m/a", "n/b": "m/b"}},
		{triggers{"m/a": files("/x/*")}, triggers{"m/b": files("/y/*")}, nil},
		{triggers{"m/a": files("/x/*")}, triggers{"m/a": files("/x/*"), "m/b": files("/x/*")}, nil},
		{triggers{"m/a": namedSource("one")}, triggers{"m/b": namedSource("two")}, nil},
	} {
		r := newRenameRig(t)
		r.deploy(r.deployment(c.before))
		for name := range c.before {
			r.commitPoll(name, "1")
		}
		q := r.deployment(c.after)
		q.ConfirmRenames = true
		got := map[string]string{}
		err := r.Step(q)[0].Err
		if err != nil {
			got = err.Details
		}
		for old := range r.Store.View().Triggers(r.w) {
			if old.Successor != "" {
				got[old.Successor] = old.Name()
			}
		}
		if isOtherFunction := slices.Equal(c.after["m/b"].What, []string{"g"}); (err != nil) != isOtherFunction {
			t.Errorf("%v to %v: only another function needs a decision, got %v", c.before, c.after, err)
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%v to %v: got renames %v, want %v", c.before, c.after, got, c.want)
		}
	}
}

func TestAmbiguousRenameIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{{"m/a m/b", "m/y m/x"}, {"m/a", "m/x m/y"}, {"m/a m/b", "m/x"}} {
		sources := func(names string) map[string]state.Source {
			all := map[string]state.Source{}
			for name := range strings.FieldsSeq(names) {
				all[name] = rig.DropSource
			}
			return all
		}
		r := newRenameRig(t)
		r.deploy(r.deployment(sources(c[0])))
		for name := range sources(c[0]) {
			r.commitPoll(name, "1")
		}
		q := r.deployment(sources(c[1]))
		q.CarryOver = true
		r.Refused(core.CodeBadRequest, q)
		r.deploy(r.deployment(sources(c[1])))
		for name := range sources(c[1]) {
			if len(r.trigger(name).State) > 0 {
				t.Errorf("%s to %s: %s has got a state", c[0], c[1], name)
			}
		}
	}
}

func TestCarryOverAndRollback(t *testing.T) {
	t.Parallel()
	r := newRenameRig(t)
	r.deploy(r.deployment(map[string]state.Source{"m/a": rig.DropSource}))
	r.commitPoll("m/a", "1")
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "m/a"})
	q := r.deployment(map[string]state.Source{"m/b": rig.DropSource})
	r.deploy(q)
	r.wantState("m/b=1,paused")
	r.commitPoll("m/b", "2")
	r.deploy(r.deployment(map[string]state.Source{"m/a": rig.DropSource}))
	r.wantState("m/a=2,paused")

	unrelated := state.Source{Kind: state.SourceFunction, What: []string{"f"}, Every: 1000}
	r.deploy(r.deployment(map[string]state.Source{"m/other": unrelated}))
	r.deploy(r.deployment(map[string]state.Source{"m/c": rig.DropSource}))
	if r.wantState("m/c="); r.trigger("m/c").PossiblePredecessor != "m/a" {
		t.Errorf("PossiblePredecessor is %q", r.trigger("m/c").PossiblePredecessor)
	}

	// The state comes from the trigger that is being removed, even when a rollback is undone.
	r.commitPoll("m/c", "3")
	q = r.deployment(map[string]state.Source{"m/d": namedSource("drop")})
	q.CarryOver = true
	r.deploy(q)
	r.wantState("m/d=3")
	r.deploy(r.deployment(map[string]state.Source{"m/c": rig.DropSource}))
	r.commitPoll("m/c", "4")
	r.deploy(r.deployment(map[string]state.Source{"m/d": namedSource("drop")}))
	r.wantState("m/d=4")
}
