package calls

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// TypeItem is the SubmitStep.Type of a call for an item that has failed in a batch. Its step is a
// regular task.
const TypeItem state.TargetType = "item"

// ItemCall marks a call for a map item that was previously part of a batch.
type ItemCall struct {
	// Batch is the ID of the execution that was returned to the caller for the batch.
	Batch string
	// Index is the item's position in the map, from 0.
	Index int
	// Failure is the item's result in the batch. It is nil for a retry, which always runs.
	Failure *state.Result `codec:",omitempty"`
	// Unrecorded requests that no step be created while the failure still applies. The response
	// then identifies the batch instead.
	Unrecorded bool `codec:",omitempty"`
	// Retried is as in state.Item.
	Retried bool `codec:",omitempty"`
	// Retries is the failure that the call retries, or nil. It is only reported.
	Retries *state.Result `codec:",omitempty"`
}

// batchItem is an ItemCall with its batch. Its methods treat a nil receiver as a regular call.
type batchItem struct {
	*ItemCall
	// batch is the attempt that has the batch's result.
	batch *state.Execution
}

// resolveItem validates the Item of a call and returns the call as a regular task call.
func resolveItem(d *core.Decision, parent *state.Execution, r *SubmitStep) (*SubmitStep, *batchItem, error) {
	if r.Item == nil {
		return r, nil, nil
	}
	id, _ := state.ParseExecutionID(r.Item.Batch)
	batch := d.Execution(id)
	if batch == nil || batch.Run != parent.Run || d.Step(id.StepID()).Items == 0 {
		return nil, nil, core.Refuse(core.CodeBadRequest, "%q is not a batch of run %s", r.Item.Batch, parent.Run)
	}
	if f := r.Item.Failure; (f != nil) != (r.Type == TypeItem) || f != nil && !f.Type.Failed() {
		return nil, nil, core.Refuse(core.CodeBadRequest, "a call must have type %q if and only if its item has failed", TypeItem)
	}
	task := *r
	task.Type = state.TypeTask
	return &task, &batchItem{r.Item, query.LastAttempt(&d.View, batch)}, nil
}

// key returns the memo key of the step created for a failed item, or "" if its batch has no memo
// key. The key does not depend on the arguments or on the count of equal calls, so the caller's
// other calls keep their keys whether or not the item has a step.
func (i *batchItem) key() query.MatchKey {
	if i == nil || i.batch.MemoKey == "" {
		return ""
	}
	return query.MatchKey(query.ArgumentsKey(fmt.Sprintf("item %d", i.Index), i.batch.MemoKey, query.Params{}, nil))
}

// failed reports whether the call reports a final failure, rather than requesting a retry.
func (i *batchItem) failed() bool { return i != nil && i.Failure != nil }

// row returns Step.Item for the call.
func (i *batchItem) row() *state.Item {
	if i == nil {
		return nil
	}
	return &state.Item{Batch: i.batch.Step, Index: i.Index, Retried: i.Retried}
}

// timeoutSetting matches the timeout in a batch's second argument, see _parallel/_map.py.
var timeoutSetting = regexp.MustCompile(`, ?"timeout", ?[0-9.e+-]+`)

// previousMemoKey returns the memo key that a call of a durable map had before the task's retries
// or timeout were changed, or "". Regular calls keep their key after such a change.
func previousMemoKey(d *core.Decision, c *stepCall) query.MatchKey {
	if c.item != nil && !c.item.failed() {
		return c.item.key()
	}
	parent, r := c.caller, c.SubmitStep
	if r.Items == 0 || len(r.Arguments) != 2 {
		return ""
	}
	run, settings := d.Run(parent.Run), timeoutSetting.ReplaceAll(r.Arguments[1].Data, nil)
	for e := range query.EarlierAttempts(&d.View, parent) {
		if e.Code == parent.Code && e.Files == parent.Files && e.EnvRevision == parent.EnvRevision {
			continue // skipped so that a plain resume requires no search
		}
		for s := range d.Children(e.ID()) {
			if s.Items != r.Items || s.Target != r.Target || len(s.Arguments) != 2 || !bytes.Equal(timeoutSetting.ReplaceAll(s.Arguments[1].Data, nil), settings) {
				continue
			}
			formerCall := *r
			formerCall.Arguments = []state.Value{r.Arguments[0], s.Arguments[1]}
			former := c.key.WithHash(memoKey(d, run, parent, r), memoKey(d, run, parent, &formerCall))
			if former, _ = resolveAlias(d, run, parent, &formerCall, former); former.String() == s.MemoKey && former != c.key {
				return former
			}
		}
	}
	return ""
}

