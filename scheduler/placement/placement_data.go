package placement

import (
	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// MinLocalBytes is the amount of data from which its location affects placement.
	MinLocalBytes = 4 << 20
	// maxLocatedHandles is the maximum number of a call's handles whose results are located.
	maxLocatedHandles = 16
)

// dataHolder returns the candidates' node that probably has the most bytes of what e will read, or
// "" if none has many. The state does not record where blobs are, but a node has the values that its
// executions wrote. Values from clients go to a node that depends on their content, so that calls
// with the same data find it there.
func dataHolder(v *state.View, e *state.Execution, candidates []*candidate) (node string) {
	if len(candidates) < 2 {
		return ""
	}
	step := v.Step(e.ID().StepID())
	var passed blobTotal
	if step.Sent != nil {
		passed.add(&step.Sent.Program)
	}
	bytes, handles := map[string]int64{}, 0
	for i := range step.Arguments {
		passed.add(&step.Arguments[i])
		for _, r := range step.Arguments[i].References {
			if r.Kind != state.KindExecution || handles == maxLocatedHandles {
				continue
			}
			handles++
			id, _ := state.ParseExecutionID(r.ID)
			if last := query.Last(v, id); last != nil && last.Result != nil && last.Result.Value != nil {
				var result blobTotal
				result.add(last.Result.Value)
				bytes[last.Node] += result.bytes
			}
		}
	}
	if passed.bytes >= MinLocalBytes {
		if caller := query.ParentOf(v, step.ID()); caller != nil && caller.Session != "" && caller.Session != state.ClientSession {
			bytes[caller.Node] += passed.bytes
		} else {
			bytes[nodeForBlob(passed.largestKey, candidates)] += passed.bytes
		}
	}
	maxBytes := int64(MinLocalBytes - 1)
	for _, c := range candidates {
		if n := bytes[c.session.Node]; n > maxBytes {
			node, maxBytes = c.session.Node, n
		}
	}
	return node
}

// nodeForBlob selects the node of a candidate by rendezvous hashing.
func nodeForBlob(key string, candidates []*candidate) (node string) {
	var highest uint64
	for _, c := range candidates {
		if h := xxhash.Sum64String(key + c.session.Node); h >= highest {
			node, highest = c.session.Node, h
		}
	}
	return node
}

// blobTotal sums the sizes of the blobs of values, and finds the largest blob.
type blobTotal struct {
	bytes, largest int64
	largestKey     string
}

func (t *blobTotal) add(v *state.Value) {
	t.addBlob(v.BlobKey, v.Size)
	for _, r := range v.References {
		if r.Kind == "fragment" {
			t.addBlob(r.BlobKey, r.Size)
		}
	}
}

func (t *blobTotal) addBlob(key string, size int64) {
	if t.bytes += size; size > t.largest {
		t.largest, t.largestKey = size, key
	}
}

// runningFor returns the number of executions that count as the agent's load for a call whose data
// is on the node holder. That node is credited with one, which is usually the caller. A larger
// credit would make calls compete for its CPUs while other nodes are idle.
func (c *candidate) runningFor(holder string) int {
	if c.session.Node == holder {
		return max(0, c.soft.Running-1)
	}
	return c.soft.Running
}
