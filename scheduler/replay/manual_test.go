package replay_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/replay"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// shop has the tasks that the cases call.
var shop = program{"charge": "", "charge_once": "", "bill": "", "ship": "", "refund": "",
	"broken": "fail()", "broken_once": "fail()", "keyed": "key() fail()",
	"pay": "charge(1)", "pay_safely": "charge_once(1)", "pay_and_post": "post(1)", "post": "key()", "confirm": "ask(ok)", "listen": "wait(paid)",
	"charge_key": "", "broken_key": "fail()", "declined_key": "key() refuse()", "declined_once": "refuse()", "lost_key": "doubt()", "pay_keyed": "charge_key(1)"}

// ruleCase runs a workflow that fails at its end, changes the code, and reruns it.
type ruleCase struct {
	name, before, after string
	tasks               program // other changes
	// stop is the kind of the conflict, or 0 if the rerun succeeds. effects are those of the rerun.
	stop    replay.Kind
	effects string
}

// manualRows has the cases for each row of the table in "After a change" in
// node/docs/reference-durable.md, by its first cell.
var manualRows = map[string][]ruleCase{
	"a call of the function": {
		{"succeeded", "charge(1)", "charge(2)", nil, replay.RepeatsCall, ""},
		{"failed after reading its key", "keyed(1)", "keyed(2)", program{"keyed": ""}, replay.RepeatsCall, ""},
		{"failed with restart=False", "broken_once(1)", "broken_once(2)", program{"broken_once": ""}, replay.RepeatsCall, ""},
		{"failed with once=", "broken_key(1)", "broken_key(2)", program{"broken_key": ""}, replay.RepeatsCall, ""},
		{"refused with once=", "declined_key(1)", "declined_key(2)", program{"declined_key": ""}, 0, "declined_key(2)"},
		{"refused with restart=False", "declined_once(1)", "declined_once(2)", program{"declined_once": ""}, 0, "declined_once(2)"},
		{"refusal handled", "try:declined_key(1) refund(1)", "try:declined_key(2) refund(1)", program{"declined_key": ""}, replay.RepeatsCall, ""},
		{"failure handled", "try:broken(1) refund(1)", "try:broken(2) refund(1)", program{"broken": ""}, replay.RepeatsCall, ""},
		{"target of a nested call", "pay(1)", "charge(2)", nil, replay.RepeatsCall, ""},
		{"moved into a task", "charge(2)", "try:pay(1) refund(1)", nil, replay.RepeatsCall, ""},
		{"other failure", "broken(1)", "broken(2)", program{"broken": ""}, 0, "broken(2)"},
		{"made again first", "charge(1)", "charge(1) charge(2)", nil, 0, "charge(2)"},
		{"made again by another thread", "ship(1) charge(1)", "charge(2) | ship(1) charge(1)", nil, 0, "charge(2)"},
		{"inserted", "charge(1)", "ship(1) charge(1)", nil, replay.RepeatsCall, ""},
		{"replaced", "charge(1)", "bill(1)", nil, replay.RepeatsCall, ""},
		{"task renamed", "charge(1)", "bill(1)", program{"charge": deleted}, replay.RepeatsCall, ""},
		{"removed", "charge(1) bill(1) ship(1)", "charge(1) ship(1)", nil, replay.ReturnsEarly, ""},
		{"reordered", "charge(1) ship(1)", "ship(1) charge(1) bill(1)", nil, 0, "bill(1)"},
	},
	"a question, a wait for an event, or a sent event": {
		{"call for an answer", "ask(ok)", "ship(1)", nil, replay.ReplacesOperation, ""},
		{"question for an answer", "ask(ok)", "ask(sure)", nil, replay.ReplacesOperation, ""},
		{"wait for an event", "wait(paid)", "wait(settled)", nil, replay.ReplacesOperation, ""},
		{"call for a timeout", "expire(paid)", "ship(1)", nil, replay.ReplacesOperation, ""},
		{"question removed", "ask(ok) ship(1)", "ship(1)", nil, replay.ReturnsEarly, ""},
		{"replayed", "ask(ok) wait(paid)", "ask(ok) wait(paid) ship(1)", nil, 0, "ship(1)"},
	},
	"a call inside another task or child workflow": {
		{"equal call", "pay(1)", "pay(1) charge(1)", nil, replay.RepeatsMovedCall, ""},
		{"inserted", "pay_safely(1) broken(1)", "pay_safely(1) charge_once(2)", nil, replay.RepeatsNestedCall, ""},
		{"without a declared effect", "pay(1) broken(1)", "pay(1) charge(2)", nil, 0, "charge(2)"},
		{"appended", "pay_safely(1) ship(1)", "pay_safely(1) ship(1) charge_once(2)", nil, 0, "charge_once(2)"},
	},
	"an answer or an event that another function has received": {
		{"asked by another function", "confirm(1)", "confirm(1) ask(ok)", nil, replay.RepeatsMovedDecision, ""},
		{"awaited by another function", "listen(1)", "listen(1) wait(paid)", nil, replay.RepeatsMovedDecision, ""},
	},
}

