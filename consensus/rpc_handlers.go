package consensus

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

// unknownKindPrefix is the prefix of the "unknown request kind" error, which a server returns if it
// predates that kind of request. Callers match this exact text.
const unknownKindPrefix = "it does not know the question "

// handleRequest handles one request from a peer. Only rpcQuorumWithout waits for other nodes.
func (h *Host) handleRequest(req rpcRequest) rpcResponse {
	resp := rpcResponse{Cluster: h.ClusterID(), WallTime: h.cfg.Clock().UnixNano()}
	r, ok := h.running()
	if !ok {
		resp.Err = "it is still starting"
		return resp
	}
	if h.cfg.Removed(req.From) && req.Kind != rpcIsRemoved && req.Kind != rpcReplaces { // so that the caller can detect its removal
		resp.Err = fmt.Sprintf("node %s was removed from the mesh", req.From)
		return resp
	}
	if err := h.refuseForeign(req); err != "" {
		resp.Err = err
		return resp
	}
	switch req.Kind {
	case rpcTerm:
		resp.Term = r.CurrentTerm()
		resp.OK = resp.Term == req.Term && !h.stream.Passive()
	case rpcStatus:
		resp.Term, resp.Status = r.CurrentTerm(), h.status()
	case rpcSeen:
		resp.Seen, resp.Status, resp.Voters = h.seen.get(req.From), h.status(), h.voterIDs()
	case rpcDigest:
		resp.Digest, resp.OK = h.cfg.Machine.DigestAt(req.Index)
	case rpcAdopt:
		h.adopt(req, &resp)
	case rpcRemoved:
		h.handleRemoved(req, &resp)
	case rpcReplaces:
		resp.OK = slices.Contains(h.cfg.Dir.current().Replaces, req.Cluster)
	case rpcIsRemoved:
		resp.OK = h.cfg.Removed(req.From)
	case rpcPromise:
		h.handlePromise(req, &resp)
	case rpcQuorumWithout:
		resp.Peers = h.cfg.Dir.current().Peers
		resp.OK, resp.Err = h.proveQuorumWithout(req.Exclude)
	case rpcIsAbandoned:
		l := h.cfg.Dir.current()
		resp.OK = slices.Contains(l.Abandoned, req.Cluster)
	default:
		resp.Err = fmt.Sprintf(unknownKindPrefix+"%q", req.Kind)
	}
	return resp
}

// proveQuorumWithout proves, on the leader, that the cluster holds every committed entry without
// the damaged node old, which requests the proof (DESIGN.md 11). The proof is an entry committed
// after the request: a majority of the voters has stored it and all earlier entries, and the
// damaged node cannot be among them because it is not running Raft. If another process is running
// as that node, its data directory is a copy and the proof is invalid.
func (h *Host) proveQuorumWithout(old string) (proved bool, reason string) {
	if h.cfg.Removed(old) {
		return false, "the cluster has removed node " + old
	}
	if _, isLeader := h.leadingTerm(); !isLeader {
		return false, ""
	}
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.scaled(2*time.Second))
	defer cancel()
	if err := h.Barrier(ctx); err != nil {
		return false, "it cannot commit without node " + old
	}
	if _, err := h.callOnce(old, rpcRequest{Kind: rpcStatus, Cluster: h.ClusterID()}); err == nil {
		return false, fmt.Sprintf("another process is running as node %s: one of them is using a copied data directory", old)
	}
	return true, ""
}

// refuseForeign refuses requests from members of another cluster. If such a member lists this
// node's ID among its servers, the two nodes have conflicting records of this node's cluster,
// and this node halts before it does harm. Only a leader sends rpcTerm, and only to the servers in
// its configuration. The request alone does not halt the node: see verifyForeign.
func (h *Host) refuseForeign(req rpcRequest) string {
	localCluster := h.ClusterID()
	if localCluster == "" || req.Cluster == "" || req.Cluster == localCluster || req.Kind != rpcTerm {
		return ""
	}
	h.verifyAsync(func() { h.verifyForeign(localCluster, req) })
	return fmt.Sprintf("it belongs to cluster %s, not %s", localCluster, req.Cluster)
}

