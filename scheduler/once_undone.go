package scheduler

import (
	"fmt"
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A key cannot know that its effect was undone, as by a refund. But a run shows when that is possible:
// it has made a call in its clean-up, or after another call had failed.

// maxUndoneKeys is the maximum number of keys that one run marks, which limits the size of a log entry.
const maxUndoneKeys = 1000

// markUndoneKeys marks the keys whose effects a run may have undone, once its root has ended.
func (d *decision) markUndoneKeys(root *state.Execution) {
	calledAt, ok := d.lastCompensation(root.Run)
	if !ok {
		return
	}
	marked := 0
	for _, call := range effectsOf(&d.View, d.Step(root.ID().StepID())) {
		for _, old := range slices.Collect(d.OnceKeysByStep(call.ID())) {
			if old.Status != state.OnceSucceeded || old.MaybeUndone || old.UsedAt > calledAt || call.Cleanup || call.ID() == root.ID().StepID() {
				continue
			}
			k := *old
			k.MaybeUndone = true
			d.Put(&k)
			if marked++; marked == maxUndoneKeys {
				return
			}
		}
	}
}

// lastCompensation returns the time of the last call of a run that may undo others.
func (d *decision) lastCompensation(run string) (calledAt int64, ok bool) {
	failedAt, failedStep := int64(math.MaxInt64), 0
	var last *state.Step
	for s := range d.Steps(run) {
		e := d.LatestAttempt(s.ID())
		if s.Number == 1 || e == nil {
			continue
		}
		if outcome := Outcome(&d.View, e.ID()); outcome != nil && outcome.Type.Failed() {
			if at := max(e.CompletedAt, Last(&d.View, e.ID()).CompletedAt); at < failedAt {
				failedAt, failedStep = at, s.Number
			}
		}
		if s.Cleanup || s.Number != failedStep && s.CreatedAt >= failedAt {
			last = s
		}
	}
	if last == nil {
		return 0, false
	}
	return last.CreatedAt, true
}

// warnIfUndone warns a call in another run that it gets the result of an effect that may have been undone.
func (d *decision) warnIfUndone(e *state.Execution, k *state.OnceKey) {
	if k.MaybeUndone && k.Owner().Run != e.Run {
		d.warn(d.LatestAttempt(state.StepID{Run: e.Run, Number: 1}), fmt.Sprintf("%s did not run, and has the result of step %s. More calls were made there after a failure or in a clean-up. If they have undone its effect, as a refund does, run: coflux once forget %s",
			e.Target, k.Owner().StepID(), shellQuote(k.Key)))
	}
}
