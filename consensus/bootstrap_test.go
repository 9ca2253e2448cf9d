package consensus

import (
	"errors"
	"fmt"
	"math/rand"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// clusters returns the number of nodes in each cluster, by cluster ID.
func (c *testCluster) clusters() map[string]int {
	out := map[string]int{}
	for _, n := range c.nodes {
		if l := n.dir.current(); l.Held {
			out[l.ClusterID]++
		}
	}
	return out
}

// Nodes that start at different times, discover each other late and crash in between never create
// two clusters. Once the faults stop, they form one.
func TestBootstrapExpectNeverCreatesTwoClusters(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for seed := range seeds(20) {
		synctest.Test(t, func(t *testing.T) { runBootstrapExpectScenario(t, seed) })
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func runBootstrapExpectScenario(t *testing.T, seed int64) {
	rng := rand.New(rand.NewSource(seed))
	c := newCluster(t, 0, withConfig(func(cfg *Config) { cfg.BootstrapExpect = 3 }))
	hide := func(a, b string, hidden bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.hidden[[2]string{a, b}] = hidden
	}
	names := []string{"n0", "n1", "n2", "n3"}
	for _, i := range rng.Perm(4) {
		for _, other := range names {
			hide(names[i], other, other != names[i] && rng.Intn(2) == 0)
			c.net.Cut(names[i], other, rng.Intn(6) == 0)
		}
		c.add(names[i]).start()
		time.Sleep(time.Duration(rng.Intn(1500)) * time.Millisecond)
	}
	for range rng.Intn(12) {
		a, b := names[rng.Intn(4)], names[rng.Intn(4)]
		hide(a, b, a != b && rng.Intn(2) == 0)
		c.net.Cut(a, b, rng.Intn(4) == 0)
		if rng.Intn(3) == 0 {
			n := c.nodes[rng.Intn(4)]
			n.kill()
			time.Sleep(time.Duration(rng.Intn(900)) * time.Millisecond)
			n.start()
		}
		time.Sleep(time.Duration(rng.Intn(1200)) * time.Millisecond)
		if got := c.clusters(); len(got) > 1 {
			t.Fatalf("seed %d: clusters %v", seed, got)
		}
	}
	for _, a := range names {
		for _, b := range names {
			hide(a, b, false)
			c.net.Cut(a, b, false)
		}
	}
	eventually(t, fmt.Sprint("one cluster of four, seed ", seed), 2*time.Minute, func() bool {
		for _, k := range c.clusters() {
			return k == 4
		}
		return false
	})
	c.write("a")
	if got := c.clusters(); len(got) != 1 {
		t.Fatalf("seed %d: clusters %v", seed, got)
	}
}

func TestBootstrapExpectJoinsExistingCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.tune = func(_ string, cfg *Config) { cfg.BootstrapExpect = 2 }
		c.add("n1").start()
		c.add("n2").start()
		eventually(t, "three voters", time.Minute, func() bool { return c.voterCount() == 3 })
		if got := c.clusters(); len(got) != 1 {
			t.Fatalf("clusters %v", got)
		}
	})
}

func TestBootstrapExpectMustMatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		c.tune = func(name string, cfg *Config) { cfg.BootstrapExpect = map[string]int{"n0": 3, "n1": 3, "n2": 2}[name] }
		for i := range 3 {
			c.add(fmt.Sprint("n", i)).start()
		}
		time.Sleep(time.Minute)
		if got := c.clusters(); len(got) != 0 {
			t.Fatalf("clusters %v", got)
		}
	})
}

// A node that crashes between the steps of bootstrap resumes with the same cluster.
func TestBootstrapResumesAfterCrash(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		log bool // the log was already created
	}{"before log creation": {}, "after log creation": {log: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 0)
				n := c.add("n0")
				n.start()
				if tc.log {
					if err := n.host.Bootstrap(); err != nil {
						t.Fatal(err)
					}
				} else if _, err := n.host.recordIntent(); err != nil {
					t.Fatal(err)
				}
				n.kill()
				want := n.dir.current().Promise.ClusterID
				if err := n.dir.update(func(l *lineage) { l.ClusterID, l.Creating, l.Held = want, true, false }); err != nil {
					t.Fatal(err)
				}
				n.start()
				if err := n.host.Bootstrap(); err != nil && !(tc.log && errors.Is(err, ErrHeldState)) {
					t.Fatal(err)
				}
				c.write("a")
				if got := n.host.ClusterID(); got != want || want == "" {
					t.Fatalf("cluster ID = %q, want %q", got, want)
				}
			})
		})
	}
}

