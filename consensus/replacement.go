package consensus

import (
	"context"
	"maps"
	"slices"
)

// A node with a damaged log rejoins with a new ID (quarantine.go), and the old ID would remain a
// voter that never responds. Each status therefore lists the node's previous IDs, and the leader
// removes them. Because the leader polls the status, the list cannot be lost, and every new leader
// receives it.

// handleReplies processes one round of replies. A nil status means that the server did not respond.
func (m *membership) handleReplies(ctx context.Context, replies map[string]*status) {
	m.recordReplies(replies)
	servers := m.h.Servers()
	for _, replacement := range slices.Sorted(maps.Keys(replies)) {
		st := replies[replacement]
		if st == nil || !slices.ContainsFunc(servers, func(s Server) bool { return s.ID == replacement }) {
			continue
		}
		for _, old := range st.Former {
			if m.isReplaced(ctx, old, replacement, replies) {
				m.h.cfg.ReplaceID(old, replacement)
			}
		}
	}
}

// recordReplies records which servers have responded.
func (m *membership) recordReplies(replies map[string]*status) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.responded == nil {
		m.responded = map[string]bool{}
	}
	for id, st := range replies {
		m.responded[id] = m.responded[id] || st != nil
	}
}

// isReplaced reports whether the leader may accept replacement in place of old: both IDs belong to
// nodes with the same name, and no node responds under the old ID.
func (m *membership) isReplaced(ctx context.Context, old, replacement string, replies map[string]*status) bool {
	if old == m.h.id || old == replacement || m.h.cfg.Removed(old) || !m.h.cfg.SameNode(old, replacement) {
		return false
	}
	st, queried := replies[old]
	if !queried { // gossip does not report the old ID
		resp, err := m.h.call(ctx, old, rpcRequest{Kind: rpcStatus, Cluster: m.h.ClusterID()})
		if err == nil {
			st = resp.Status
		}
	}
	if st != nil {
		m.h.cfg.Logger.Error("a node reports that it retired an ID under which another node is still responding: one of them is running on a copied data directory", "node", replacement, "id", old)
	}
	return st == nil
}
