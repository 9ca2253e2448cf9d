package consensus

import "slices"

// OlderCluster identifies an older cluster with the same secret, and one of its live nodes.
type OlderCluster struct {
	Cluster, Node string
	Voters        int // number of voters in that cluster
}

// FindOlderCluster returns a live node of an older cluster, if there is one. A node that has lost
// its data directory and is started with its original command line creates a second cluster, and
// both would accept runs (DESIGN.md 7). This node therefore checks for an older cluster while it is
// the only member of a cluster that it created. Cluster IDs sort by creation time, so only the
// newer of two clusters yields.
func (h *Host) FindOlderCluster() (OlderCluster, bool) {
	l := h.cfg.Dir.current()
	if !l.Held || l.Promise != (promise{ClusterID: l.ClusterID, Owner: h.id}) || len(h.Servers()) != 1 {
		return OlderCluster{}, false
	}
	for _, m := range h.cfg.Members() {
		if m.ID == h.id || !m.HasState || m.ClusterID == "" || m.ClusterID >= l.ClusterID {
			continue
		}
		// Gossip may be stale, so query the node directly.
		if resp, err := h.callOnce(m.ID, rpcRequest{Kind: rpcSeen, Cluster: l.ClusterID}); err == nil && resp.Cluster == m.ClusterID {
			return OlderCluster{Cluster: resp.Cluster, Node: m.ID, Voters: len(resp.Voters)}, true
		}
	}
	return OlderCluster{}, false
}

// AnyPeerHasState reports whether another live node already belongs to a cluster, in which case no
// cluster is created.
func (h *Host) AnyPeerHasState() bool {
	return slices.ContainsFunc(h.cfg.Members(), func(m MemberInfo) bool { return m.HasState && m.ID != h.id })
}
