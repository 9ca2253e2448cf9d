package query

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// CallIdentity distinguishes a call from the other calls of its caller, and is the same in each of
// the caller's attempts. See "Idempotency keys" in ../core/DESIGN.md.
type CallIdentity struct {
	// Scope is the key of the batch item that makes the call, or "" if the caller is not a batch.
	Scope string `codec:"s,omitempty"`
	// Call identifies the call, or the map that it belongs to.
	Call string `codec:"c"`
	// Item is the index and the hash of a map item that has its own step.
	Item string `codec:"i,omitempty"`
}

// DeriveKey returns the key of something within a scope, or "" if the scope has no key. Keys are
// sent to other systems, so this must never change. _current.py derives the keys of batch items.
func DeriveKey(scope, name string) string {
	if scope == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(scope + " " + name))
	return hex.EncodeToString(sum[:16])
}

// NewRunKey returns the key of a root step. Run IDs are short, and unique only among stored runs.
func NewRunKey(run *state.Run) string {
	return DeriveKey(run.ID, run.Workspace+" "+strconv.FormatInt(run.CreatedAt, 10))
}

// StepKey returns the key of a step, or "" if an older version has called it.
func StepKey(v *state.View, id state.StepID) string {
	if key := v.Step(id).Key; key != "" || id.Number > 1 {
		return key
	}
	if run := v.Run(id.Run); run.Parent == "" { // an older version has submitted it
		return DeriveKey(run.ID, run.Workspace)
	}
	return ""
}

// IdempotencyKey returns the key of an execution, or "" if it has none. A batch has its map's key.
func IdempotencyKey(v *state.View, e *state.Execution) string {
	key := StepKey(v, e.ID().StepID())
	if e.RecurrenceStart > 0 {
		return DeriveKey(key, "recurrence "+strconv.Itoa(e.RecurrenceStart))
	}
	return key
}

// CalledByClient reports whether a step was called by a notebook or script.
func CalledByClient(v *state.View, s *state.Step) bool {
	caller := ParentOf(v, s.ID())
	return caller != nil && caller.Session == state.ClientSession
}
