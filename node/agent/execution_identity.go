package agent

import (
	"cmp"
	"crypto/sha256"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// callIdentities numbers the equal calls and maps of an execution, for their idempotency keys. It is
// accessed only from the effects queue.
type callIdentities struct {
	counts map[[16]byte]int
	maps   map[int]string // the unnamed ones, by protocol.MapPart.Map
}

// number returns content followed by the number of earlier calls with the same content.
func (c *callIdentities) number(scope, content string) string {
	if c.counts == nil {
		c.counts = map[[16]byte]int{}
	}
	sum := sha256.Sum256([]byte(scope + " " + content))
	key := [16]byte(sum[:16])
	c.counts[key]++
	return content + "#" + strconv.Itoa(c.counts[key]-1)
}

// identityOf returns the identity of a call that numberCall has seen, or nil if it has none.
func (e *execution) identityOf(r *calls.SubmitStep, origin protocol.CallOrigin) *query.CallIdentity {
	if e.assign.Items > 0 && origin.Scope == "" {
		return nil
	}
	id, ids, part := &query.CallIdentity{Scope: origin.Scope}, &e.identities, origin.Part
	if part != nil && r.Items == 0 {
		id.Item = strconv.Itoa(part.Index) + " " + part.Hash
	}
	if r.Item != nil { // it belongs to the map of its batch
		return id
	}
	if part == nil || e.assign.RunDurable {
		id.Call = e.numberedCall(r, origin)
	}
	if part == nil {
		return id
	}
	// Equal calls are matched in order. After an earlier item has changed to this one's value, that
	// item gets the step, and so the key, of this position.
	if _, ordinal, _ := strings.Cut(id.Call, "#"); id.Item != "" && ordinal != "" && ordinal != "0" {
		id.Item += " " + ordinal
	}
	switch prefix := "map " + r.Callee() + " "; {
	case part.Name != "":
		id.Call = prefix + part.Name
		return id
	case ids.maps[part.Map] != "":
		id.Call = ids.maps[part.Map]
	case !e.assign.RunDurable:
		id.Call = ids.number(origin.Scope, prefix+part.Hash+" "+origin.Checkpoints)
	}
	if ids.maps == nil {
		ids.maps = map[int]string{}
	}
	ids.maps[part.Map] = id.Call
	return id
}

// mapOf returns the replay.CallHints.Map and the state.Step.Map of a call.
func mapOf(id *query.CallIdentity, part *protocol.MapPart) (hint, stored string) {
	switch {
	case part == nil:
		return "", state.NoMap
	case id == nil || id.Call == "":
		return "", ""
	}
	hint = query.DeriveKey("map", id.Scope+" "+id.Call)[:10]
	if part.Index == 0 {
		return hint, state.NoMap
	}
	return hint, hint
}

// numberedCall returns the content of a call, followed by "#" and the number of earlier equal calls.
func (e *execution) numberedCall(r *calls.SubmitStep, origin protocol.CallOrigin) string {
	if r.Replay.Call != "" && origin.Scope == "" { // its number skips completed loop iterations
		return r.Replay.Call
	}
	// It has the form of Replay.Call, because an item may run in a batch or alone.
	return e.identities.number(origin.Scope, cmp.Or(calls.CanonicalCallKey(r), calls.CallKey(r))[:20]+origin.Checkpoints)
}
