package core

import (
	"fmt"
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A key cannot know that its effect was undone, as by a refund. But a run shows when that is possible:
// it has made a call in its clean-up, after another call had failed, or before its own exception.

// maxUndoneKeys and maxUndoneBytes limit the keys that one run marks, because they are rewritten
// with their values in the log entry that ends the run.
const maxUndoneKeys, maxUndoneBytes = 1000, state.MaxEntry / 2

// markUndoneKeys marks the keys whose effects a run may have undone, once its root has ended.
func (d *Decision) markUndoneKeys(root *state.Execution) {
	compensation := d.lastCompensation(root)
	if compensation == nil {
		return
	}
	marked, size, skipped := 0, 0, map[string]bool{}
	for _, call := range query.EffectsOf(&d.View, d.Step(root.ID().StepID())) {
		e := d.LatestAttempt(call.ID())
		if call.ID() == root.ID().StepID() || call.Cleanup || e.Result == nil || e.Result.Type != state.ResultSpawned && e.CompletedAt > compensation.CreatedAt {
			continue
		}
		owner := call.ID()
		if first, ok := state.ParseExecutionID(e.Result.Link); ok && e.Result.Type == state.ResultCached {
			owner = first.StepID()
		}
		for _, old := range slices.Collect(d.OnceKeysByStep(owner)) {
			if old.Status != state.OnceSucceeded || old.MaybeUndone {
				continue
			}
			if size += len(old.Key) + len(old.Arguments) + len(old.Target) + len(old.IdempotencyKey); old.Value != nil {
				size += query.StoredSize(*old.Value)
			}
			if marked == maxUndoneKeys || size > maxUndoneBytes {
				skipped[old.Key] = true
				continue
			}
			k := *old
			k.MaybeUndone = true
			d.Put(&k)
			marked++
		}
	}
	if len(skipped) > 0 {
		d.Warn(root, fmt.Sprintf("This run may have undone the effects of calls with once=, but later runs are warned about only %d of %d keys. "+
			"Run 'coflux once forget --undone KEY' for each effect that it has undone.", marked, marked+len(skipped)))
	}
}

// lastCompensation returns the last call of a run that may undo others, or nil.
func (d *Decision) lastCompensation(root *state.Execution) *state.Step {
	const never = math.MaxInt64
	failedAt := int64(never)
	var compensation, last *state.Step
	hasEffect, replaced := false, map[string]int{}
	for s := range d.Steps(root.Run) {
		if s.MemoKey != "" {
			replaced[s.MemoKey] = s.Number
		}
	}
	for s := range d.Steps(root.Run) {
		e := d.LatestAttempt(s.ID())
		if s.Number == 1 || e == nil {
			continue
		}
		if last = s; s.Cleanup || s.CreatedAt >= failedAt {
			compensation = s
		}
		switch outcome := query.Outcome(&d.View, e.ID()); {
		case outcome == nil || !outcome.Type.Failed():
			hasEffect = hasEffect || query.FactsOf(e).Claimed || e.Result != nil && e.Result.Link != ""
		case replaced[s.MemoKey] > s.Number: // a rerun has made the call again
		case hasEffect || outcome.ReasonCode() != state.ReasonEffectRefused: // otherwise there is nothing to undo
			failedAt = min(failedAt, max(e.CompletedAt, query.Last(&d.View, e.ID()).CompletedAt))
		}
	}
	// The run does not show when the workflow's own exception was first raised.
	if r := root.Result; failedAt == never && r.Error != nil && !r.Lost() && r.Error.Type != query.ErrorNondeterminism {
		return last
	}
	return compensation
}

// WarnIfUndone warns a call in another run that it gets the result of an effect that may have been undone.
func (d *Decision) WarnIfUndone(e *state.Execution, k *state.OnceKey) {
	if k.MaybeUndone && k.Owner().Run != e.Run {
		d.WarnRun(e, fmt.Sprintf("%s did not run, and has the result of step %s. A run that used this result has made more calls around a failure or in a clean-up, or the key of one of its own calls has been undone. If its effect is gone, as after a refund, run: coflux %s",
			e.Target, k.Owner().StepID(), query.UndoCommand(k)))
	}
}