// A node that another cluster lists as a server stops with an explanatory error.
func TestForeignClusterStopsTheNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		other := newCluster(t, 0)
		other.net = c.net
		foreign := other.add("x0")
		foreign.start()
		if err := foreign.host.Bootstrap(); err != nil {
			t.Fatal(err)
		}
		other.write("a")
		rpcClient := c.newRPCClient("x0")
		defer rpcClient.Stop()
		cluster := foreign.host.ClusterID()

		if _, err := callPeer(t.Context(), rpcClient, "n1", rpcRequest{Kind: rpcAdopt, Cluster: cluster}); err == nil || !strings.Contains(err.Error(), "it belongs to cluster") {
			t.Fatalf("adoption by another cluster: %v", err)
		}
		if f := c.nodes[1].fatals(); len(f) > 0 {
			t.Fatalf("an adoption request stopped the node: %v", f)
		}
		requestTerm := func() {
			if _, err := callPeer(t.Context(), rpcClient, "n1", rpcRequest{Kind: rpcTerm, Cluster: cluster, Term: 1}); err == nil {
				t.Fatal("a request from another cluster was accepted")
			}
		}
		requestTerm()
		time.Sleep(2 * time.Second)
		if f := c.nodes[1].fatals(); len(f) > 0 {
			t.Fatalf("the node stopped because of a caller that it cannot reach: %v", f)
		}
		c.mu.Lock()
		c.foreign = foreign
		c.mu.Unlock()
		requestTerm()
		eventually(t, "the fatal error", time.Second, func() bool { return len(c.nodes[1].fatals()) == 1 })
		if got := c.nodes[1].fatals()[0].Error(); !strings.Contains(got, cluster) || !strings.Contains(got, "--join") {
			t.Fatal(got)
		}
	})
}

// A node that has taken over another node's address is not mistaken for that node.
func TestSwappedAddressesAreHarmless(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.write("a")
		l := c.leader()
		var others []*testNode
		for _, n := range c.nodes {
			if n != l {
				others = append(others, n)
			}
		}
		swap := func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			others[0].addr, others[1].addr = others[1].addr, others[0].addr
		}
		swap() // gossip reports wrong addresses for both
		for _, n := range others {
			c.net.CutBoth(l.name, n.name, true)
		}
		time.Sleep(10 * time.Second)
		for _, n := range others {
			c.net.CutBoth(l.name, n.name, false)
		}
		time.Sleep(20 * time.Second)
		for _, n := range []*testNode{l, others[0]} {
			if n.host.isKnownPeer("x") {
				t.Fatal("an unknown node was accepted as a peer")
			}
		}
		swap()
		c.write("b")
		eventually(t, "all nodes have caught up", time.Minute, func() bool { return c.allApplied(2) })
	})
}

// Two candidates that cannot see each other collect one promise each, and neither creates a
// cluster. Once they see each other, the lower candidate creates it, with the help of the nodes
// that had made a promise to the higher candidate.
func TestCompetingCandidatesFormOneCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, withConfig(func(cfg *Config) { cfg.BootstrapExpect = 3 }))
		partition := func(partitioned bool) {
			c.mu.Lock()
			c.hidden[[2]string{"n0", "n1"}], c.hidden[[2]string{"n1", "n0"}] = partitioned, partitioned
			c.mu.Unlock()
			c.net.CutBoth("n0", "n3", partitioned)
			c.net.CutBoth("n1", "n2", partitioned)
		}
		partition(true)
		for i := range 4 {
			c.add(fmt.Sprint("n", i)).start()
		}
		time.Sleep(30 * time.Second)
		if got := c.clusters(); len(got) != 0 {
			t.Fatalf("clusters %v", got)
		}
		if a, b := c.nodes[2].dir.current().Promise.Owner, c.nodes[3].dir.current().Promise.Owner; a != "n0" || b != "n1" {
			t.Fatalf("the promises went to %q and %q: the test proves nothing", a, b)
		}
		partition(false)
		eventually(t, "one cluster of four", time.Minute, func() bool {
			got := c.clusters()
			return len(got) == 1 && got[c.nodes[0].host.ClusterID()] == 4
		})
	})
}

// A candidate that abandoned its cluster while the last promise was in flight does not create it.
func TestAbandonedClusterIsNotCreated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, withConfig(func(cfg *Config) { cfg.BootstrapExpect = 3 }))
		for i := 1; i < 4; i++ { // no node sees another: the test drives the protocol
			for _, other := range []string{"n1", "n2", "n3"} {
				c.hidden[[2]string{fmt.Sprint("n", i), other}] = true
			}
		}
		for i := 1; i < 4; i++ {
			c.add(fmt.Sprint("n", i)).start()
		}
		n1 := c.nodes[0]
		c.net.Cut("n3", "n1", true)
		done := make(chan struct{})
		go func() {
			defer close(done)
			n1.host.tryCreate([]string{"n2", "n3"})
		}()
		synctest.Wait()
		rpcClient := c.newRPCClient("n0")
		defer rpcClient.Stop()
		resp, err := callPeer(t.Context(), rpcClient, "n1", rpcRequest{Kind: rpcPromise, Cluster: "C0", BootstrapExpect: 3})
		if err != nil || !resp.OK {
			t.Fatalf("the lower candidate was refused: %+v, %v", resp, err)
		}
		c.net.Cut("n3", "n1", false)
		<-done
		if owner := c.nodes[2].dir.current().Promise.Owner; owner != "n1" {
			t.Fatalf("the last promise went to %q: the test proves nothing", owner)
		}
		if got := c.clusters(); len(got) != 0 {
			t.Fatalf("clusters %v", got)
		}
	})
}

func TestAllPromisesAreNeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, withConfig(func(cfg *Config) { cfg.BootstrapExpect = 3 }))
		c.net.CutBoth("n0", "n2", true) // visible in gossip, but unreachable
		for i := range 3 {
			c.add(fmt.Sprint("n", i)).start()
		}
		time.Sleep(30 * time.Second)
		if got := c.clusters(); len(got) != 0 {
			t.Fatalf("clusters %v with two of three promises", got)
		}
		c.net.CutBoth("n0", "n2", false)
		eventually(t, "the cluster", time.Minute, func() bool { return c.voterCount() == 3 })
	})
}
