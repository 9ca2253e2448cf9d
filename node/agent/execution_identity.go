package agent

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// callNumbers numbers the equal calls, prompts and events of an execution, so that each matches its
// counterpart in an earlier attempt. It is accessed only from the effects queue.
type callNumbers struct {
	*assignment
	history *history
	values  *executionValues
	replay  *replayer

	callCounts   map[string]int // the calls of a durable run, by calls.CallKey
	promptCounts map[string]int // events, and prompts with reuse_answer=False, by key
	identities   callIdentities
}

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
func (n *callNumbers) identityOf(r *calls.SubmitStep, origin protocol.CallOrigin) *query.CallIdentity {
	if n.assign.Items > 0 && origin.Scope == "" {
		return nil
	}
	id, ids, part := &query.CallIdentity{Scope: origin.Scope}, &n.identities, origin.Part
	if part != nil && r.Items == 0 {
		id.Item = strconv.Itoa(part.Index) + " " + part.Hash
	}
	if r.Item != nil { // it belongs to the map of its batch
		return id
	}
	if part == nil || n.assign.RunDurable {
		id.Call = n.numberedCall(r, origin)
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
	case !n.assign.RunDurable:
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
func (n *callNumbers) numberedCall(r *calls.SubmitStep, origin protocol.CallOrigin) string {
	if r.Replay.Call != "" && origin.Scope == "" { // its number skips completed loop iterations
		return r.Replay.Call
	}
	// It has the form of Replay.Call, because an item may run in a batch or alone.
	return n.identities.number(origin.Scope, cmp.Or(calls.CanonicalCallKey(r), calls.CallKey(r))[:20]+origin.Checkpoints)
}

// numberCall numbers the identical calls of an execution in a durable run, so that each of them
// matches its own earlier result.
func (n *callNumbers) numberCall(r *calls.SubmitStep, iteration protocol.Iteration) {
	if r.Type == calls.TypeItem && r.Item != nil && n.history != nil { // identified by its position in its batch
		r.Replay.Call = fmt.Sprintf("item %s %d", r.Item.Batch, r.Item.Index)
		r.Replay.Execution = n.history.resolvedTo[r.Replay.Call]
	}
	if !n.assign.RunDurable || r.Type == calls.TypeItem {
		return
	}
	if n.callCounts == nil {
		n.callCounts = map[string]int{}
	}
	key := calls.CallKey(r)
	stable := cmp.Or(calls.CanonicalCallKey(r), key) // the same in every attempt
	ordinal := n.callCounts[stable]
	if n.history != nil {
		r.Replay.Call = n.replay.identify(r.Number, "The call to "+r.Target, stable[:20], &ordinal, iteration)
		r.Replay.Execution = n.history.resolvedTo[r.Replay.Call]
	}
	skipped := ordinal - n.callCounts[stable] // calls of completed iterations
	r.Equal = n.callCounts[key] + skipped
	if stable != key {
		r.CanonicalEqual = ordinal
	}
	n.callCounts[key], n.callCounts[stable] = r.Equal+1, ordinal+1
}

// skipEventCalls advances the ordinal of a wait past the waits that the scheduler has skipped.
func (n *callNumbers) skipEventCalls(req *protocol.EventRequest, skipped int) {
	_, counter := eventCallNames(req, "wait")
	n.promptCounts[counter] += skipped
	if n.history != nil && skipped > 0 {
		n.history.callByRequest[req.Number] = counter + "#" + strconv.Itoa(n.promptCounts[counter])
	}
}

// eventCall numbers the sends or waits of an execution that have the same key, so that each of them
// matches its counterpart in an earlier attempt.
func (n *callNumbers) eventCall(req *protocol.EventRequest, verb, descriptionPrefix string) (calls.EventCall, error) {
	if n.values.scope.Mask().Text(req.Key+"\n"+req.IdempotencyKey) != req.Key+"\n"+req.IdempotencyKey {
		return calls.EventCall{}, &protocol.RequestError{Code: "event_error", Message: "the key contains a secret, but keys are visible to everyone who can read the workspace"}
	}
	if n.promptCounts == nil {
		n.promptCounts = map[string]int{}
	}
	name, counter := eventCallNames(req, verb)
	ordinal := n.promptCounts[counter] + 1
	if n.history != nil {
		n.replay.identify(req.Number, descriptionPrefix+req.Key, counter, &ordinal, req.Iteration)
	}
	n.promptCounts[counter] = ordinal
	return calls.EventCall{Execution: n.id, Number: req.Number, Key: req.Key, Call: name + " " + strconv.Itoa(ordinal), Item: req.Item}, nil
}

// countPrompt returns the 1-based ordinal of a prompt among the execution's prompts with the same
// key.
func (n *callNumbers) countPrompt(req *protocol.InputRequest) int {
	if n.promptCounts == nil {
		n.promptCounts = map[string]int{}
	}
	ordinal := n.promptCounts[req.Key] + 1
	if n.history != nil {
		n.replay.identify(req.Number, "A prompt", "ask "+req.Key, &ordinal, req.Iteration)
	}
	n.promptCounts[req.Key] = ordinal
	return ordinal
}
