package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	if os.Getenv("GOSSIP_TEST_SPIN") != "" {
		spin()
		return
	}
	goleak.VerifyTestMain(m)
}

func testLogger(*testing.T) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Error})
}

func memberInState(id string, want State) func(*Gossip) bool {
	return func(g *Gossip) bool {
		m, ok := g.Lookup(id)
		return ok && m.State == want
	}
}

func hasManifest(id, code string) func(*Gossip) bool {
	return func(g *Gossip) bool { return string(g.Manifests()[id]) == code }
}

// All nodes detect when a node starts, reloads or dies.
func TestChangesPropagateWithinTwoSeconds(t *testing.T) {
	t.Parallel()
	for _, n := range []int{3, 5} {
		t.Run(fmt.Sprint(n, " nodes"), func(t *testing.T) {
			t.Parallel()
			for trial := range trials(20) {
				synctest.Test(t, func(t *testing.T) { testStartReloadKill(t, n, trial) })
			}
		})
	}
}

func testStartReloadKill(t *testing.T, n, trial int) {
	const limit = 2 * time.Second
	m := newMesh(t)
	defer m.stop()
	var ids []string
	for i := range n {
		ids = append(ids, fmt.Sprint("node", i))
		m.start(ids[i], nil)
	}
	started := m.waitAll(limit, "start", func(g *Gossip) bool {
		return slices.Equal(g.Alive(), ids) && len(g.Manifests()) == n
	})
	time.Sleep(3*time.Second + time.Duration(trial)*37*time.Millisecond)
	last := ids[n-1]
	if err := m.nodes[last].SetManifest([]byte("new code")); err != nil {
		t.Fatal(err)
	}
	reloaded := m.waitAll(limit, "reload", hasManifest(last, "new code"))
	time.Sleep(3 * time.Second)
	m.kill(last)
	suspected := false
	detectionTime := m.waitAll(limit, "death", func(g *Gossip) bool {
		suspected = suspected || memberInState(last, Suspect)(g)
		return memberInState(last, Gone)(g)
	})
	if !suspected {
		t.Error("a dying node was never seen as suspect")
	}
	if got := m.nodes[ids[0]].Manifests(); len(got) != n-1 {
		t.Errorf("manifests of %d members after a death, want %d", len(got), n-1)
	}
	t.Logf("trial %d: start %s, reload %s, death %s", trial, started, reloaded, detectionTime)
}

func TestLeaveIsSeenImmediately(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		m.start("a", nil)
		m.start("b", nil)
		m.start("c", nil)
		m.waitAll(2*time.Second, "start", func(g *Gossip) bool { return len(g.Alive()) == 3 })
		m.nodes["c"].Leave(time.Second)
		m.kill("c")
		m.waitAll(500*time.Millisecond, "leave", memberInState("c", Gone))
	})
}

// A node restarts with the same ID on another address while its previous instance is still
// considered alive.
func TestRestartOnAnotherAddress(t *testing.T) {
	t.Parallel()
	for trial := range trials(10) {
		synctest.Test(t, func(t *testing.T) {
			var conflicts []error
			recordConflicts := func(c *Config) { c.OnConflict = func(err error) { conflicts = append(conflicts, err) } }
			m := newMesh(t)
			defer m.stop()
			m.start("a", recordConflicts)
			m.start("b", recordConflicts)
			m.start("c", recordConflicts)
			m.waitAll(2*time.Second, "start", func(g *Gossip) bool { return len(g.Alive()) == 3 })
			time.Sleep(time.Duration(trial) * 31 * time.Millisecond)
			m.kill("c")
			c := m.start("c", recordConflicts)
			self, _ := c.Lookup("c")
			elapsed := m.waitAll(3*time.Second, "new address", func(g *Gossip) bool {
				got, _ := g.Lookup("c")
				return got.GossipAddr == self.GossipAddr && got.Boot == self.Boot && got.State == Alive
			})
			t.Logf("restart on another address seen after %s", elapsed)
			time.Sleep(20 * time.Second)
			if len(conflicts) > 0 {
				t.Errorf("a restart was reported as a conflict: %v", conflicts)
			}
		})
	}
}

