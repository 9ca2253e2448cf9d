package calls

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// MaxEventWaits is the maximum number of open waits of a step. They are closed in the log entry
// that ends the step.
const MaxEventWaits = 500

// maxSkippedWaits bounds the work of one AwaitEvent.
const maxSkippedWaits = 2000

// AwaitEvent creates an input that receives the next event with a key, or reuses the input that an
// earlier attempt created for the same call (../RULES.md 15). It sets AwaitResponse.InputID and
// AwaitResponse.Wait. AwaitResponse.Stale reports that the step was retried, rerun or restarted by suspend()
// since the input was created.
type AwaitEvent struct {
	EventCall
	// Timeout is in milliseconds, or nil for none.
	Timeout *int64 `codec:",omitempty"`
	// Continues is the ID of a withdrawn wait of the same step, or "". The new wait inherits that
	// wait's deadline and its position among the waits for the key.
	Continues string `codec:",omitempty"`
	// SkipBefore allows void waits with a lower input number to be skipped. Each skipped wait
	// increments the number at the end of Call.
	SkipBefore int `codec:",omitempty"`
	// Schema is a JSON Schema of the expected value, or "" for any value. Only forms use it.
	Schema string `codec:",omitempty"`
}

// AwaitResponse is the response to AwaitEvent.
type AwaitResponse struct {
	// InputID is the input that receives the event.
	InputID string `codec:"i,omitempty"`
	// Stale reports that the step has restarted since the wait was created.
	Stale bool          `codec:"es,omitempty"`
	Wait  *WaitResponse `codec:"ew,omitempty"`
}

// WaitResponse describes the input that AwaitEvent returns.
type WaitResponse struct {
	// Skipped is the number of waits that were skipped.
	Skipped int `codec:"s,omitempty"`
	// Void reports that the wait was withdrawn or has a stale timeout, so the caller waits again.
	Void bool `codec:"v,omitempty"`
	// Consumed reports that an attempt has consumed the outcome.
	Consumed bool `codec:"c,omitempty"`
	// Order sorts the waits of earlier attempts by when they ended. It is empty for other waits.
	Order []int64 `codec:"o,omitempty"`
}

func (r *AwaitEvent) SessionField() *string { return &r.Session }

func (r *AwaitEvent) Decide(d *core.Decision) (AwaitResponse, error) {
	caller, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return AwaitResponse{}, err
	}
	if err := CheckEventKey(r.Key); err != nil {
		return AwaitResponse{}, err
	}
	if r.Timeout != nil && (*r.Timeout < 0 || *r.Timeout > core.MaxBackoff) {
		return AwaitResponse{}, core.Refuse(core.CodeBadRequest,
			"the timeout is %d ms: it must be between 0 and 100 years", *r.Timeout)
	}
	wait, skipped := *r, 0
	in := wait.find(d, caller)
	for in != nil && skipped < maxSkippedWaits && in.Number < r.SkipBefore && isVoidWait(d, in, caller) {
		wait.Call, wait.Continues = nextCall(wait.Call), in.ID().String()
		in, skipped = wait.find(d, caller), skipped+1
	}
	if in == nil {
		if in, err = wait.create(d, caller); err != nil {
			return AwaitResponse{}, err
		}
	} else if in.Execution != r.Execution {
		d.Put(&state.Hit{Parent: r.Execution, Request: r.Number, Input: in.ID().String()})
	}
	stale := isStaleWait(d, in, caller)
	if in.Response == nil {
		tryResolveWait(d, in)
	} else if stale && in.HasUnconsumedEvent() { // its sweep is still pending
		d.WithdrawWait(in)
	}
	in = d.Input(in.ID())
	resp := &WaitResponse{Skipped: skipped, Void: isVoidWait(d, in, caller), Consumed: in.Event.Consumed}
	if in.Response != nil && in.Execution != r.Execution {
		resp.Order = []int64{in.Response.CreatedAt, in.Event.Number}
		if in.Response.Type == state.ResponseTimedOut { // its timer may have fired late
			resp.Order[0] = in.Event.Deadline
		}
	}
	return AwaitResponse{InputID: in.ID().String(), Stale: stale, Wait: resp}, nil
}

