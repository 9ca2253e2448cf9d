package calls

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// usesCallerFiles reports whether the call must be made again if its caller moves to another node.
func (r *SubmitStep) usesCallerFiles() bool { return r.SameNode && !r.Once }

// assignKeys sets the key and the alias of a call.
func assignKeys(d *core.Decision, c *stepCall) {
	run := d.Run(c.caller.Run)
	c.own, c.key = run.Durable && c.Memo == nil, memoKey(d, run, c.caller, c.SubmitStep)
	if c.item.failed() {
		c.key = c.item.key()
	}
	if c.key != "" && c.usesCallerFiles() {
		c.key = c.key.OnNode(d.HomeNode(c.caller))
	}
	if !c.item.failed() {
		c.key, c.alias = resolveAlias(d, run, c.caller, c.SubmitStep, c.key)
	}
}

// durableKey returns the key of a call in a durable run. It covers the calling step, its
// recurrence, and the number of identical calls that preceded this one. A later attempt therefore
// matches the calls of an earlier one in any order, and identical calls remain distinct.
func durableKey(d *core.Decision, parent *state.Execution, r *SubmitStep) string {
	return durableKeyOf(parent, r, keyStreamsByWriter(d, parent, r.Arguments))
}

// durableKeyOf is like durableKey, for arguments whose streams have already been replaced.
func durableKeyOf(parent *state.Execution, r *SubmitStep, arguments []state.Value) string {
	version := "durable " + strconv.Itoa(parent.Step) + " " + strconv.Itoa(parent.RecurrenceStart) + " " + strconv.Itoa(r.Equal)
	return query.ArgumentsKey(r.Callee(), version, query.Params{All: true}, arguments)
}

// CallKey returns a key that is equal for calls with equal targets and arguments. Agents use it to
// compute SubmitStep.Equal.
func CallKey(r *SubmitStep) string {
	return query.ArgumentsKey(r.Callee(), "", query.Params{All: true}, r.Arguments)
}

// newStepKey returns the key of a new step for a call.
func newStepKey(d *core.Decision, c *stepCall) string {
	caller, id := c.caller, c.Identity
	switch {
	case caller.Session == state.ClientSession && c.item != nil:
		return query.DeriveKey(query.IdempotencyKey(&d.View, c.item.batch), strconv.Itoa(c.item.Index))
	case caller.Session == state.ClientSession:
		return query.DeriveKey(query.IdempotencyKey(&d.View, caller), "request "+strconv.FormatInt(c.Number, 10))
	case id == nil:
		return ""
	case c.item != nil:
		return query.DeriveKey(query.IdempotencyKey(&d.View, c.item.batch), id.Item)
	case c.replaces != 0 && d.Step(state.StepID{Run: caller.Run, Number: c.replaces}).Key != "":
		replaced := state.StepID{Run: caller.Run, Number: c.replaces}
		key := cmp.Or(query.ReusedStep(&d.View, replaced), d.Step(replaced)).Key
		if c.undone {
			return query.DeriveKey(key, "restart")
		}
		return key
	case c.key != "" && !c.own: // equal memoized calls are one call, whichever step makes them
		memo, _, _ := strings.Cut(c.key.String(), " ")
		return query.DeriveKey(query.StepKey(&d.View, state.StepID{Run: caller.Run, Number: 1}), "memo "+memo)
	}
	scope := id.Scope
	if scope == "" {
		scope = query.IdempotencyKey(&d.View, caller)
	}
	if !c.own {
		scope = query.DeriveKey(scope, "suspension "+strconv.Itoa(lastSuspension(d, caller)))
	}
	key := query.DeriveKey(scope, id.Call)
	if id.Item != "" {
		return query.DeriveKey(key, id.Item)
	}
	return key
}

// lastSuspension returns the latest attempt up to e that followed suspend() with a delay, or 0.
func lastSuspension(d *core.Decision, e *state.Execution) int {
	if e.Attempt == 1 {
		return 0
	}
	for prev := range d.AttemptsBefore(e.ID()) {
		if prev.RecurrenceStart != e.RecurrenceStart {
			break
		}
		if r := prev.Result; r != nil && r.Type == state.ResultSuspended && r.Retry == e.Attempt && e.ReplayFrom == 0 && e.ExecuteAfter != 0 {
			return e.Attempt
		}
		e = prev
	}
	return 0
}

// calleeKey identifies what a call runs, for matching it with other calls.
func (r *SubmitStep) calleeKey() string { return query.CalleeKey(r.Callee(), r.Sent) }

// Callee returns the name of the target in the keys of a call.
func (r *SubmitStep) Callee() string { return cmp.Or(r.FormerModule, r.Module) + ":" + r.Target }
