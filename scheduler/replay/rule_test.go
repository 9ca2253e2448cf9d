package replay_test

import (
	"math/rand/v2"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

var ruleTasks = program{"settle": "charge(1) fail()", "child_settle": "charge(1) fail()"}

// startUnchanged runs a workflow until it fails, and then replaces its body without a change of code.
func startUnchanged(t *testing.T, before, after string, strict bool) *world {
	w := newWorld(t, rand.New(rand.NewPCG(1, 1)), shop.with(ruleTasks).with(program{"flow": before + " fail()"}), strict)
	w.finish()
	w.code["flow"] = after
	return w
}

// TestRule covers functions that are not deterministic.
func TestRule(t *testing.T) {
	t.Parallel()
	for _, c := range []ruleCase{
		{"early return", "charge(1)", "pass()", nil, replay.ReturnsEarly, ""},
		{"return before a question", "ask(ok)", "pass()", nil, replay.ReturnsEarly, ""},
		{"return before a wait", "wait(paid)", "pass()", nil, replay.ReturnsEarly, ""},
		{"return before a failed call with an effect", "settle(1)", "pass()", nil, replay.ReturnsEarly, ""},
		{"failed task with an effect", "settle(1)", "settle(2)", nil, replay.RepeatsCall, ""},
		{"failed child with an effect", "child_settle(1)", "child_settle(2)", nil, replay.RepeatsCall, ""},
		{"other task for one with an effect", "settle(1)", "bill(1)", nil, replay.ReplacesCall, ""},
		{"other map", "map:charge(1)", "map:bill(1)", nil, replay.ReplacesCall, ""},
		{"failed call without an effect", "broken(1)", "bill(1)", nil, 0, "bill(1)"},
		{"reordered", "charge(1) bill(1)", "bill(1) charge(1) ship(1)", nil, 0, "ship(1)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			startUnchanged(t, c.before, c.after, true).checkRerun(runs.RerunStep{}, c.stop, c.effects)
			w := startUnchanged(t, c.before, c.after, false)
			w.rerun(runs.RerunStep{})
			if w.finish(); c.stop == replay.ReturnsEarly && len(w.warnings) != 1 {
				t.Errorf("a run that is not strict has %d warnings, want 1", len(w.warnings))
			}
		})
	}
}

// These seeds of the simulator have found faults that need a map with items left.
func TestUnfinishedMaps(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{148, 687, 859, 3188, 3897} {
		simulate(t, seed)
	}
	w := startUnchanged(t, "first:charge(1) charge(2)", "first:charge(1) charge(3)", true)
	w.checkRerun(runs.RerunStep{}, replay.ReplacesCall, "")
}

func TestReuseResumesFailedCall(t *testing.T) {
	t.Parallel()
	for _, task := range []string{"settle", "child_settle"} {
		w := startUnchanged(t, task+"(1)", task+"(2)", true)
		reuse := runs.RerunStep{Reuse: []string{w.run + ":2"}}
		w.effects = nil
		if w.rerun(reuse); w.finish() || len(w.effects) > 0 {
			t.Fatalf("%s has not failed again, or has had the effects %q", task, w.effects)
		}
		w.code[task], w.code["flow"] = "charge(1) ship(1)", task+"(3)"
		w.checkRerun(runs.RerunStep{}, 0, "ship(1)")
	}
}

// startFailedReuse reuses the unfinished call task(1) for task(2), and then lets it fail.
func startFailedReuse(t *testing.T, task string) *world {
	w := newWorld(t, rand.New(rand.NewPCG(1, 1)), shop.with(ruleTasks).with(program{"flow": task + "(1)"}), true)
	runWorkflow := func() {
		for _, list := range []func(*process) []func(){(*process).actions, (*process).timeouts, (*process).actions} {
			for w.performOne(func(p *process) []func() {
				if p.execution.Target != "flow" {
					return nil
				}
				return list(p)
			}) {
			}
		}
	}
	runWorkflow()
	w.code["flow"] = task + "(2)"
	w.processes[0].fail()
	runWorkflow()
	w.rerun(runs.RerunStep{Reuse: []string{w.run + ":2"}})
	runWorkflow()
	if reused := query.ReusedStep(w.store.View(), state.StepID{Run: w.run, Number: 3}); reused == nil || w.finish() {
		t.Fatalf("step 3 has reused %v, and the run has the result %v", reused, w.result())
	}
	return w
}