// find returns the input that an earlier attempt created for the call, or nil. A derived workspace
// may read the final outcome of a wait in its base workspace, but cannot share any other wait.
func (r *AwaitEvent) find(d *core.Decision, caller *state.Execution) *state.Input {
	in := findInput(d, caller, r.identity(d, caller), d.InputByKey)
	if in != nil && in.Workspace != caller.Workspace && (in.Response == nil || in.HasUnconsumedEvent()) {
		return nil
	}
	return in
}

// nextCall increments the number at the end of an EventCall.Call.
func nextCall(call string) string {
	name := strings.TrimRight(call, "0123456789")
	ordinal, _ := strconv.Atoi(call[len(name):])
	return name + strconv.Itoa(ordinal+1)
}

func (r *AwaitEvent) create(d *core.Decision, caller *state.Execution) (*state.Input, error) {
	step := caller.ID().StepID()
	if len(slices.Collect(d.EventWaitsByStep(step, caller.Workspace))) >= MaxEventWaits {
		return nil, core.Refuse(core.CodeTooLarge, "a step can wait for at most %d events at a time: wait for them sequentially, or in separate tasks", MaxEventWaits)
	}
	if err := checkMovedDecision(d, caller, "wait "+r.Key, func(in *state.Input) bool { return in.Event != nil && in.Event.Key == r.Key }); err != nil {
		return nil, err
	}
	if d.EventWaiter(step, caller.Workspace) == nil {
		d.Put(&state.EventWaiter{Run: step.Run, Step: step.Number, Workspace: caller.Workspace})
	}
	run := *d.Run(caller.Run)
	run.Inputs++
	d.Put(&run)
	in := &state.Input{Run: run.ID, Number: run.Inputs, Workspace: caller.Workspace, Execution: r.Execution, Request: r.Number, Key: r.identity(d, caller),
		CreatedAt: d.Now, Schema: r.Schema, Event: r.newWait(d, caller)}
	d.Put(in)
	return in, nil
}

// tryResolveWait resolves an open wait if its queue has an event, or if its deadline has passed.
func tryResolveWait(d *core.Decision, in *state.Input) {
	for e := range d.EventsByKey(in.Workspace, in.Event.Key) {
		if e.ExpiresAt > d.Now && (in.Event.Deadline == 0 || e.CreatedAt <= in.Event.Deadline) {
			removeEvent(d, e)
			d.DeliverEvent(in, e)
			return
		}
	}
	if query.PastDeadline(in.Event, d.Now) {
		d.EndInput(in, &state.Response{Type: state.ResponseTimedOut})
	}
}

func (r *AwaitEvent) newWait(d *core.Decision, caller *state.Execution) *state.EventWait {
	w := &state.EventWait{Key: r.Key, Step: caller.Step}
	if r.Timeout != nil {
		w.Deadline = d.Now + *r.Timeout
	}
	old := query.VisibleInput(&d.View, caller.Workspace, r.Continues)
	if old != nil && old.Event != nil && !(isStaleWait(d, old, caller) && query.PastDeadline(old.Event, d.Now)) {
		if w.Position = old.Event.Position; old.Event.Deadline != 0 && r.Timeout != nil {
			w.Deadline = min(w.Deadline, old.Event.Deadline)
		}
		if old.Workspace == caller.Workspace {
			return w
		}
	}
	counters := d.EventCounters(caller.Workspace)
	counters.LastWait++
	d.Put(&counters)
	w.Position = counters.LastWait
	return w
}

// isStaleWait reports whether caller restarted after a wait was created, instead of resuming the
// attempt that created the wait.
func isStaleWait(d *core.Decision, in *state.Input, caller *state.Execution) bool {
	waiter := d.EventWaiter(caller.ID().StepID(), caller.Workspace)
	return in.Workspace != caller.Workspace || in.Event.Step != caller.Step || waiter != nil && in.Number <= waiter.Stale
}

// isVoidWait reports whether a wait has ended without an outcome that applies to caller.
func isVoidWait(d *core.Decision, in *state.Input, caller *state.Execution) bool {
	r := in.Response
	return r != nil && (r.Type == state.ResponseCancelled || r.Type == state.ResponseTimedOut && isStaleWait(d, in, caller))
}

// EventReason returns the Cause.Reason of an open wait.
func EventReason(w *state.EventWait) string {
	until := ""
	if w.Deadline != 0 {
		until = " until " + query.FormatUTCTime(w.Deadline)
	}
	return fmt.Sprintf("is waiting for the event %q%s: send it with 'coflux events send KEY VALUE'", w.Key, until)
}
