package consensus

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

// unknownQuestion is the error prefix returned by a server that predates a kind of question.
const unknownQuestion = "it does not know the question "

// answer replies to one question. Only askWithout waits for other nodes.
func (h *Host) answer(q question) answer {
	a := answer{Cluster: h.ClusterID(), Wall: h.cfg.Clock().UnixNano()}
	r, ok := h.running()
	if !ok {
		a.Err = "it is still starting"
		return a
	}
	if h.cfg.Removed(q.From) && q.Kind != askIsRemoved && q.Kind != askReplaces { // so that the caller can detect its removal
		a.Err = fmt.Sprintf("node %s was removed from the mesh", q.From)
		return a
	}
	if err := h.refuseForeign(q); err != "" {
		a.Err = err
		return a
	}
	switch q.Kind {
	case askTerm:
		a.Term = r.CurrentTerm()
		a.Yes = a.Term == q.Term && !h.stream.Passive()
	case askStatus:
		a.Term, a.Status = r.CurrentTerm(), h.status()
	case askSeen:
		a.Seen, a.Status, a.Voters = h.seen.of(q.From), h.status(), h.voterIDs()
	case askDigest:
		a.Digest, a.Yes = h.cfg.Machine.DigestAt(q.Index)
	case askAdopt:
		h.adopt(q, &a)
	case askRemoved:
		h.handleRemoved(q, &a)
	case askReplaces:
		a.Yes = slices.Contains(h.cfg.Dir.current().Replaces, q.Cluster)
	case askIsRemoved:
		a.Yes = h.cfg.Removed(q.From)
	case askPromise:
		h.promise(q, &a)
	case askWithout:
		a.Peers = h.cfg.Dir.current().Peers
		a.Yes, a.Err = h.proveQuorumWithout(q.Without)
	case askGivenUp:
		l := h.cfg.Dir.current()
		a.Yes = slices.Contains(l.GivenUp, q.Cluster)
	default:
		a.Err = fmt.Sprintf(unknownQuestion+"%q", q.Kind)
	}
	return a
}

// proveQuorumWithout proves, on the leader, that the cluster holds every committed entry without
// the damaged node old, which requests the proof (DESIGN.md 11). The proof is an entry committed
// after the request: a majority of the voters has stored it and all earlier entries, and the
// damaged node cannot be among them because it is not running Raft. If another process is running
// as that node, its data directory is a copy and the proof is invalid.
func (h *Host) proveQuorumWithout(old string) (yes bool, reason string) {
	if h.cfg.Removed(old) {
		return false, "the cluster has removed node " + old
	}
	if _, leads := h.leadingTerm(); !leads {
		return false, ""
	}
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.scaled(2*time.Second))
	defer cancel()
	if err := h.Barrier(ctx); err != nil {
		return false, "it cannot commit without node " + old
	}
	if _, err := h.askOnce(old, question{Kind: askStatus, Cluster: h.ClusterID()}); err == nil {
		return false, fmt.Sprintf("another process is running as node %s: one of them is using a copied data directory", old)
	}
	return true, ""
}

// refuseForeign refuses members of another cluster. If such a member lists this node's ID among its
// servers, one of the two is wrong about which cluster this node belongs to, and this node halts
// before it does harm. Only a leader sends askTerm, and only to the servers in its configuration.
// The question alone does not halt the node: see verifyForeign.
func (h *Host) refuseForeign(q question) string {
	mine := h.ClusterID()
	if mine == "" || q.Cluster == "" || q.Cluster == mine || q.Kind != askTerm {
		return ""
	}
	h.inquire(func() { h.verifyForeign(mine, q) })
	return fmt.Sprintf("it belongs to cluster %s, not %s", mine, q.Cluster)
}

// verifyForeign halts this node if the caller is reachable at its known address and confirms that
// it belongs to the other cluster.
func (h *Host) verifyForeign(mine string, q question) {
	a, err := h.askOnce(q.From, question{Kind: askStatus, Cluster: mine})
	if err != nil || a.Cluster != q.Cluster {
		h.cfg.Logger.Warn("refused a request claiming to be from a node of another cluster; that node did not confirm it", "node", q.From, "cluster", q.Cluster, "error", err)
		return
	}
	h.halt(fmt.Errorf("this node belongs to cluster %s, but node %s of cluster %s is addressing it by its ID; check --join and the data directory %s", mine, q.From, q.Cluster, h.cfg.Dir.Path()))
}

// inquire runs ask in the background to verify an incoming question with other nodes. One inquiry
// at a time is enough, because questions are repeated.
func (h *Host) inquire(ask func()) {
	if !h.inquiring.CompareAndSwap(false, true) {
		return
	}
	h.goFunc(func() {
		defer h.inquiring.Store(false)
		ask()
	})
}

// adopt makes this node a permanent member of the caller's cluster, whose state it is about to
// receive.
func (h *Host) adopt(q question, a *answer) {
	h.creating.Lock()
	defer h.creating.Unlock()
	l := h.cfg.Dir.current()
	switch {
	case q.Cluster == "":
		a.Err = "it was asked to join a cluster without an ID"
	case l.ClusterID != "" && l.ClusterID != q.Cluster:
		a.Err = fmt.Sprintf("it belongs to cluster %s, not %s", l.ClusterID, q.Cluster)
	case l.Promise.ClusterID != "" && l.Promise.ClusterID != q.Cluster && l.Promise.Owner != h.id:
		a.Err = fmt.Sprintf("it promised to help create cluster %s, not %s; if that cluster was never created, start it with an empty data directory", l.Promise.ClusterID, q.Cluster)
	}
	if a.Err != "" {
		return
	}
	if !l.Held || l.ClusterID == "" { // the latter after GiveUp
		err := h.cfg.Dir.update(func(l *lineage) {
			l.giveUp(h.id)
			l.ClusterID, l.Held = q.Cluster, true
		})
		if err != nil {
			a.Err = err.Error()
			return
		}
	}
	a.Yes, a.Cluster = true, q.Cluster
}

// handleRemoved answers the leader of this node's cluster, which repeatedly reports that the
// cluster has removed this node.
func (h *Host) handleRemoved(q question, a *answer) {
	if q.Cluster == "" || q.Cluster != h.ClusterID() {
		a.Err = "only its own cluster can report its removal"
		return
	}
	a.Yes = true
	h.inquire(h.confirmRemoval)
}

// confirmRemoval retires this node's ID if the removal is recorded in its own replicated state, or
// in that of a majority of the other known voters. The only voter of a cluster can therefore never
// be removed.
func (h *Host) confirmRemoval() {
	others := slices.DeleteFunc(h.voterIDs(), func(id string) bool { return id == h.id })
	confirmed := 0
	for _, id := range others {
		if a, err := h.askOnce(id, question{Kind: askIsRemoved, Cluster: h.ClusterID()}); err == nil && a.Yes {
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
