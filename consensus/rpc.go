package consensus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
)

// The kinds of RPCs that nodes send each other. All are handled without waiting, except that making
// a promise takes one disk write and rpcQuorumWithout waits for a majority.
const (
	rpcTerm          = "term"     // checks that the receiver's term is still Term (confirm.go)
	rpcStatus        = "status"   // requests the receiver's log position and term
	rpcSeen          = "seen"     // requests the progress observed for the caller (replay.go)
	rpcDigest        = "digest"   // requests the digest of the receiver's state at Index (digests.go)
	rpcAdopt         = "adopt"    // requests that the receiver join Cluster
	rpcRemoved       = "removed"  // notifies the receiver that it was removed from Cluster
	rpcReplaces      = "replaces" // checks whether the receiver's cluster is the successor of Cluster
	rpcIsRemoved     = "struck"   // checks whether the receiver's state records the caller's removal
	rpcPromise       = "promise"  // requests a promise to let From create Cluster (bootstrap.go)
	rpcIsAbandoned   = "givenup"  // checks whether the receiver has permanently abandoned creating Cluster
	rpcQuorumWithout = "without"  // requests a leader's proof that its cluster holds every entry without the given node (quarantine.go)
)

type rpcRequest struct {
	Kind            string `json:"kind"`
	Cluster         string `json:"cluster,omitempty"` // the caller's cluster, or the one to be created
	From            string `json:"-"`                 // the calling node, from its certificate
	Term            uint64 `json:"term,omitempty"`
	Index           uint64 `json:"index,omitempty"`
	BootstrapExpect int    `json:"expect,omitempty"`
	Exclude         string `json:"without,omitempty"` // the node ID to exclude
}

type rpcResponse struct {
	Err      string            `json:"err,omitempty"`
	OK       bool              `json:"yes,omitempty"`
	Cluster  string            `json:"cluster,omitempty"`
	Term     uint64            `json:"term,omitempty"`
	WallTime int64             `json:"wall,omitempty"`   // unix nanoseconds
	Digest   uint64            `json:"digest,omitempty"` // of the state at Index
	Status   *status           `json:"status,omitempty"`
	Promise  promise           `json:"promise,omitzero"` // the conflicting promise, if one was made
	Voters   []string          `json:"voters,omitempty"`
	Peers    map[string]string `json:"peers,omitempty"` // addresses of the other servers
	Seen     progress          `json:"seen,omitzero"`
}

// status describes a server's progress.
type status struct {
	Boot     string `json:"boot"`
	HasState bool   `json:"hasState,omitempty"`
	logEnd
	SinceContact int64 `json:"contact"` // milliseconds since the last contact with the leader; -1 = never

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

// callPeer sends a request to a node. If the node refuses it, callPeer returns both the response
// and an error.
func callPeer(ctx context.Context, rpcClient *transport.RPCClient, id string, req rpcRequest) (resp rpcResponse, err error) {
	if err := rpcClient.Call(ctx, id, req, &resp); err != nil {
		return rpcResponse{}, err
	}
	if resp.Err != "" {
		return resp, fmt.Errorf("node %s refused the request: %s", id, resp.Err)
	}
	return resp, nil
}

func (h *Host) call(ctx context.Context, id string, req rpcRequest) (rpcResponse, error) {
	return callPeer(ctx, h.rpcClient, id, req)
}

// serveRPC decodes and handles a request from another node. A panic in the handler affects only
// that request.
func (h *Host) serveRPC(from string, raw []byte) (any, error) {
	var req rpcRequest
	if err := json.Unmarshal(raw, &req); err != nil {
		return nil, err
	}
	req.From = from
	var resp rpcResponse
	err := state.Recover(func() error { resp = h.handleRequest(req); return nil })
	var panicErr *state.PanicError
	if errors.As(err, &panicErr) {
		h.cfg.Logger.Error("recovered from a panic (this is a bug); the node keeps running", "while_handling", "the "+req.Kind+" request from node "+from, "panic", panicErr.Value, "stack", panicErr.Stack)
		return rpcResponse{Err: "internal error: " + err.Error()}, nil
	}
	return resp, nil
}
