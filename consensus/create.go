package consensus

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// HasState reports whether this node has, or may have, held the state of a cluster.
func (h *Host) HasState() bool {
	if h.cfg.Dir.HadState() {
		return true
	}
	r, ok := h.running()
	return ok && r.LastIndex() > 0
}

// ClusterID returns the ID of this node's cluster, or "" if it belongs to none.
func (h *Host) ClusterID() string {
	if l := h.cfg.Dir.current(); l.Held {
		return l.ClusterID
	}
	return ""
}

// Bootstrap creates a cluster with this node as its only voter. The caller decides whether that is
// appropriate, but Bootstrap refuses if the node has ever held cluster state or has promised to
// help another node. It must be called after Start.
func (h *Host) Bootstrap() error {
	if _, ok := h.running(); !ok {
		return fmt.Errorf("create a cluster: %w", ErrStopped)
	}
	h.createMu.Lock()
	defer h.createMu.Unlock()
	if h.HasState() {
		return fmt.Errorf("%w: this data directory belongs to cluster %s; start with --join to rejoin it", ErrHeldState, h.cfg.Dir.Identity().ClusterID)
	}
	id, err := h.recordIntent()
	if err != nil {
		return err
	}
	return h.create(id)
}

// recordIntent persists this node's intent to create a cluster before any part of the cluster
// exists, and returns the cluster's ID. After a crash it resumes the same intent.
func (h *Host) recordIntent() (string, error) {
	l := h.cfg.Dir.current()
	if l.Promise.ClusterID != "" && l.Promise.Owner != h.id {
		return "", fmt.Errorf("this node promised to help node %s create its cluster and cannot create its own; start that node, or start this node with an empty data directory", l.Promise.Owner)
	}
	if l.Promise.Owner == h.id {
		return l.Promise.ClusterID, nil
	}
	id := newID()
	err := h.cfg.Dir.update(func(l *lineage) { l.Promise = promise{ClusterID: id, Owner: h.id} })
	return id, err
}

// create bootstraps Raft. After the first write, this node counts as having held state, unless it
// crashes before the log exists, in which case the Creating flag lets it start over.
func (h *Host) create(cluster string) error {
	if err := h.cfg.Dir.update(func(l *lineage) { l.ClusterID, l.Creating = cluster, true }); err != nil {
		return err
	}
	err := h.await(h.ctx, func() error { // Raft never responds if the disk fails
		return h.raft.BootstrapCluster(h.initialConfiguration()).Error()
	})
	if err != nil {
		return fmt.Errorf("create cluster %s: %w", cluster, err)
	}
	if err := h.cfg.Dir.update(func(l *lineage) { l.Held, l.Creating = true, false }); err != nil {
		return err
	}
	return h.leadIfSoleVoter()
}

// leadIfSoleVoter lets the only voter of a cluster become leader without waiting for heartbeats
// from a leader that cannot exist. Raft checks the heartbeat timeout immediately when it is
// shortened.
func (h *Host) leadIfSoleVoter() error {
	servers := h.raft.GetConfiguration().Configuration().Servers
	voters := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
	if len(voters) != 1 || string(voters[0].ID) != h.id {
		return nil
	}
	rc := h.raft.ReloadableConfig()
	rc.HeartbeatTimeout = h.cfg.scaled(tick)
	if err := h.raft.ReloadConfig(rc); err != nil {
		return fmt.Errorf("become leader as the only voter: %w", err)
	}
	return nil
}

// initialConfiguration returns the initial configuration of a cluster, which contains only this
// node.
func (h *Host) initialConfiguration() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(h.id), Address: raft.ServerAddress(h.id)}}}
}

// resumeCreation completes a bootstrap that a crash interrupted after the first write to the log.
// Raft writes a term and then the first entry. A log with only a term would never get that entry,
// because Raft does not treat it as new.
func (h *Host) resumeCreation() error {
	if !h.cfg.Dir.current().Creating {
		return nil
	}
	stored, err := h.storedProgress()
	if err != nil || stored.Term == 0 {
		return err
	}
	if stored.LastIndex == 0 {
		first := &raft.Log{Index: 1, Term: stored.Term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(h.initialConfiguration())}
		if err := h.store.StoreLog(first); err != nil {
			return fmt.Errorf("write to %s: %w", h.store.File(), err)
		}
	}
	return h.cfg.Dir.update(func(l *lineage) { l.Held, l.Creating = true, false })
}
