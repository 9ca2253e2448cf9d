package consensus

import (
	"bytes"
	"context"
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
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// flipBit flips one bit in the middle of file, or where text occurs in it. It adds a byte to an
// empty file (the snapshot of a machine that has not applied any entries yet).
func flipBit(t testing.TB, file, text string) {
	t.Helper()
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	offset := len(raw) / 2
	if text != "" {
		offset = bytes.Index(raw, []byte(text))
	}
	if offset < 0 {
		t.Fatalf("%s does not contain %q", file, text)
	}
	if len(raw) == 0 {
		raw = []byte{0}
	}
	raw[offset] ^= 1
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		t.Fatal(err)
	}
}

// truncateLog truncates the log file so that data is missing.
func truncateLog(t testing.TB, dir string) {
	t.Helper()
	if err := os.Truncate(filepath.Join(dir, "raft", "log.db"), 3*int64(os.Getpagesize())); err != nil {
		t.Fatal(err)
	}
}

// expectDamage tries to start a node and returns the damage that the node reports.
func (c *diskCluster) expectDamage(name string) *logstore.DamageError {
	c.t.Helper()
	_, err := c.tryStart(name)
	var damage *logstore.DamageError
	if !errors.As(err, &damage) {
		c.t.Fatalf("starting %s returned %v, want a DamageError", name, err)
	}
	return damage
}

func (c *diskCluster) quarantine(name string, damage *logstore.DamageError, timeout time.Duration, step func(string) error) error {
	return Quarantine(context.Background(), QuarantineConfig{Secrets: transport.SingleSecret(testSecret), Path: c.dir(name), Damage: damage, Network: transport.TCP(), Timeout: timeout, step: step})
}

// awaitSavedPeers waits until a node has saved the addresses of the other nodes.
func (c *diskCluster) awaitSavedPeers(name string) {
	c.t.Helper()
	eventually(c.t, "the peer addresses are saved", time.Minute, func() bool {
		return len(c.nodes[name].dir.current().Peers) == len(c.nodes)-1
	})
}

var errCrash = errors.New("simulated crash")

// crashAt returns a hook that simulates one crash at the named step, or none for "".
func crashAt(step string) func(string) error {
	return func(name string) error {
		if name == step {
			return errCrash
		}
		return nil
	}
}

func TestDamagedNodeRejoinsWithNewID(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	corruptions := map[string]func(t testing.TB, dir string){
		"a flipped bit in an entry":    func(t testing.TB, dir string) { flipBit(t, filepath.Join(dir, "raft", "log.db"), "entry-0010") },
		"a truncated log":              truncateLog,
		"no snapshot can be read":      func(t testing.TB, dir string) { flipSnapshots(t, dir) },
		"crash before it is recorded":  truncateLog,
		"crash before the rename":      truncateLog,
		"crash right after the rename": truncateLog,
	}
	crash := map[string]string{
		"crash before it is recorded": stepProved, "crash before the rename": stepLeaving, "crash right after the rename": stepMoved,
	}
	for name, damage := range corruptions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var tune func(*Config)
			if strings.Contains(name, "snapshot") {
				tune = func(c *Config) { c.SnapshotBytes, c.SnapshotInterval, c.TrailingLogs = 400, 50*time.Millisecond, 1 }
			}
			checkRejoins(t, newDiskCluster(t, 3, withDiskConfig(tune)), damage, crash[name])
		})
	}
}

// flipSnapshots corrupts every complete snapshot. It skips directories ending in ".tmp", which were
// being written when the node was killed and may be empty.
func flipSnapshots(t testing.TB, dir string) {
	t.Helper()
	states, err := filepath.Glob(filepath.Join(dir, "raft", "snapshots", "*", "state.bin"))
	states = slices.DeleteFunc(states, func(file string) bool { return strings.HasSuffix(filepath.Dir(file), ".tmp") })
	if err != nil || len(states) == 0 {
		t.Fatalf("snapshots: %v, %v", states, err)
	}
	for _, file := range states {
		flipBit(t, file, "")
	}
}

