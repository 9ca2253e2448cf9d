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
		lost := c.add("lost")
		c.mu.Lock()
		for _, n := range c.nodes[:3] {
			c.hidden[[2]string{n.name, "lost"}], c.hidden[[2]string{"lost", n.name}] = true, true
		}
		c.mu.Unlock()
		time.Sleep(time.Second)
		lost.start()
		if lost.host.SeesState() {
			t.Error("it sees a node that gossip hides")
		}
		if err := lost.host.Bootstrap(); err != nil {
			t.Fatal(err)
		}
		if o, ok := lost.host.Rival(); ok {
			t.Errorf("it sees %+v, which gossip hides", o)
		}
		c.mu.Lock()
		clear(c.hidden)
		c.mu.Unlock()
		o, ok := lost.host.Rival()
		if !ok || o.Cluster != c.nodes[0].host.ClusterID() || o.Voters != 3 {
			t.Errorf("found %v %+v", ok, o)
		}
		for _, n := range c.nodes[:3] {
			if o, ok := n.host.Rival(); ok {
				t.Errorf("%s of the older cluster would give way to %+v", n.name, o)
			}
		}
	})
}
