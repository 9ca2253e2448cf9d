package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

// A node that created a cluster and is its only member detects the older cluster, but not vice
// versa.
func TestOlderCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		isolated := c.add("lost")
		c.mu.Lock()
		for _, n := range c.nodes[:3] {
			c.hidden[[2]string{n.name, "lost"}], c.hidden[[2]string{"lost", n.name}] = true, true
		}
		c.mu.Unlock()
		time.Sleep(time.Second)
		isolated.start()
		if isolated.host.AnyPeerHasState() {
			t.Error("the node sees a peer that is hidden from gossip")
		}
		if err := isolated.host.Bootstrap(); err != nil {
			t.Fatal(err)
		}
		if o, ok := isolated.host.FindOlderCluster(); ok {
			t.Errorf("the node sees %+v, which is hidden from gossip", o)
		}
		c.mu.Lock()
		clear(c.hidden)
		c.mu.Unlock()
		o, ok := isolated.host.FindOlderCluster()
		if !ok || o.Cluster != c.nodes[0].host.ClusterID() || o.Voters != 3 {
			t.Errorf("FindOlderCluster: ok = %v, cluster = %+v", ok, o)
		}
		for _, n := range c.nodes[:3] {
			if o, ok := n.host.FindOlderCluster(); ok {
				t.Errorf("%s of the older cluster would yield to %+v", n.name, o)
			}
		}
	})
}