// checkRejoins damages the leader, lets it rejoin with a crash along the way, and checks that it
// becomes a new voter with the full history.
func checkRejoins(t *testing.T, c *diskCluster, damage func(testing.TB, string), crash string) {
	c.write(0, 60)
	victim, v := c.leader()
	oldID := v.host.ID()
	c.awaitSavedPeers(victim)
	if c.tune != nil {
		eventually(t, "a snapshot", time.Minute, func() bool { return v.host.Stats().SnapshotIndex > 0 })
	}
	c.kill(victim)
	c.write(60, 70)
	damage(t, c.dir(victim))
	err := c.quarantine(victim, c.expectDamage(victim), time.Minute, crashAt(crash))
	if (crash != "") != errors.Is(err, errCrash) || (crash == "" && err != nil) {
		t.Fatal(err)
	}
	if crash == stepProved || crash == stepLeaving {
		if err := c.quarantine(victim, c.expectDamage(victim), time.Minute, nil); err != nil {
			t.Fatal(err)
		}
	}
	n := c.start(victim)
	if n.host.ID() == oldID {
		t.Fatal("the node kept its old ID with an empty log")
	}
	if diff := cmp.Diff([]string{oldID}, n.dir.FormerIDs()); diff != "" {
		t.Fatal(diff)
	}
	if err := n.host.Bootstrap(); !errors.Is(err, ErrHeldState) {
		t.Fatalf("Bootstrap did not refuse to create another cluster: %v", err)
	}
	eventually(t, "the new voter replaces the old one", time.Minute, func() bool {
		_, l := c.leader()
		ids := l.host.voterIDs()
		return len(l.host.Servers()) == 3 && len(ids) == 3 && slices.Contains(ids, n.host.ID())
	})
	c.write(70, 80)
	eventually(t, "the full history is applied", time.Minute, func() bool { return n.machine.Index() == 80 })
	if diff := cmp.Diff(entries(0, 80), n.machine.snapshot()); diff != "" {
		t.Fatal(diff)
	}
	eventually(t, "the old ID is removed", time.Minute, func() bool { c.mu.Lock(); defer c.mu.Unlock(); return c.removed[oldID] })
	c.kill(victim)
	checkDamagedLogIsRefused(t, c.dir(victim))
}

// checkDamagedLogIsRefused moves the damaged log back into place and checks that the node reports
// damage.
func checkDamagedLogIsRefused(t *testing.T, dir string) {
	t.Helper()
	raft := filepath.Join(dir, "raft")
	if err := errors.Join(os.Rename(raft, raft+".new"), os.Rename(raft+".damaged-1", raft)); err != nil {
		t.Fatal(err)
	}
	n, err := openDisk(t, dir, nil)
	if err == nil {
		n.stop()
	}
	checkDamage(t, err)
}

// A node that detects the damage while running rejoins in the same way.
func TestDamageFoundWhileRunning(t *testing.T) {
	t.Parallel()
	fatal := make(chan error, 1)
	c := newDiskCluster(t, 3, withDiskConfig(func(cfg *Config) {
		cfg.Fatal = func(err error) {
			select {
			case fatal <- err:
			default:
			}
		}
	}))
	c.write(0, 10)
	victim, v := c.leader()
	oldID := v.host.ID()
	c.awaitSavedPeers(victim)
	v.host.halt(&logstore.DamageError{File: v.host.store.File(), Reason: "entry 5 does not match its checksum"})
	var damage *logstore.DamageError
	if err := <-fatal; !errors.As(err, &damage) {
		t.Fatal(err)
	}
	c.kill(victim)
	if err := c.quarantine(victim, damage, time.Minute, nil); err != nil {
		t.Fatal(err)
	}
	if n := c.start(victim); n.host.ID() == oldID {
		t.Fatal("the node kept its old ID with an empty log")
	}
	eventually(t, "three servers, excluding the old one", time.Minute, func() bool {
		_, l := c.leader()
		ids := l.host.voterIDs()
		return len(ids) == 3 && !slices.Contains(ids, oldID)
	})
}

// With two of three nodes damaged, there is no quorum, so neither node may discard its log.
func TestTwoDamagedNodesStayDown(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	c := newDiskCluster(t, 3)
	c.write(0, 20)
	for _, name := range []string{"n1", "n2"} {
		c.awaitSavedPeers(name)
	}
	for _, name := range []string{"n1", "n2"} {
		c.kill(name)
		truncateLog(t, c.dir(name))
	}
	for _, name := range []string{"n1", "n2"} {
		damage := c.expectDamage(name)
		before := listDataDir(t, c.dir(name))
		err := c.quarantine(name, damage, 3*time.Second, nil)
		if !errors.As(err, new(*logstore.DamageError)) || !strings.Contains(err.Error(), damage.File) || !strings.Contains(err.Error(), "healthy quorum without this node was found") {
			t.Fatal(err)
		}
		if diff := cmp.Diff(before, listDataDir(t, c.dir(name))); diff != "" {
			t.Fatalf("the data directory changed: %s", diff)
		}
		c.expectDamage(name)
	}
}

// listDataDir lists the contents of dir and of its raft subdirectory.
func listDataDir(t *testing.T, dir string) (out []string) {
	t.Helper()
	for _, pattern := range []string{"*", "raft/*"} {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, files...)
	}
	return out
}

// All other nodes but one have changed their addresses, and the unchanged node supplies the new
// addresses.
func TestDamagedNodeFindsPeersWithNewAddresses(t *testing.T) {
	t.Parallel()
	c := newDiskCluster(t, 3)
	c.write(0, 5)
	c.awaitSavedPeers("n2")
	c.kill("n2")
	c.kill("n1")
	c.start("n1") // on another port
	c.write(5, 10)
	truncateLog(t, c.dir("n2"))
	if err := c.quarantine("n2", c.expectDamage("n2"), time.Minute, nil); err != nil {
		t.Fatal(err)
	}
}