func TestReusedCallThatFailsKeepsItsEffects(t *testing.T) {
	t.Parallel()
	for _, task := range []string{"settle", "child_settle"} {
		w := startFailedReuse(t, task)
		w.code[task] = "charge(1) ship(1)"
		w.checkRerun(runs.RerunStep{}, 0, "ship(1)")

		w = startFailedReuse(t, task)
		w.code[task], w.code["flow"] = "charge(1) ship(1)", task+"(3)"
		w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
		w.checkRerun(runs.RerunStep{Reuse: []string{w.run + ":3"}}, 0, "ship(1)")
	}
}

func TestReusedCallThatFailsKeepsItsKey(t *testing.T) {
	t.Parallel()
	w := startFailedReuse(t, "keyed")
	w.code["keyed"], w.code["flow"] = "", "keyed(3)"
	w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
	w.checkRerun(runs.RerunStep{Reuse: []string{w.run + ":3"}}, 0, "keyed(3)")
	keyOf := func(step int) string { return w.store.View().Step(state.StepID{Run: w.run, Number: step}).Key }
	if keyOf(2) == "" || keyOf(4) != keyOf(2) {
		t.Errorf("the new call has the key %q, want %q", keyOf(4), keyOf(2))
	}
}

func TestReusedCallKeepsItsNestedCalls(t *testing.T) {
	t.Parallel()
	w := ruleCase{before: "pay(1)", after: "pay(2) fail()"}.start(t, true)
	w.rerun(runs.RerunStep{Reuse: []string{w.run + ":2"}})
	w.finish()
	w.deploy(shop.with(program{"flow": "charge(2)"}))
	w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
}

func TestReuseGoesToShownCall(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		w := ruleCase{before: "charge(1)", after: "charge(2) | charge(3)"}.start(t, true)
		w.random = rand.New(rand.NewPCG(seed, 0))
		w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
		other := map[string]string{"charge(2)": "charge(3)", "charge(3)": "charge(2)"}[formatCall("charge", w.stops[0].Call.Arguments)]
		w.checkRerun(runs.RerunStep{Reuse: []string{w.run + ":2"}}, 0, other)
	}
}

// The arguments of two calls differ in every attempt, as if they contained the time.
func TestReuseWithVaryingArguments(t *testing.T) {
	t.Parallel()
	w := startUnchanged(t, "charge(a0) charge(b0)", "charge(a1) charge(b1)", true)
	w.checkRerun(runs.RerunStep{}, replay.ReplacesCall, "")
	w.code["flow"] = "charge(a2) charge(b2)"
	w.checkRerun(runs.RerunStep{Reuse: []string{w.run + ":2"}}, replay.ReplacesCall, "")
	if shown := w.stops[len(w.stops)-1].Earlier.Step; shown != 3 {
		t.Fatalf("the stop shows step %d", shown)
	}
	for _, body := range []string{"charge(a3) charge(b3)", "charge(a4) charge(b4)"} {
		w.code["flow"] = body
		w.checkRerun(runs.RerunStep{Reuse: []string{w.run + ":3"}}, 0, "")
		for s := range w.store.View().Steps(w.run) {
			if reused := query.ReusedStep(w.store.View(), s.ID()); reused != nil {
				if now, before := formatCall("", s.Arguments), formatCall("", reused.Arguments); now[:2] != before[:2] {
					t.Errorf("charge%s has the result of charge%s", now, before)
				}
			}
		}
	}
}

func TestRenamedMap(t *testing.T) {
	t.Parallel()
	w := ruleCase{before: "map:charge(1)", after: "map:bill(1)", tasks: program{"charge": deleted}}.start(t, true)
	w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
	w.checkRerun(runs.RerunStep{Reuse: []string{w.run + ":2"}}, replay.RepeatsCall, "")
	w.checkRerun(runs.RerunStep{Reuse: []string{w.run + ":3", w.run + ":4"}}, 0, "")
}

func TestEarlyReturnOutlastsChange(t *testing.T) {
	t.Parallel()
	for _, recorded := range []string{"charge(1)", "ask(ok)"} {
		w := startUnchanged(t, recorded, "pass()", true)
		w.checkRerun(runs.RerunStep{}, replay.ReturnsEarly, "")
		w.deploy(w.code)
		w.checkRerun(runs.RerunStep{}, replay.ReturnsEarly, "")
		w.deploy(w.code.with(program{"flow": recorded + " refund(1)"}))
		w.checkRerun(runs.RerunStep{}, 0, "refund(1)")
	}
}
