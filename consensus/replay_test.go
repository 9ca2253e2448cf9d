package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

func TestDescribeLoss(t *testing.T) {
	t.Parallel()
	log := progress{Boot: "b2", Term: 5, logEnd: logEnd{LastTerm: 4, LastIndex: 100}}
	for _, c := range []struct {
		name string
		log  progress
		seen progress
		want string // a substring; "" if nothing is missing
	}{
		{"nothing was seen", log, progress{}, ""},
		{"same progress", log, log, ""},
		{"less progress", log, progress{Boot: "b1", Term: 4, logEnd: logEnd{LastTerm: 3, LastIndex: 200}}, ""},
		{"a later boot", log, progress{Boot: "b3"}, "started since"},
		{"an empty log", progress{}, progress{Boot: "b1"}, "started since"},
		{"a later term", log, progress{Boot: "b2", Term: 6}, "was in term 6, but this log is at term 5"},
		{"more entries", log, progress{Boot: "b2", Term: 5, logEnd: logEnd{LastTerm: 4, LastIndex: 101}}, "reached entry 101 of term 4"},
		{"an entry from a later term", log, progress{Boot: "b2", Term: 5, logEnd: logEnd{LastTerm: 5, LastIndex: 99}}, "reached entry 99 of term 5"},
	} {
		if got := c.log.describeLoss(c.seen); (c.want == "") != (got == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// The recorded progress of a server only grows, and survives a restart.
func TestProgressTable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := t.TempDir()
		d := mustOpenDir(t, path)
		table := newProgressTable(d)
		step := func(observed, live, saved progress, force bool) {
			t.Helper()
			if err := table.record(map[string]progress{"x": observed}, force); err != nil {
				t.Fatal(err)
			}
			var l lineage
			if err := logstore.ReadSealed(filepath.Join(path, "lineage"), &l); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff([]progress{live, saved}, []progress{table.get("x"), l.Seen["x"]}, cmp.AllowUnexported(progress{})); diff != "" {
				t.Fatal(diff)
			}
		}
		progressAt := func(boot string, term, lastTerm, lastIndex uint64) progress {
			return progress{Boot: boot, Term: term, logEnd: logEnd{LastTerm: lastTerm, LastIndex: lastIndex}}
		}
		first, longer, longest := progressAt("b1", 2, 2, 9), progressAt("b1", 2, 2, 12), progressAt("b1", 3, 2, 14)
		step(first, first, first, false)
		step(progressAt("b0", 1, 1, 99), first, first, false)
		step(longer, longer, first, false)
		time.Sleep(progressSaveInterval)
		step(progressAt("b1", 2, 2, 11), longer, longer, false)
		step(progressAt("b1", 3, 2, 12), progressAt("b1", 3, 2, 12), progressAt("b1", 3, 2, 12), false)
		step(longest, longest, longest, true)
		table.retain([]string{"y"})
		step(progress{}, progress{}, progress{}, false)
	})
}

// newRolledBackCluster creates a three-node cluster with 30 entries. n2's directory has only the
// first ten, because it was restored from a copy after n1 had recorded its later progress. All
// nodes are down. It returns n2's ID and a channel that receives the errors of nodes that halt.
func newRolledBackCluster(t *testing.T) (c *diskCluster, oldID string, halts chan error) {
	halts = make(chan error, 3)
	c = newDiskCluster(t, 3, withDiskConfig(func(cfg *Config) { cfg.Fatal = func(err error) { halts <- err } }))
	t.Cleanup(c.stop)
	c.write(0, 10)
	oldID = c.nodes["n2"].host.ID()
	c.awaitSavedPeers("n2")
	c.kill("n2")
	copied := filepath.Join(c.root, "copy")
	if err := os.CopyFS(copied, os.DirFS(c.dir("n2"))); err != nil {
		t.Fatal(err)
	}
	boot := c.start("n2").dir.Identity().Boot
	eventually(t, "n1 records the new boot ID of n2", time.Minute, func() bool {
		return c.nodes["n1"].dir.current().Seen[oldID].Boot == boot
	})
	c.kill("n1")
	c.write(10, 30)
	c.kill("n2")
	c.kill("n0")
	if err := errors.Join(os.RemoveAll(c.dir("n2")), os.Rename(copied, c.dir("n2"))); err != nil {
		t.Fatal(err)
	}
	return c, oldID, halts
}

