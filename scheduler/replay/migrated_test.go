package replay_test

import (
	"math/rand/v2"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/replay"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// These tests cover migrate.History, and the comparisons for the calls that it marks as passed.

// startWithOldDefaults runs a strict workflow of version 0.6.0 until it fails.
func startWithOldDefaults(t *testing.T, body string) *world {
	w := newWorld(t, rand.New(rand.NewPCG(1, 1)), shop.with(program{"flow": "pass()"}), true)
	w.finish()
	w.oldDefaults = true
	w.beforeUpgrade = true
	w.code["flow"] = body + " fail()"
	w.submit()
	w.finish()
	return w
}

// continueAndUpgrade changes the code, and lets an attempt of version 0.6.0 run the start of a body.
func (w *world) continueAndUpgrade(code program, start string) {
	w.deploy(code.with(program{"flow": start + " fail()"}))
	w.rerun(runs.RerunStep{})
	w.finish()
	w.beforeUpgrade = false
	w.code = code
}

// Each case has the outcome that it had in version 0.6.0.
func TestContinuedAfterChange(t *testing.T) {
	t.Parallel()
	for _, c := range []ruleCase{
		{"succeeded", "charge(1)", "charge(2)", nil, replay.RepeatsCall, ""},
		{"target of a nested call", "pay(1)", "charge(2)", nil, replay.RepeatsCall, ""},
		{"moved into a task", "charge(2)", "try:pay(1) refund(1)", nil, replay.RepeatsMovedCall, ""},
		{"other target", "charge(1)", "ship(1) charge(1)", nil, 0, "ship(1)"},
		{"removed and reordered", "charge(1) bill(1) ship(1)", "ship(1) charge(1)", nil, 0, ""},
		{"task renamed", "charge(1)", "bill(1)", program{"charge": deleted}, replay.RepeatsCall, ""},
		{"restart=False replaced", "charge_once(1)", "bill(1)", nil, replay.RepeatsCall, ""},
		{"once= replaced", "charge_key(1)", "bill(1)", nil, replay.RepeatsCall, ""},
		{"nested once= replaced", "pay_keyed(1)", "bill(1)", nil, replay.RepeatsCall, ""},
		{"unknown once= replaced", "lost_key(1)", "bill(1)", nil, replay.RepeatsCall, ""},
		{"failed once= replaced", "broken_key(1)", "bill(1)", nil, 0, "bill(1)"},
		{"refused once= replaced", "declined_key(1)", "bill(1)", nil, 0, "bill(1)"},
		{"once= removed", "charge_key(1) ship(1)", "ship(1) bill(1)", nil, 0, "bill(1)"},
		{"task still exists", "charge(1)", "bill(1)", nil, 0, "bill(1)"},
		{"restart=False removed", "charge_once(1) ship(1)", "ship(1) bill(1)", nil, 0, "bill(1)"},
		{"inserted with restart=False", "pay_safely(1) ship(1)", "pay_safely(1) charge_once(2) ship(1)", nil, replay.RepeatsNestedCall, ""},
		{"inserted after reading its key", "pay_and_post(1) ship(1)", "pay_and_post(1) post(2) ship(1)", nil, replay.RepeatsNestedCall, ""},
		{"inserted with once=", "pay_keyed(1) ship(1)", "pay_keyed(1) charge_key(2) ship(1)", nil, replay.RepeatsNestedCall, ""},
		{"inserted without either", "pay(1) ship(1)", "pay(1) charge(2) ship(1)", nil, 0, "charge(2)"},
		{"appended", "pay_safely(1) ship(1)", "pay_safely(1) ship(1) charge_once(2)", nil, 0, "charge_once(2)"},
		{"call for an answer", "ask(ok)", "ship(1)", nil, replay.ContradictsDecision, ""},
		{"question for an answer", "ask(ok)", "ask(sure)", nil, replay.ContradictsDecision, ""},
		{"wait for an event", "wait(paid)", "wait(settled)", nil, replay.ContradictsDecision, ""},
		{"call for a timeout", "expire(paid) refund(1)", "ship(1)", nil, replay.ContradictsDecision, ""},
		{"restart=False further up", "bill(1) ask(ok)", "charge_once(1) bill(1) ask(ok)", nil, replay.ContradictsDecision, ""},
		{"once= further up", "bill(1) ask(ok)", "charge_key(1) bill(1) ask(ok)", nil, replay.ContradictsDecision, ""},
		{"call further up", "bill(1) ask(ok)", "ship(1) bill(1) ask(ok)", nil, 0, "ship(1)"},
		{"timeout without later calls", "expire(paid)", "ship(1)", nil, 0, "ship(1)"},
		{"replayed", "ask(ok) wait(paid)", "ask(ok) wait(paid) ship(1)", nil, 0, "ship(1)"},
		{"question removed", "ask(ok) ship(1)", "ship(1)", nil, 0, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := startWithOldDefaults(t, "refund(0) "+c.before)
			w.continueAndUpgrade(shop.with(c.tasks).with(program{"flow": "refund(0) " + c.after}), "refund(0)")
			w.checkRerun(runs.RerunStep{}, c.stop, c.effects)
			if c.stop != 0 {
				w.checkRerun(runs.RerunStep{}, c.stop, "")
			}
		})
	}
}

func TestPassedCallIsOwedOnceMadeAgain(t *testing.T) {
	t.Parallel()
	for _, statement := range []string{"charge(1)", "ask(ok)", "wait(paid)"} {
		w := startWithOldDefaults(t, "bill(1) "+statement)
		w.continueAndUpgrade(shop.with(program{"flow": "pass()"}), statement)
		w.checkRerun(runs.RerunStep{}, replay.ReturnsEarly, "")
		w.code["flow"] = statement
		w.checkRerun(runs.RerunStep{}, 0, "")
	}
}

func TestEarlyReturnBeforeUpgradeStopsAgain(t *testing.T) {
	t.Parallel()
	for _, skipped := range []string{"charge(1)", "ask(ok)"} {
		w := startWithOldDefaults(t, "bill(1) "+skipped)
		w.code["flow"] = "bill(1)"
		w.checkRerun(runs.RerunStep{}, replay.ReturnsEarly, "")
		w.continueAndUpgrade(w.code, "bill(1)")
		w.checkRerun(runs.RerunStep{}, replay.ReturnsEarly, "")
	}
}

// The attempts that have stopped must not count as progress from before the upgrade.
func TestChangeAfterUpgradeOwesEverything(t *testing.T) {
	t.Parallel()
	for _, c := range []ruleCase{
		{"call replaced", "charge(1) ship(1)", "ship(1) bill(1)", nil, replay.RepeatsCall, ""},
		{"call removed", "charge(1) ship(1)", "ship(1)", nil, replay.ReturnsEarly, ""},
		{"question removed", "ask(ok) ship(1)", "ship(1)", nil, replay.ReturnsEarly, ""},
		{"undecided wait removed", "ship(1) expire(paid)", "ship(1) bill(1)", nil, replay.ReplacesOperation, ""},
	} {
		for _, hasContinued := range []bool{false, true} {
			t.Run(c.name, func(t *testing.T) {
				w := startWithOldDefaults(t, c.before)
				if hasContinued {
					w.continueAndUpgrade(w.code, c.before)
				}
				w.beforeUpgrade = false
				w.deploy(shop.with(program{"flow": c.after}))
				for range 3 {
					w.checkRerun(runs.RerunStep{}, c.stop, "")
				}
			})
		}
	}
}