// failureApplies reports whether an item's failure is still the result for its caller. It returns
// false if the caller was retried, rerun or repaired after the batch ended, or has called
// suspend(). In those cases the item is rerun, like any failed step.
func failureApplies(d *core.Decision, i *batchItem, parent *state.Execution) bool {
	if !i.failed() {
		return false
	}
	restartAttempt := parent
	for prev := query.PredecessorOf(&d.View, restartAttempt); prev != nil; prev = query.PredecessorOf(&d.View, restartAttempt) {
		if restartAttempt.ReplayFrom == 0 && !(prev.Result.Lost() && d.Step(restartAttempt.ID().StepID()).Durable) {
			break
		}
		restartAttempt = prev
	}
	if restartAttempt.KeepFailures && i.Unrecorded {
		return true // the history records only step failures
	}
	caller, _ := state.ParseExecutionID(d.Step(i.batch.ID().StepID()).Parent)
	return caller.Attempt >= restartAttempt.Attempt || i.batch.CompletedAt > restartAttempt.CreatedAt
}

// recordFailure ends the first attempt of an item's step with the failure that the item had in its
// batch. Nothing is executed. The attempt records the batch's node and code.
func recordFailure(d *core.Decision, i *batchItem, e *state.Execution) {
	result := state.Result{Type: i.Failure.Type, Reason: i.Failure.Reason}
	if i.Failure.Error != nil {
		failure := *i.Failure.Error
		failure.Location += ", step " + e.ID().StepID().String()
		result.Error = &failure
	}
	e.Node, e.Code, e.Files, e.EnvRevision = i.batch.Node, i.batch.Code, i.batch.Files, i.batch.EnvRevision
	d.End(e, &result, nil, 0)
}

// recordRetriedFailure gives the first attempt of a step the failure in a batch that it retries, if any.
func recordRetriedFailure(d *core.Decision, i *batchItem, e *state.Execution) {
	if i == nil || i.Retries == nil || !i.Retries.Type.Failed() {
		return
	}
	result := state.Result{Type: i.Retries.Type, Reason: query.TruncateLine(i.Retries.Reason)}
	if err := i.Retries.Error; err != nil {
		result.Error = &state.Error{Type: err.Type, Message: query.TruncateLine(err.Message)}
		if frame := query.RaisingFrame(err); frame != nil {
			result.Error.Frames = []state.Frame{*frame}
		}
	}
	e.BatchFailure = &state.BatchFailure{Result: result, Code: i.batch.Code}
	d.RecordFailure(query.FailureInBatch(e))
}

// ExcludeFromBatches ensures that later attempts of the caller call a repaired item individually,
// because only an individual call reuses the repaired step. This applies to callers that do not
// reuse their batches. The indexes are stored in a checkpoint, which
// pyexec/sdk/coflux/_parallel/_failed_items.py reads.
func ExcludeFromBatches(d *core.Decision, s *state.Step) {
	if s.Item == nil || !query.WasRepaired(s) {
		return
	}
	caller := query.ParentOf(&d.View, s.ID())
	name, indexes := "_repaired:"+s.Module+"/"+s.Target, []int{}
	put := func(name string, value *state.Value) {
		d.Put(&state.Checkpoint{Run: caller.Run, Step: caller.Step, Workspace: caller.Workspace, Name: name, Value: value})
	}
	for _, c := range query.Checkpoints(&d.View, caller) {
		if c.Name == name {
			_ = json.Unmarshal(c.Value.Data, &indexes) // only this function writes it
		} else {
			put(c.Name, c.Value) // it may be inherited, see SaveCheckpoints
		}
	}
	if !slices.Contains(indexes, s.Item.Index) {
		indexes = append(indexes, s.Item.Index)
	}
	data, _ := json.Marshal(indexes) // never fails
	put(name, &state.Value{Data: data})
}
