package consensus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
)

// The kinds of questions (RPCs) that nodes send each other. All are answered without waiting,
// except that making a promise takes one disk write and askWithout waits for a majority.
const (
	askTerm      = "term"     // is your term still T? (confirm.go)
	askStatus    = "status"   // what are your log position and term?
	askSeen      = "seen"     // what progress have you seen of me? (replay.go)
	askDigest    = "digest"   // which digest did your state have at Index? (digests.go)
	askAdopt     = "adopt"    // will you belong to this cluster?
	askRemoved   = "removed"  // you were removed from this cluster
	askReplaces  = "replaces" // is your cluster the successor of Cluster?
	askIsRemoved = "struck"   // does your state record that I was removed?
	askPromise   = "promise"  // do you promise to let From create this cluster? (bootstrap.go)
	askGivenUp   = "givenup"  // have you permanently abandoned creating this cluster?
	askWithout   = "without"  // do you lead a cluster that holds everything without this node? (quarantine.go)
)

type question struct {
	Kind    string `json:"kind"`
	Cluster string `json:"cluster,omitempty"` // the caller's cluster, or the one to be created
	From    string `json:"-"`                 // the calling node, from its certificate
	Term    uint64 `json:"term,omitempty"`
	Index   uint64 `json:"index,omitempty"`
	Expect  int    `json:"expect,omitempty"`
	Without string `json:"without,omitempty"` // the node ID to exclude
}

type answer struct {
	Err     string            `json:"err,omitempty"`
	Yes     bool              `json:"yes,omitempty"`
	Cluster string            `json:"cluster,omitempty"`
	Term    uint64            `json:"term,omitempty"`
	Wall    int64             `json:"wall,omitempty"`   // unix nanoseconds
	Digest  uint64            `json:"digest,omitempty"` // of the state at Index
	Status  *status           `json:"status,omitempty"`
	Promise promise           `json:"promise,omitzero"` // the conflicting promise, if one was made
	Voters  []string          `json:"voters,omitempty"`
	Peers   map[string]string `json:"peers,omitempty"` // addresses of the other servers
	Seen    progress          `json:"seen,omitzero"`
}

// status describes a server's progress.
type status struct {
	Boot     string `json:"boot"`
	HasState bool   `json:"hasState,omitempty"`
	logEnd
	Contact int64 `json:"contact"` // milliseconds since the last contact with the leader; -1 = never

	Passive bool     `json:"passive,omitempty"` // still in the replay check, and not yet participating
	Former  []string `json:"former,omitempty"`  // previous IDs, retired because of damage
}

// logEnd identifies the last entry of a log.
type logEnd struct {
	LastIndex uint64 `json:"lastIndex"`
	LastTerm  uint64 `json:"lastTerm"`
}

// after reports whether e is more up to date than o, as Raft compares logs for votes.
func (e logEnd) after(o logEnd) bool {
	return e.LastTerm > o.LastTerm || (e.LastTerm == o.LastTerm && e.LastIndex > o.LastIndex)
}

// ask sends a question to a node. If the node refuses it, ask returns both the answer and an error.
func ask(ctx context.Context, asker *transport.RPCClient, id string, q question) (a answer, err error) {
	if err := asker.Call(ctx, id, q, &a); err != nil {
		return answer{}, err
	}
	if a.Err != "" {
		return a, fmt.Errorf("node %s refused the request: %s", id, a.Err)
	}
	return a, nil
}

func (h *Host) ask(ctx context.Context, id string, q question) (answer, error) {
	return ask(ctx, h.asker, id, q)
}

// reply answers a question from another node. A panic while handling the question affects nothing
// else.
func (h *Host) reply(from string, raw []byte) (any, error) {
	var q question
	if err := json.Unmarshal(raw, &q); err != nil {
		return nil, err
	}
	q.From = from
	var a answer
	err := state.Contain(func() error { a = h.answer(q); return nil })
	var bug *state.Panic
	if errors.As(err, &bug) {
		h.cfg.Logger.Error("recovered from a panic (this is a bug); the node keeps running", "with", "the "+q.Kind+" request from node "+from, "panic", bug.Value, "stack", bug.Stack)
		return answer{Err: "internal error: " + err.Error()}, nil
	}
	return a, nil
}