func (c ruleCase) start(t *testing.T, strict bool) *world {
	w := newWorld(t, rand.New(rand.NewPCG(1, 1)), shop.with(program{"flow": c.before + " fail()"}), strict)
	w.finish()
	w.deploy(shop.with(c.tasks).with(program{"flow": c.after}))
	return w
}

// checkRerun reruns the workflow, and compares the outcome with stop and effects as in ruleCase.
func (w *world) checkRerun(r runs.RerunStep, stop replay.Kind, effects string) {
	w.t.Helper()
	w.effects, w.stops = nil, nil
	w.rerun(r)
	succeeded := w.finish()
	var kind replay.Kind
	if len(w.stops) > 0 {
		kind = w.stops[0].Kind
	}
	if got := strings.Join(w.effects, " "); kind != stop || succeeded != (stop == 0) || got != effects {
		w.t.Fatalf("succeeded = %v with conflict %d and effects %q, want conflict %d and effects %q", succeeded, kind, got, stop, effects)
	}
}

func TestManualRows(t *testing.T) {
	t.Parallel()
	for _, cases := range manualRows {
		for _, c := range cases {
			t.Run(c.name, func(t *testing.T) { c.start(t, true).checkRerun(runs.RerunStep{}, c.stop, c.effects) })
			t.Run(c.name+", not strict", func(t *testing.T) {
				w := c.start(t, false)
				if w.rerun(runs.RerunStep{}); !w.finish() {
					t.Error("the rerun has failed")
				}
			})
		}
	}
}

// A call counts although it has not run, if another run has used its key.
func TestKeyOfAnotherRun(t *testing.T) {
	t.Parallel()
	for _, call := range []string{"charge_key(1)", "lost_key(1)"} {
		t.Run(call, func(t *testing.T) {
			w := newWorld(t, rand.New(rand.NewPCG(1, 1)), shop.with(program{"flow": call + " fail()"}), true)
			w.finish()
			w.submit()
			w.finish()
			w.deploy(shop.with(program{"flow": "bill(1)"}))
			w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
		})
	}
}

// A refusal does not show that the attempt of another run has had no effect.
func TestRefusalAfterDoubt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, rand.New(rand.NewPCG(1, 1)), shop.with(program{"flow": "broken_key(1)"}), true)
	w.finish()
	w.code["broken_key"] = "refuse()"
	w.submit()
	w.finish()
	w.deploy(shop.with(program{"flow": "bill(1)"}))
	w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
}

// A reused result protects like the call that has produced it.
func TestReusedKeyStaysExclusive(t *testing.T) {
	t.Parallel()
	w := ruleCase{before: "charge_key(1)", after: "charge_key(2) fail()"}.start(t, true)
	w.rerun(runs.RerunStep{Reuse: []string{w.run + ":2"}})
	w.finish()
	w.deploy(shop.with(program{"flow": "bill(1)"}))
	w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
}

func TestRerunAfterExceptionWarns(t *testing.T) {
	t.Parallel()
	for task, want := range map[string]string{"broken_once": "has restart=False, but runs again", "broken_key": "has once=, but runs again",
		"broken": "", "keyed_key": "", "declined_once": "", "refused_key": "", "lost_key": ""} {
		t.Run(task, func(t *testing.T) {
			w := newWorld(t, rand.New(rand.NewPCG(1, 1)), shop.with(program{"flow": task + "(1)", "keyed_key": "key() fail()", "refused_key": "refuse()"}), true)
			w.finish()
			root := state.StepID{Run: w.run, Number: 1}
			before := calls.RepetitionWarning(w.store.View(), w.store.View().LatestAttempt(root), true)
			w.rerun(runs.RerunStep{})
			w.finish()
			after := strings.Join(w.store.View().LatestAttempt(root).Warnings, "")
			if !strings.Contains(before, want) || want == "" && before != "" || strings.Contains(after, "runs again") != (want != "") {
				t.Errorf("the warning is %q before the rerun and %q in it, want %q", before, after, want)
			}
		})
	}
}

