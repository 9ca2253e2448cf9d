package consensus

import (
	"context"
	"maps"
	"slices"
)

// A node with a damaged log rejoins with a new ID (quarantine.go), and the old ID would remain a
// voter that never answers. Each status therefore lists the node's previous IDs, and the leader
// removes them. Because the leader polls the status, the list cannot get lost, and every new leader
// receives it.

// handleReplies processes one round of replies. A nil status means that the server did not answer.
func (m *membership) handleReplies(ctx context.Context, replies map[string]*status) {
	m.recordReplies(replies)
	servers := m.h.Servers()
	for _, by := range slices.Sorted(maps.Keys(replies)) {
		st := replies[by]
		if st == nil || !slices.ContainsFunc(servers, func(s Server) bool { return s.ID == by }) {
			continue
		}
		for _, old := range st.Former {
			if m.isReplaced(ctx, old, by, replies) {
				m.h.cfg.ReplaceID(old, by)
			}
		}
	}
}

// recordReplies records which servers have answered.
func (m *membership) recordReplies(replies map[string]*status) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.heard == nil {
		m.heard = map[string]bool{}
	}
	for id, st := range replies {
		m.heard[id] = m.heard[id] || st != nil
	}
}

// isReplaced reports whether the leader may accept by as the replacement for old: both IDs belong
// to nodes with the same name, and no node answers under the old ID.
func (m *membership) isReplaced(ctx context.Context, old, by string, replies map[string]*status) bool {
	if old == m.h.id || old == by || m.h.cfg.Removed(old) || !m.h.cfg.SameNode(old, by) {
		return false
	}
	st, asked := replies[old]
	if !asked { // gossip does not report it
		a, err := m.h.ask(ctx, old, question{Kind: askStatus, Cluster: m.h.ClusterID()})
		if err == nil {
			st = a.Status
		}
	}
	if st != nil {
		m.h.cfg.Logger.Error("a node reports that it retired an ID under which another node is still responding: one of them is running on a copied data directory", "node", by, "id", old)
	}
	return st == nil
}
