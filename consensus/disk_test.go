package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// diskNode runs one node on a real directory and a real port, in real time.
type diskNode struct {
	host    *Host
	mux     *transport.Mux
	dir     *Dir
	machine *listMachine
}

func (n *diskNode) stop() {
	n.host.Stop()
	n.mux.Stop()
	n.dir.Close()
}

// openDisk starts a node on path. It returns any error from Open or Start.
func openDisk(t testing.TB, path string, tune func(*Config)) (*diskNode, error) {
	t.Helper()
	dir, err := OpenDir(path)
	if err != nil {
		return nil, err
	}
	ln, err := transport.TCP().Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &diskNode{dir: dir, machine: &listMachine{}, mux: transport.NewMux(ln, credentials(t, dir.Identity().NodeID), hclog.NewNullLogger())}
	cfg := Config{
		Dir: dir, Machine: n.machine, Mux: n.mux, Network: transport.TCP(), Logger: hclog.NewNullLogger(),
		Lookup:  func(string) (string, bool) { return "", false },
		Members: func() []MemberInfo { return nil }, Removed: func(string) bool { return false },
		Leaving: func(string) bool { return false }, SameNode: func(string, string) bool { return true }, ReplaceID: func(string, string) {},
		Voters: func() int { return 5 }, Fatal: func(err error) { t.Errorf("halted: %v", err) },
	}
	if tune != nil {
		tune(&cfg)
	}
	if n.host, err = Open(cfg); err != nil {
		n.mux.Stop()
		return nil, errors.Join(err, dir.Close())
	}
	n.mux.Start()
	if err := n.host.Start(); err != nil {
		n.stop()
		return nil, err
	}
	return n, nil
}

func mustOpenDisk(t *testing.T, path string, tune func(*Config)) *diskNode {
	t.Helper()
	n, err := openDisk(t, path, tune)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func (n *diskNode) awaitLeadership(t *testing.T) {
	t.Helper()
	eventually(t, "leadership", time.Minute, func() bool { return n.host.Barrier(t.Context()) == nil })
}

func (n *diskNode) write(t testing.TB, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		if err := n.host.Propose(t.Context(), encodeEntry(n.machine.Index(), fmt.Sprintf("entry-%04d", i))); err != nil {
			t.Fatal(err)
		}
	}
}

func entries(from, to int) (out []string) {
	for i := from; i < to; i++ {
		out = append(out, fmt.Sprintf("entry-%04d", i))
	}
	return out
}

// dirWithEntries creates the data directory of a single-node cluster with k entries in its log.
func dirWithEntries(t *testing.T, k int) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "data")
	n := mustOpenDisk(t, path, nil)
	defer n.stop()
	if err := n.host.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	n.awaitLeadership(t)
	n.write(t, 0, k)
	return path
}

func TestRestartPreservesState(t *testing.T) {
	t.Parallel()
	path := dirWithEntries(t, 50)
	n := mustOpenDisk(t, path, nil)
	defer n.stop()
	n.awaitLeadership(t)
	if diff := cmp.Diff(entries(0, 50), n.machine.snapshot()); diff != "" {
		t.Fatal(diff)
	}
	if err := n.host.Bootstrap(); !errors.Is(err, ErrHeldState) {
		t.Fatalf("second Bootstrap: %v", err)
	}
	if n.host.ClusterID() == "" || !n.host.HasState() {
		t.Fatal("the node has no cluster ID or no state")
	}
}

func TestSnapshotKeepsTheLogSmall(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	frequentSnapshots := func(c *Config) {
		c.SnapshotBytes, c.SnapshotInterval, c.TrailingLogs = 1000, 20*time.Millisecond, 10
	}
	n := mustOpenDisk(t, path, frequentSnapshots)
	if err := n.host.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	n.awaitLeadership(t)
	n.write(t, 0, 300)
	eventually(t, "the log is truncated", time.Minute, func() bool {
		s := n.host.Stats()
		return s.SnapshotIndex > 200 && s.LastIndex-s.FirstIndex < 100 && s.LogBytes > 0
	})
	n.stop()
	n = mustOpenDisk(t, path, frequentSnapshots)
	defer n.stop()
	n.awaitLeadership(t)
	if diff := cmp.Diff(entries(0, 300), n.machine.snapshot()); diff != "" {
		t.Fatal(diff)
	}
}

// checkDamage fails the test unless err reports a damaged file.
func checkDamage(t *testing.T, err error) {
	t.Helper()
	var damaged *logstore.DamageError
	if !errors.As(err, &damaged) {
		t.Fatalf("got %v, want a logstore.DamageError", err)
	}
	if !strings.Contains(err.Error(), damaged.File) || !strings.Contains(err.Error(), "move the data directory aside") {
		t.Fatalf("the error does not name the file or the remedy: %v", err)
	}
}

func TestFlippedBitInEntryIsDetected(t *testing.T) {
	t.Parallel()
	path := dirWithEntries(t, 20)
	file := filepath.Join(path, "raft", "log.db")
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(raw, []byte("entry-0010")) {
		t.Fatal("the entry is not in the file")
	}
	if err := os.WriteFile(file, bytes.ReplaceAll(raw, []byte("entry-0010"), []byte("entry-0011")), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = openDisk(t, path, nil)
	checkDamage(t, err)
}

func TestDamagedSnapshotIsReported(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	frequentSnapshots := func(c *Config) {
		c.SnapshotBytes, c.SnapshotInterval, c.TrailingLogs = 1000, 20*time.Millisecond, 1
	}
	n := mustOpenDisk(t, path, frequentSnapshots)
	if err := n.host.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	n.awaitLeadership(t)
	n.write(t, 0, 120)
	eventually(t, "a snapshot", time.Minute, func() bool { return n.host.Stats().SnapshotIndex > 0 })
	n.stop()
	states, err := filepath.Glob(filepath.Join(path, "raft", "snapshots", "*", "state.bin"))
	if err != nil || len(states) == 0 {
		t.Fatalf("snapshots: %v, %v", states, err)
	}
	for _, file := range states {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		raw[len(raw)/2] ^= 1
		if err := os.WriteFile(file, raw, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, err = openDisk(t, path, frequentSnapshots)
	checkDamage(t, err)
}

// A clean stop writes a full snapshot, so that the next start replays nothing. It skips the
// snapshot if there are only a few entries.
func TestCleanStopAvoidsReplay(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	tune := func(c *Config) { c.SnapshotBytes, c.SnapshotInterval = 16000, time.Hour }
	n := mustOpenDisk(t, path, tune)
	if err := n.host.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	n.awaitLeadership(t)
	for _, c := range []struct {
		from, to        int
		wantReplayBytes int64
	}{{0, 100, 0}, {100, 110, 180}} {
		n.write(t, c.from, c.to)
		n.stop()
		n = mustOpenDisk(t, path, tune)
		n.awaitLeadership(t)
		if replayBytes := n.host.fsm.bytesSinceSnapshot.Load(); replayBytes != c.wantReplayBytes {
			t.Errorf("after entry %d a restart replays %d bytes, want %d", c.to, replayBytes, c.wantReplayBytes)
		}
	}
	defer n.stop()
	if diff := cmp.Diff(entries(0, 110), n.machine.snapshot()); diff != "" {
		t.Fatal(diff)
	}
}