func TestTwoLiveNodesWithSameID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		m.start("a", nil)
		defer m.start("b", nil).Stop()
		m.waitAll(2*time.Second, "start", func(g *Gossip) bool { return len(g.Alive()) == 2 })
		conflicts := make(chan error, 8)
		m.start("b", func(c *Config) { c.OnConflict = func(err error) { conflicts <- err } })
		firstBoot := m.boots - 1
		select {
		case err := <-conflicts:
			var conflict *ConflictError
			if !errors.As(err, &conflict) || !conflict.Self || conflict.ID != "b" || conflict.OtherBoot != fmt.Sprintf("boot%03d", firstBoot) {
				t.Errorf("got %#v", err)
			}
			if !strings.Contains(err.Error(), "two live nodes use the ID b") {
				t.Errorf("error message: %s", err)
			}
		case <-time.After(15 * time.Second):
			t.Error("the conflict was not reported")
		}
	})
}

// Both sides of a partition reconnect even after memberlist has dropped the dead nodes.
func TestPartitionHeals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		for i := range 5 {
			m.start(fmt.Sprint("node", i), nil)
		}
		allAlive := func(g *Gossip) bool { return len(g.Alive()) == 5 }
		m.waitAll(2*time.Second, "start", allAlive)
		side := func(addr string) bool { return addr < "10.0.0.4" }
		m.h.setPartition(func(from, to string) bool { return side(from) != side(to) })
		m.waitAll(5*time.Second, "partition", func(g *Gossip) bool { return len(g.Alive()) < 4 })
		time.Sleep(3 * time.Minute)
		m.h.setPartition(nil)
		elapsed := m.waitAll(15*time.Second, "heal", allAlive)
		t.Logf("healed after %s", elapsed)
	})
}

// The name resolves to new addresses, and the first peers are down.
func TestJoinNamesAreResolvedAtEveryDial(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		a, err := New(Config{
			NodeID: "a", Label: "mesh", Logger: testLogger(t), Transport: m.h.port(),
			Join: []string{"seed:7946"},
		})
		if err != nil {
			t.Fatal(err)
		}
		calls := 0
		a.lookup = func(_ context.Context, host string) ([]string, error) {
			if calls++; calls < 4 {
				return nil, errors.New("no such host")
			}
			return []string{"10.0.0.9", "10.0.0.2"}, nil
		}
		if err := a.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.nodes["a"] = a
		time.Sleep(10 * time.Minute)
		m.start("b", func(c *Config) { c.Join = nil })
		m.waitAll(10*time.Second, "join", func(g *Gossip) bool { return len(g.Alive()) == 2 })
	})
}

func TestNodeWithDifferentLabelCannotJoin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		m.start("a", nil)
		m.start("b", func(c *Config) { c.Label = "other" })
		time.Sleep(30 * time.Second)
		for id, g := range m.nodes {
			if diff := cmp.Diff([]string{id}, g.Alive()); diff != "" {
				t.Errorf("%s: %s", id, diff)
			}
		}
	})
}

// Without a fetch function, the push/pull state sync carries the manifests.
func TestPushPullAloneCarriesManifests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		noFetch := func(c *Config) { c.Fetch = nil }
		m.start("a", noFetch)
		m.start("b", noFetch)
		m.waitAll(2*time.Second, "start", func(g *Gossip) bool { return len(g.Manifests()) == 2 })
		if err := m.nodes["b"].SetManifest([]byte("later")); err != nil {
			t.Fatal(err)
		}
		m.waitAll(25*time.Second, "reload by push/pull", hasManifest("b", "later"))
	})
}

// A deploy changes the manifests of the nodes that it waits for, so they must stay listed.
func TestManifestRemainsUntilReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		a := m.start("a", func(c *Config) { c.Fetch = nil })
		b := m.start("b", nil)
		m.waitAll(2*time.Second, "start", hasManifest("b", "code of b"))
		for _, content := range [][]byte{[]byte("new code"), []byte("newer code"), nil} {
			if err := b.SetManifest(content); err != nil {
				t.Fatal(err)
			}
			m.waitAll(2*time.Second, "announcement", announces("b", content))
			if got, isListed := a.Manifests()["b"]; isListed != (content != nil) {
				t.Errorf("after announcing %q, the manifest is %q", content, got)
			}
		}
	})
}

func announces(id string, content []byte) func(*Gossip) bool {
	want := ""
	if content != nil {
		want = Hash(content)
	}
	return func(g *Gossip) bool {
		m, _ := g.Lookup(id)
		return m.ManifestHash == want
	}
}

func TestMetaChangeAndSubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		a := m.start("a", nil)
		b := m.start("b", nil)
		m.waitAll(2*time.Second, "start", func(g *Gossip) bool { return len(g.Manifests()) == 2 })
		time.Sleep(5 * time.Second)
		changed, cancel := b.Subscribe()
		defer cancel()
		if err := a.SetMeta("cluster", true); err != nil {
			t.Fatal(err)
		}
		select {
		case <-changed:
		case <-time.After(2 * time.Second):
			t.Fatal("no signal for a metadata change")
		}
		got, _ := b.Lookup("a")
		got.Since = time.Time{}
		want := Member{
			ID: "a", Name: "name-a", Boot: "boot001", Version: "1", Addr: "10.0.0.1",
			GossipAddr: "10.0.0.1:7946", PeerAddr: "10.0.0.1:7947", HTTPAddr: "10.0.0.1:7777",
			ClusterID: "cluster", HasState: true, ManifestHash: Hash([]byte("code of a")),
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
		if err := a.SetMeta(strings.Repeat("x", maxCluster+1), true); err == nil {
			t.Error("an oversized cluster ID was accepted")
		}
	})
}

// Departed members are kept for a day, unless another node takes their address.
func TestGoneMembersAreKeptForADay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, err := New(Config{NodeID: "a", Logger: testLogger(t)})
		if err != nil {
			t.Fatal(err)
		}
		g.rows["b"] = &row{Member: Member{ID: "b", State: Gone, Since: time.Now()}}
		time.Sleep(goneMemberTTL - time.Minute)
		if g.prune(); len(g.Members()) != 1 {
			t.Error("a departed member was pruned too early")
		}
		time.Sleep(2 * time.Minute)
		if g.prune(); len(g.Members()) != 0 {
			t.Error("a departed member was not pruned")
		}
	})
}

// trials returns the number of trials to run: the full count if COFLUX_SLOW=1, and fewer otherwise.
func trials(full int) int {
	if os.Getenv("COFLUX_SLOW") == "1" {
		return full
	}
	return max(1, full/6)
}

// The seed node and one other node restart simultaneously on new addresses. They use their saved
// peers to find the node that kept running, which was never in their join list.
func TestSeveralNodesRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		m.start("a", func(c *Config) { c.Join = nil })
		m.start("b", nil)
		c, _ := m.start("c", nil).Lookup("c")
		allAlive := func(g *Gossip) bool { return len(g.Alive()) == 3 }
		m.waitAll(2*time.Second, "start", allAlive)
		time.Sleep(2 * time.Minute)
		m.kill("a")
		m.kill("b")
		time.Sleep(time.Second)
		known := []string{"10.0.0.2:7946", c.GossipAddr}
		first, _ := m.start("a", func(c *Config) { c.Join, c.Known = nil, known }).Lookup("a")
		m.start("b", func(c *Config) { c.Join, c.Known = []string{first.GossipAddr}, known })
		t.Logf("converged after %s", m.waitAll(3*time.Second, "all", allAlive))
	})
}

// A node has joined the mesh through its first join address. It still discovers peers that start
// later without the address of any member, because it keeps trying its other join addresses.
func TestLaterJoinAddressesAreTried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		m.start("a", nil)
		m.start("b", func(c *Config) { c.Join = []string{"10.0.0.1:7946", "10.0.0.9:7946", "10.0.0.3:7946", "10.0.0.4:7946"} })
		m.waitAll(2*time.Second, "start", func(g *Gossip) bool { return len(g.Alive()) == 2 })
		time.Sleep(2 * time.Minute)
		m.start("c", func(c *Config) { c.Join = []string{"10.0.0.8:7946"} })
		m.waitAll(time.Minute, "the third node", func(g *Gossip) bool { return len(g.Alive()) == 3 })
		time.Sleep(time.Minute)
		m.start("d", func(c *Config) { c.Join = nil })
		m.waitAll(time.Minute, "the fourth node", func(g *Gossip) bool { return len(g.Alive()) == 4 })
	})
}

// A name resolves to one address per node, as for the pods of a Kubernetes service. The node uses
// the name to find a node that is added later, and sends no join requests once all are members.
func TestNamesResolveToSeveralPeers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		defer m.stop()
		m.start("a", func(c *Config) { c.Join = nil })
		b, err := New(Config{NodeID: "b", Label: "mesh", Logger: testLogger(t), Transport: m.h.port(), Join: []string{"peers:7946"}})
		if err != nil {
			t.Fatal(err)
		}
		b.lookup = func(context.Context, string) ([]string, error) {
			return []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, nil
		}
		if err := b.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.nodes["b"] = b
		m.waitAll(2*time.Second, "start", func(g *Gossip) bool { return len(g.Alive()) == 2 })
		time.Sleep(2 * time.Minute)
		m.start("c", func(c *Config) { c.Join = nil })
		m.waitAll(time.Minute, "the third node", func(g *Gossip) bool { return len(g.Alive()) == 3 })
	})
}