// verifyForeign halts this node if the caller is reachable at its known address and confirms that
// it belongs to the other cluster.
func (h *Host) verifyForeign(localCluster string, req rpcRequest) {
	resp, err := h.callOnce(req.From, rpcRequest{Kind: rpcStatus, Cluster: localCluster})
	if err != nil || resp.Cluster != req.Cluster {
		h.cfg.Logger.Warn("refused a request claiming to be from a node of another cluster; that node did not confirm it", "node", req.From, "cluster", req.Cluster, "error", err)
		return
	}
	h.halt(fmt.Errorf("this node belongs to cluster %s, but node %s of cluster %s is addressing it by its ID; check --join and the data directory %s", localCluster, req.From, req.Cluster, h.cfg.Dir.Path()))
}

// verifyAsync runs verify in the background to check an incoming request with other nodes. One
// verification at a time is enough, because requests are repeated.
func (h *Host) verifyAsync(verify func()) {
	if !h.verifying.CompareAndSwap(false, true) {
		return
	}
	h.goFunc(func() {
		defer h.verifying.Store(false)
		verify()
	})
}

// adopt makes this node a permanent member of the caller's cluster, whose state it is about to
// receive.
func (h *Host) adopt(req rpcRequest, resp *rpcResponse) {
	h.createMu.Lock()
	defer h.createMu.Unlock()
	l := h.cfg.Dir.current()
	switch {
	case req.Cluster == "":
		resp.Err = "the join request has no cluster ID"
	case l.ClusterID != "" && l.ClusterID != req.Cluster:
		resp.Err = fmt.Sprintf("it belongs to cluster %s, not %s", l.ClusterID, req.Cluster)
	case l.Promise.ClusterID != "" && l.Promise.ClusterID != req.Cluster && l.Promise.Owner != h.id:
		resp.Err = fmt.Sprintf("it promised to help create cluster %s, not %s; if that cluster was never created, start it with an empty data directory", l.Promise.ClusterID, req.Cluster)
	}
	if resp.Err != "" {
		return
	}
	if !l.Held || l.ClusterID == "" { // ClusterID is empty after DetachNode
		err := h.cfg.Dir.update(func(l *lineage) {
			l.abandonCluster(h.id)
			l.ClusterID, l.Held = req.Cluster, true
		})
		if err != nil {
			resp.Err = err.Error()
			return
		}
	}
	resp.OK, resp.Cluster = true, req.Cluster
}

// handleRemoved responds to the leader of this node's cluster, which repeatedly reports that the
// cluster has removed this node.
func (h *Host) handleRemoved(req rpcRequest, resp *rpcResponse) {
	if req.Cluster == "" || req.Cluster != h.ClusterID() {
		resp.Err = "only its own cluster can report its removal"
		return
	}
	resp.OK = true
	h.verifyAsync(h.confirmRemoval)
}

// confirmRemoval retires this node's ID if the removal is recorded in its own replicated state, or
// in that of a majority of the other known voters. The only voter of a cluster can therefore never
// be removed.
func (h *Host) confirmRemoval() {
	others := slices.DeleteFunc(h.voterIDs(), func(id string) bool { return id == h.id })
	confirmed := 0
	for _, id := range others {
		if resp, err := h.callOnce(id, rpcRequest{Kind: rpcIsRemoved, Cluster: h.ClusterID()}); err == nil && resp.OK {
			confirmed++
		}
	}
	if !h.cfg.Removed(h.id) && confirmed < len(others)/2+1 {
		h.cfg.Logger.Warn("another node reports that this node was removed, but too few voters confirm it", "confirmed", confirmed, "of", len(others))
		return
	}
	if err := h.Leave(); err != nil {
		h.cfg.Logger.Error("this node was removed but failed to persist the removal", "error", err)
	}
}

// Leave permanently stops this node after its cluster has removed it.
func (h *Host) Leave() error {
	if err := h.cfg.Dir.update(func(l *lineage) { l.Removed = true }); err != nil {
		return err
	}
	h.halt(&RemovedError{Cluster: h.ClusterID(), ID: h.id, Log: filepath.Join(h.cfg.Dir.Path(), "raft")})
	return nil
}