func TestEveryManualRowHasCases(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../node/docs/reference-durable.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| recorded | the run stops if |\n|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := slices.Collect(strings.Lines(table))
	if len(rows) != len(manualRows) {
		t.Errorf("the table has %d rows, and manualRows has %d", len(rows), len(manualRows))
	}
	for _, row := range rows {
		if first := strings.TrimSpace(strings.Split(row, "|")[1]); len(manualRows[first]) == 0 {
			t.Errorf("manualRows has no cases for %q", first)
		}
	}
}

// Each choice but --accept-changes resolves only the conflict that was shown.
func TestContinueAfterStop(t *testing.T) {
	t.Parallel()
	reuse := func(w *world) runs.RerunStep {
		return runs.RerunStep{Reuse: []string{w.earlierStep(w.stops[0]).ID().String()}}
	}
	accept := func(w *world) runs.RerunStep {
		return runs.RerunStep{Accept: []string{w.stops[0].DifferenceID}}
	}
	acceptAll := func(*world) runs.RerunStep { return runs.RerunStep{AcceptChanges: true} }
	for _, tt := range []struct {
		ruleCase
		remedy replay.Remedy
		choose func(*world) runs.RerunStep
	}{
		{ruleCase{"reuse a result", "charge(1) ship(1)", "charge(2) ship(2)", nil, replay.RepeatsCall, ""}, replay.ReuseResult, reuse},
		{ruleCase{"reuse a key", "keyed(1)", "keyed(2)", program{"keyed": ""}, 0, "keyed(2)"}, replay.ReuseKey, reuse},
		{ruleCase{"reuse a moved call", "pay(1)", "pay(1) charge(1)", nil, 0, ""}, replay.ReuseResult, reuse},
		{ruleCase{"accept a call", "charge(1) ship(1)", "charge(2) ship(2)", nil, replay.RepeatsCall, "charge(2)"}, replay.ReuseResult, accept},
		{ruleCase{"accept a nested target", "pay(1)", "charge(2) charge(3)", nil, replay.RepeatsCall, "charge(2)"}, replay.NoRemedy, accept},
		{ruleCase{"accept an inserted call", "charge(1)", "ship(1) charge(1)", nil, 0, "ship(1)"}, replay.NoRemedy, accept},
		{ruleCase{"accept all", "charge(1) ship(1)", "charge(2) ship(2)", nil, 0, "charge(2) ship(2)"}, replay.ReuseResult, acceptAll},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := tt.start(t, true)
			if w.rerun(runs.RerunStep{}); w.finish() || len(w.stops) != 1 || w.stops[0].Remedy != tt.remedy {
				t.Fatalf("want one stop with remedy %d", tt.remedy)
			}
			w.checkRerun(tt.choose(w), tt.stop, tt.effects)
		})
	}
}

// A run that is not strict warns where a strict one stops.
func TestStopsAndWarnings(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		before, after string
		sameCode      bool
		stop, warning replay.Kind
	}{
		{"charge(1)", "charge(2)", false, replay.RepeatsCall, replay.OmitsEffect},
		{"ask(ok)", "ship(1)", false, replay.ReplacesOperation, replay.OmitsDecision},
		{"charge(1)", "ship(1)", true, replay.ReplacesCall, replay.OmitsCall},
		{"ask(ok)", "ask(sure)", true, replay.ReplacesOperation, replay.ReplacesOperation},
		{"ask(ok)", "wait(paid)", true, replay.ReplacesOperation, replay.ReplacesOperation},
		{"ask(ok)", "ship(1)", true, replay.ReplacesOperation, replay.ReplacesOperation},
		{"ship(1)", "ask(ok)", true, replay.ReplacesOperation, replay.ReplacesOperation},
	} {
		t.Run(tt.before+" to "+tt.after, func(t *testing.T) {
			start := func(strict bool) *world {
				w := newWorld(t, rand.New(rand.NewPCG(1, 1)), shop.with(program{"flow": tt.before + " fail()"}), strict)
				w.finish()
				if w.code["flow"] = tt.after; !tt.sameCode {
					w.deploy(w.code)
				}
				return w
			}
			start(true).checkRerun(runs.RerunStep{}, tt.stop, "")
			w := start(false)
			if w.checkRerun(runs.RerunStep{}, 0, tt.after); len(w.warnings) == 0 || w.warnings[0].Kind != tt.warning {
				t.Errorf("want a warning of kind %d", tt.warning)
			}
		})
	}
}
