package members

import (
	"context"
	"time"
)

// announceInterval is how often a node checks for changes to itself or other nodes. Until it
// belongs to a cluster it checks more often, because two nodes that start at the same time must not
// both create one.
const (
	announceInterval        = time.Second
	initialAnnounceInterval = 200 * time.Millisecond
)

// Announce keeps the cluster ID in gossip up to date, and on the leader also the member table. It
// calls onChange whenever gossip reports a change.
func (t *Table) Announce(ctx context.Context, onChange func()) {
	changed, cancel := t.Gossip.Subscribe()
	defer cancel()
	ticker := time.NewTicker(initialAnnounceInterval)
	defer ticker.Stop()
	since := map[string]time.Time{}
	for {
		cluster := t.Host.ClusterID()
		if err := t.Gossip.SetMeta(cluster, t.Host.HasState()); err != nil {
			t.Log.Warn("failed to publish the cluster ID via gossip", "error", err)
		}
		t.Reconcile(since)
		select {
		case <-changed:
			onChange()
			t.SaveAddresses()
		case <-ticker.C:
			if cluster != "" {
				ticker.Reset(announceInterval)
			}
		case <-ctx.Done():
			return
		}
	}
}
