package replay_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/replay"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func (w *world) move(module string, tasks ...string) {
	w.modules = map[string]string{}
	for _, task := range tasks {
		w.modules[task] = module
	}
	w.deploy(w.code)
}

func TestMovedTasks(t *testing.T) {
	t.Parallel()
	for _, c := range []ruleCase{
		{"equal calls", "charge(1) pay(1) charge(1)", "charge(1) pay(1) charge(1) charge(1)", nil, 0, "charge(1)"},
		{"other arguments", "charge(1)", "charge(2)", nil, replay.RepeatsCall, ""},
		{"other task", "charge(1)", "ship(1)", nil, replay.RepeatsCall, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := c.start(t, true)
			w.move("n", "charge", "pay", "ship")
			w.checkRerun(runs.RerunStep{Moved: []string{"m=n"}}, c.stop, c.effects)
		})
	}
}

func TestTaskMovesTwice(t *testing.T) {
	t.Parallel()
	w := ruleCase{before: "charge(1)", after: "charge(1) charge(2) fail()"}.start(t, true)
	w.move("n", "charge")
	w.rerun(runs.RerunStep{Moved: []string{"m=n"}})
	w.finish()
	w.code = w.code.with(program{"flow": "charge(1) charge(2)"})
	w.move("o", "charge")
	w.checkRerun(runs.RerunStep{Moved: []string{"n=o"}}, 0, "")
}

func TestMoveIsRefused(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*world){
		"it has not moved":       func(*world) {},
		"it has moved elsewhere": func(w *world) { w.move("o", "charge") },
		"it is in both modules": func(w *world) {
			w.extra = []state.DeclaredTarget{{Module: "m", Name: "charge", Type: state.TypeTask}}
			w.move("n", "charge")
		},
		"it was called in both": func(w *world) {
			w.move("n", "charge")
			w.rerun(runs.RerunStep{AcceptChanges: true})
			w.finish()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := ruleCase{before: "charge(1)", after: "charge(1) fail()"}.start(t, true)
			prepare(w)
			err := w.commit(&runs.RerunStep{RequestID: w.requestID(), Workspace: w.workspace, Step: w.run + ":1", Moved: []string{"m=n"}})[0].Err
			if err == nil || !strings.Contains(err.Message, "no task that has moved") {
				t.Errorf("the rerun has returned %v", err)
			}
		})
	}
}
