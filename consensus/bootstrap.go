package consensus

import (
	"context"
	"slices"
	"strings"
	"time"
)

// This file lets several nodes without state bootstrap one cluster (DESIGN.md 7). Each is started
// with the same BootstrapExpect, N. The node with the lowest ID, the owner, requests a promise from
// each of the others to help create its cluster. Each node promises once, and persists the promise
// before it responds. With all N-1 promises, the owner creates the cluster alone and adds the
// others in the usual way. Two owners would need two disjoint sets of N promises.
//
// Nodes that discover each other late may have made promises to different owners. If an owner that
// has not begun to create its cluster receives a request from a lower ID, it permanently abandons
// that cluster and persists the decision. The nodes that made promises to that owner query it
// directly, and are released.

// abandonCluster permanently abandons this node's intent to create its own cluster.
func (l *lineage) abandonCluster(self string) {
	if l.Promise.Owner == self {
		l.Abandoned = append(l.Abandoned, l.Promise.ClusterID)
		l.Promise = promise{}
	}
}

// handlePromise decides whether this node will help req.From create req.Cluster.
func (h *Host) handlePromise(req rpcRequest, resp *rpcResponse) {
	h.createMu.Lock()
	defer h.createMu.Unlock()
	l := h.cfg.Dir.current()
	requested := promise{ClusterID: req.Cluster, Owner: req.From}
	switch {
	case h.HasState() || h.AnyPeerHasState():
		resp.Status = &status{HasState: true, Boot: h.cfg.Dir.Identity().Boot}
	case req.BootstrapExpect != h.cfg.BootstrapExpect || req.BootstrapExpect < 2:
		resp.Err = "it was started with a different --bootstrap-expect"
	case l.Promise == requested:
		resp.OK = true
	case l.Promise == promise{}, l.Promise.Owner == h.id && !l.Creating && req.From < h.id:
		err := h.cfg.Dir.update(func(l *lineage) {
			l.abandonCluster(h.id)
			l.Promise = requested
		})
		if err != nil {
			resp.Err = err.Error()
			return
		}
		resp.OK = true
	default:
		resp.Promise = l.Promise
	}
}

// runBootstrap runs the bootstrap protocol until a cluster exists.
func (h *Host) runBootstrap() {
	ticker := time.NewTicker(h.cfg.scaled(tick))
	defer ticker.Stop()
	var previous []string
	for {
		select {
		case <-ticker.C:
		case <-h.ctx.Done():
			return
		}
		if h.HasState() {
			return
		}
		if p := h.cfg.Dir.current().Promise; p.Owner != "" && p.Owner != h.id {
			h.releasePromise(p)
			continue
		}
		if h.AnyPeerHasState() {
			return
		}
		current := h.bootstrapPeers()
		if len(current) >= h.cfg.BootstrapExpect && current[0] == h.id && slices.Equal(current, previous) {
			h.tryCreate(current[1:])
		}
		previous = current
	}
}

// bootstrapPeers returns the sorted IDs of the live nodes that have the same BootstrapExpect as
// this one.
func (h *Host) bootstrapPeers() []string {
	var ids []string
	for _, m := range h.cfg.Members() {
		if m.BootstrapExpect == h.cfg.BootstrapExpect {
			ids = append(ids, m.ID)
		}
	}
	slices.SortFunc(ids, strings.Compare)
	return ids
}

func (h *Host) callOnce(id string, req rpcRequest) (rpcResponse, error) {
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.scaled(time.Second))
	defer cancel()
	return h.call(ctx, id, req)
}

// releasePromise withdraws the promise p if its owner has abandoned the cluster.
func (h *Host) releasePromise(p promise) {
	resp, err := h.callOnce(p.Owner, rpcRequest{Kind: rpcIsAbandoned, Cluster: p.ClusterID})
	if err != nil || !resp.OK {
		return
	}
	h.createMu.Lock()
	defer h.createMu.Unlock()
	if h.cfg.Dir.current().Promise != p {
		return
	}
	if err := h.cfg.Dir.update(func(l *lineage) { l.Promise = promise{} }); err != nil {
		h.cfg.Logger.Warn("failed to withdraw a bootstrap promise", "error", err)
	}
}

// tryCreate collects promises and creates the cluster if it gets enough of them.
func (h *Host) tryCreate(others []string) {
	h.createMu.Lock()
	cluster, err := h.recordIntent()
	h.createMu.Unlock()
	if err != nil {
		h.cfg.Logger.Warn("cannot create a cluster", "error", err)
		return
	}
	promised := 1
	for _, id := range others {
		resp, err := h.callOnce(id, rpcRequest{Kind: rpcPromise, Cluster: cluster, BootstrapExpect: h.cfg.BootstrapExpect})
		switch {
		case err != nil:
			h.cfg.Logger.Info("node did not promise to help create the cluster", "node", id, "reason", err)
		case resp.Status != nil && resp.Status.HasState:
			return
		case resp.OK:
			promised++
		case resp.Promise.Owner != "":
			h.cfg.Logger.Info("node did not promise to help create the cluster", "node", id, "promised_to", resp.Promise.Owner)
		}
	}
	if promised < h.cfg.BootstrapExpect {
		return
	}
	h.createMu.Lock()
	defer h.createMu.Unlock()
	if l := h.cfg.Dir.current(); l.Promise != (promise{ClusterID: cluster, Owner: h.id}) || l.Held {
		return // abandoned in the meantime
	}
	if err := h.create(cluster); err != nil {
		h.cfg.Logger.Error("failed to create the cluster", "error", err)
	}
}