// awaitDamage waits for a node to halt because its log is older than its recorded progress.
func awaitDamage(t *testing.T, halts chan error) *logstore.DamageError {
	t.Helper()
	var damage *logstore.DamageError
	select {
	case err := <-halts:
		if !errors.As(err, &damage) || !strings.Contains(err.Error(), "it is missing data that this node once had") {
			t.Fatal(err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("a node that was restored from a copy did not halt")
	}
	return damage
}

// A rolled-back voter and a voter that was down must not elect a leader that lacks entries that a
// majority had stored.
func TestRolledBackVoterDoesNotParticipate(t *testing.T) {
	t.Parallel()
	c, oldID, halts := newRolledBackCluster(t)
	c.start("n1")
	c.start("n2")
	damage := awaitDamage(t, halts)
	c.kill("n2")
	if reported := c.expectDamage("n2"); reported.Reason != damage.Reason { // no peer is queried again
		t.Fatalf("damage reported at the next start: %v", reported)
	}
	c.start("n0")
	c.write(30, 40)
	if err := c.quarantine("n2", damage, 20*time.Second, nil); err != nil {
		t.Fatal(err)
	}
	n := c.start("n2")
	if n.host.ID() == oldID {
		t.Fatal("the old ID was reused")
	}
	for _, n := range c.nodes {
		eventually(t, "the full history is applied", time.Minute, func() bool { return n.machine.Index() == 40 })
		if diff := cmp.Diff(entries(0, 40), n.machine.snapshot()); diff != "" {
			t.Fatal(diff)
		}
	}
}

// With one of three voters permanently down, the other two restart and become active together.
// Until both are running, the first neither requests nor grants votes.
func TestTwoOfThreeBecomeActive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.write("one")
		for _, n := range c.nodes {
			n.kill()
		}
		n := c.nodes[0]
		n.start()
		time.Sleep(10 * replayGrace)
		if _, err := n.host.stream.Dial("n1", time.Second); err == nil || !strings.Contains(err.Error(), "this node is passive") {
			t.Fatalf("a passive voter did not refuse to dial a peer: %v", err)
		}
		caller := testerTransport(c, n)
		defer caller.Close()
		voteErr := make(chan error, 1)
		go func() {
			req := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n1"), Addr: []byte("n1")}}
			voteErr <- caller.RequestVote("n0", "n0", req, &raft.RequestVoteResponse{})
		}()
		time.Sleep(10 * replayGrace)
		select {
		case err := <-voteErr:
			t.Fatalf("a passive voter responded to a vote request: %v", err)
		default:
		}
		c.nodes[1].start()
		if err := <-voteErr; err != nil {
			t.Fatal(err)
		}
		c.write("two")
	})
}

// A node that was down while all other voters known to it were replaced accepts the current voters.
func TestBecomesActiveAmongUnknownVoters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		c.write("one")
		offline := c.nodes[0]
		for i, n := range c.nodes {
			spare := c.add(fmt.Sprint("spare", i))
			spare.start()
			n.kill()
			eventually(t, "a spare replaces the dead voter", 10*time.Minute, func() bool {
				ids := c.leader().host.voterIDs()
				return len(ids) == 3 && !slices.Contains(ids, n.name)
			})
		}
		c.write("two")
		offline.start()
		eventually(t, "the node that was down has caught up", time.Minute, func() bool { return offline.machine.Index() == 2 })
	})
}

// A passive node neither confirms a leader nor provides a quorum proof to a damaged node.
func TestPassiveVoterConfirmsNothing(t *testing.T) {
	t.Parallel()
	c := newDiskCluster(t, 3)
	c.write(0, 10)
	for _, name := range []string{"n0", "n1", "n2"} {
		c.kill(name)
	}
	n := c.start("n0")
	for _, kind := range []string{rpcTerm, rpcQuorumWithout} {
		resp := n.host.handleRequest(rpcRequest{Kind: kind, From: "x", Cluster: n.host.ClusterID(), Term: n.host.raft.CurrentTerm()})
		if resp.OK || resp.Err != "" {
			t.Errorf("%s: %+v", kind, resp)
		}
	}
}

// However long a voter waits for the other voters to respond, it does not accumulate connections
// from the one voter that is running.
func TestPassiveVoterKeepsFewConnections(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		for _, n := range c.nodes[1:] {
			n.kill()
		}
		n := c.nodes[1]
		n.start()
		time.Sleep(2 * time.Minute)
		if open := c.net.OpenConns(); !n.host.stream.Passive() || open > 100 {
			t.Errorf("%d open connections; passive: %v", open, n.host.stream.Passive())
		}
	})
}