func TestQuarantineIsRefused(t *testing.T) {
	t.Parallel()
	withLineage := func(f func(*lineage)) func(testing.TB, string) {
		return func(t testing.TB, dir string) {
			var l lineage
			file := filepath.Join(dir, "lineage")
			if err := logstore.ReadSealed(file, &l); err != nil {
				t.Fatal(err)
			}
			l.Peers = map[string]string{"other": "127.0.0.1:1"}
			f(&l)
			if err := logstore.WriteSealed(file, l); err != nil {
				t.Fatal(err)
			}
		}
	}
	withPeers := withLineage(func(*lineage) {})
	for name, tc := range map[string]struct {
		prepare func(t testing.TB, dir string)
		file    string
		want    string
	}{
		"a single node":                        {file: "raft/log.db", want: "it has no address for any other node in its cluster"},
		"no peer responds":                     {prepare: withPeers, file: "raft/log.db", want: "0 other nodes in the cluster responded"},
		"the lineage is damaged":               {prepare: withPeers, file: "lineage", want: "outside the raft directory"},
		"another directory":                    {prepare: withPeers, file: "../elsewhere/raft/log.db", want: "outside the raft directory"},
		"the lineage is also damaged":          {prepare: func(t testing.TB, dir string) { flipBit(t, filepath.Join(dir, "lineage"), "boot") }, file: "raft/log.db", want: "cannot read this node's identity"},
		"node was removed":                     {prepare: withLineage(func(l *lineage) { l.Removed = true }), file: "raft/log.db", want: "has removed node"},
		"the node never had state":             {prepare: withLineage(func(l *lineage) { l.Held = false }), file: "raft/identity", want: "belongs to no cluster"},
		"the node is still creating a cluster": {prepare: withLineage(func(l *lineage) { l.Held, l.Creating = false, true }), file: "raft/identity", want: "belongs to no cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := dirWithEntries(t, 3)
			if tc.prepare != nil {
				tc.prepare(t, dir)
			}
			before := listDataDir(t, dir)
			damage := &logstore.DamageError{File: filepath.Join(dir, tc.file), Reason: "simulated damage"}
			err := Quarantine(t.Context(), QuarantineConfig{Secrets: transport.SingleSecret(testSecret), Path: dir, Damage: damage, Network: transport.TCP(), Timeout: time.Second})
			if !errors.Is(err, damage) || !strings.Contains(err.Error(), tc.want) {
				t.Fatalf("got %v, want %q", err, tc.want)
			}
			if diff := cmp.Diff(before, listDataDir(t, dir)); diff != "" {
				t.Fatalf("the data directory changed: %s", diff)
			}
		})
	}
}

func TestOnlyRecentDamagedLogsAreKept(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	for i := range 5 {
		d := mustOpenDir(t, dir)
		id := d.Identity().NodeID
		d.Close()
		q := &quarantine{path: dir, lineage: d.current(), cfg: QuarantineConfig{Secrets: transport.SingleSecret(testSecret), step: crashAt("")}}
		q.cfg.Logger = hclog.NewNullLogger()
		if err := q.moveAside(); err != nil {
			t.Fatal(err)
		}
		if got := mustOpenDir(t, dir); got.Identity().NodeID == id || len(got.FormerIDs()) != i+1 {
			t.Fatalf("the ID was %s, now %+v, former IDs %v", id, got.Identity(), got.FormerIDs())
		} else {
			got.Close()
		}
	}
	numbers, err := damagedLogs(dir)
	if diff := cmp.Diff([]int{3, 4, 5}, numbers); err != nil || diff != "" {
		t.Fatal(err, diff)
	}
	if _, err := os.Stat(fmt.Sprint(filepath.Join(dir, "raft.damaged-"), 5)); err != nil {
		t.Fatal(err)
	}
}

// Only a leader can prove that the cluster works without a node, and only while a majority of all
// voters stores its commits and no process responds as that node.
func TestProofOfAHealthyQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.write("one")
		requestProofs := func(excluded string) (proofs int, reasons string) {
			for _, n := range c.nodes {
				if n.up {
					resp := n.host.handleRequest(rpcRequest{Kind: rpcQuorumWithout, From: "x", Cluster: n.host.ClusterID(), Exclude: excluded})
					reasons += resp.Err
					if resp.OK {
						proofs++
					}
				}
			}
			return proofs, reasons
		}
		if n, reasons := requestProofs("n2"); n != 0 || !strings.Contains(reasons, "another process is running as node n2") {
			t.Fatalf("while the node is running: %d proofs, %q", n, reasons)
		}
		c.nodes[2].kill()
		c.leader()
		if n, reasons := requestProofs("n2"); n != 1 || reasons != "" {
			t.Fatalf("two of three: %d proofs, %q", n, reasons)
		}
		l := c.leader()
		c.nodes[1-slices.Index(c.nodes, l)].kill()
		if n, reasons := requestProofs("n2"); n != 0 || !strings.Contains(reasons, "cannot commit without") {
			t.Fatalf("one of three: %d proofs, %q", n, reasons)
		}
		c.nodes[2].start()
		c.leader()
		c.removed["gone"] = true
		if n, reasons := requestProofs("gone"); n != 0 || !strings.Contains(reasons, "has removed node gone") {
			t.Fatalf("a removed node: %d proofs, %q", n, reasons)
		}
	})
}
