package replay_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// A task of the old code has yet to make a call that the new code makes through another task. Whichever
// comes second must stop.
func TestOrphanRacesWithNewCode(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		code := shop.with(program{"flow": "old(1)", "old": "charge(1) ship(1)", "fresh": "charge(1)"})
		w := newWorld(t, rand.New(rand.NewPCG(seed, 0)), code, true)
		for len(w.processes) < 2 && w.step() {
		}
		w.now += 60_000
		w.deploy(code.with(program{"flow": "fresh(1)"}))
		w.processes[0].fail()
		runWorkflowAlone(w)
		w.rerun(runs.RerunStep{})
		runWorkflowAlone(w)
		w.rerun(runs.RerunStep{Accept: []string{w.stops[0].DifferenceID}})
		runWorkflowAlone(w)
		w.finish()
		charges := slices.DeleteFunc(slices.Clone(w.effects), func(effect string) bool { return effect != "charge(1)" })
		if len(charges) != 1 {
			t.Errorf("seed %d has the effects %q", seed, w.effects)
		}
	}
}

func runWorkflowAlone(w *world) {
	for w.result() == nil && w.performOne(func(p *process) []func() {
		if p.execution.Target != "flow" {
			return nil
		}
		return append(p.actions(), p.timeouts()...)
	}) {
	}
}
