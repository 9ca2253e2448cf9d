package scheduler

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// CallIdentity distinguishes a call from the other calls of its caller, and is the same in each of
// the caller's attempts. See "Idempotency keys" in DESIGN.md.
type CallIdentity struct {
	// Scope is the key of the batch item that makes the call, or "" if the caller is not a batch.
	Scope string `codec:"s,omitempty"`
	// Call identifies the call, or the map that it belongs to.
	Call string `codec:"c"`
	// Item is the index and the hash of a map item that has its own step.
	Item string `codec:"i,omitempty"`
}

// deriveKey returns the key of something within a scope, or "" if the scope has no key. Keys are
// sent to other systems, so this must never change. _current.py derives the keys of batch items.
func deriveKey(scope, name string) string {
	if scope == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(scope + " " + name))
	return hex.EncodeToString(sum[:16])
}

// newRunKey returns the key of a root step. Run IDs are short, and unique only among stored runs.
func newRunKey(run *state.Run) string {
	return deriveKey(run.ID, run.Workspace+" "+strconv.FormatInt(run.CreatedAt, 10))
}

// stepKey returns the key of a step, or "" if an older version has called it.
func stepKey(v *state.View, id state.StepID) string {
	if key := v.Step(id).Key; key != "" || id.Number > 1 {
		return key
	}
	if run := v.Run(id.Run); run.Parent == "" { // an older version has submitted it
		return deriveKey(run.ID, run.Workspace)
	}
	return ""
}

// IdempotencyKey returns the key of an execution, or "" if it has none. A batch has its map's key.
func IdempotencyKey(v *state.View, e *state.Execution) string {
	key := stepKey(v, e.ID().StepID())
	if e.RecurrenceStart > 0 {
		return deriveKey(key, "recurrence "+strconv.Itoa(e.RecurrenceStart))
	}
	return key
}

// calledRunKey returns the key of a run whose parent is e, and that the run caller starts. Runs that
// continue each other may share a parent, so each derives its key from the previous one.
func (d *decision) calledRunKey(caller *state.Run, e *state.Execution) string {
	if caller.ID != e.Run {
		return deriveKey(stepKey(&d.View, state.StepID{Run: caller.ID, Number: 1}), "run")
	}
	return deriveKey(IdempotencyKey(&d.View, e), "run")
}

// CalledByClient reports whether a step was called by a notebook or script.
func CalledByClient(v *state.View, s *state.Step) bool {
	caller := parentOf(v, s.ID())
	return caller != nil && caller.Session == state.ClientSession
}

// newStepKey returns the key of a new step for a call.
func (d *decision) newStepKey(c *stepCall) string {
	caller, id := c.caller, c.Identity
	switch {
	case caller.Session == state.ClientSession && c.item != nil:
		return deriveKey(IdempotencyKey(&d.View, c.item.batch), strconv.Itoa(c.item.Index))
	case caller.Session == state.ClientSession:
		return deriveKey(IdempotencyKey(&d.View, caller), "request "+strconv.FormatInt(c.Number, 10))
	case id == nil:
		return ""
	case c.item != nil:
		return deriveKey(IdempotencyKey(&d.View, c.item.batch), id.Item)
	case c.replaces != 0 && d.Step(state.StepID{Run: caller.Run, Number: c.replaces}).Key != "":
		key := d.Step(state.StepID{Run: caller.Run, Number: c.replaces}).Key
		if c.undone {
			return deriveKey(key, "restart")
		}
		return key
	case c.key != "" && !c.own: // equal memoized calls are one call, whichever step makes them
		memo, _, _ := strings.Cut(c.key.String(), " ")
		return deriveKey(stepKey(&d.View, state.StepID{Run: caller.Run, Number: 1}), "memo "+memo)
	}
	scope := id.Scope
	if scope == "" {
		scope = IdempotencyKey(&d.View, caller)
	}
	if !c.own {
		scope = deriveKey(scope, "suspension "+strconv.Itoa(d.lastSuspension(caller)))
	}
	key := deriveKey(scope, id.Call)
	if id.Item != "" {
		return deriveKey(key, id.Item)
	}
	return key
}

// lastSuspension returns the latest attempt up to e that followed suspend() with a delay, or 0.
func (d *decision) lastSuspension(e *state.Execution) int {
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
