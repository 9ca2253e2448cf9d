//go:build e2e

package faults

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// flipAll flips a bit in each occurrence of text in a file. It writes in place, so a process that
// has mapped the file sees the change.
func flipAll(t *testing.T, file, text string) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	raw, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	var offsets []int
	for offset := 0; ; offset++ {
		i := bytes.Index(raw[offset:], []byte(text))
		if i < 0 {
			break
		}
		offset += i
		offsets = append(offsets, offset)
	}
	if len(offsets) == 0 {
		t.Fatalf("%s does not contain %q", file, text)
	}
	for _, offset := range offsets {
		if _, err := f.WriteAt([]byte{raw[offset] ^ 1}, int64(offset)); err != nil {
			t.Fatal(err)
		}
	}
}

func truncateLog(t *testing.T, n *e2e.Node) {
	t.Helper()
	if err := os.Truncate(filepath.Join(n.Dir, "raft", "log.db"), 3*int64(os.Getpagesize())); err != nil {
		t.Fatal(err)
	}
}

// TestDamagedNodeRejoins flips a bit in the log of the node that created the mesh and is its
// leader.
func TestDamagedNodeRejoins(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	victim := m.Nodes[0]
	makeLeader(m, victim)
	checkRejoinsAfterDamage(m, victim, func() { flipAll(t, filepath.Join(victim.Dir, "raft", "log.db"), "flip-me") })
}

// TestRolledBackNodeRejoins restores a copy of a data directory that was taken before the node's
// last start.
func TestRolledBackNodeRejoins(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	rest := m.Others(m.Leader())
	victim, other := rest[0], rest[1]
	m.Value(victim, m.Submit(victim, "single", "copied", ""))
	m.Settle(e2e.WaitTimeout)
	victim.HardKill()
	restore, boot := copyDataDir(victim), lastSeenBoot(victim, victim)
	victim.Start()
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string { return checkSawBoot(other, victim, boot) })
	checkRejoinsAfterDamage(m, victim, restore)
	if log, _ := os.ReadFile(victim.Log); !bytes.Contains(log, []byte("the node has been restarted since, and this log has no record of it")) {
		t.Errorf("the log of %s does not contain the reason:\n%s", victim.Name, victim.Tail(20))
	}
}

// copyDataDir copies the data directory of a stopped node, and returns a function that restores the
// copy.
func copyDataDir(n *e2e.Node) (restore func()) {
	n.Mesh.T.Helper()
	copyDir := n.Dir + ".copy"
	if err := os.CopyFS(copyDir, os.DirFS(n.Dir)); err != nil {
		n.Mesh.T.Fatal(err)
	}
	return func() {
		n.Mesh.T.Helper()
		if err := errors.Join(os.RemoveAll(n.Dir), os.Rename(copyDir, n.Dir)); err != nil {
			n.Mesh.T.Fatal(err)
		}
	}
}

// lineage is what a node has recorded about itself and its peers.
type lineage struct {
	Seen  map[string]struct{ Boot string }
	Peers map[string]string
}

func readLineage(n *e2e.Node) (l lineage) {
	n.Mesh.T.Helper()
	data, err := os.ReadFile(filepath.Join(n.Dir, "lineage"))
	if err := errors.Join(err, json.NewDecoder(bytes.NewReader(data)).Decode(&l)); err != nil {
		n.Mesh.T.Fatal(err)
	}
	return l
}

// lastSeenBoot returns the last boot in which the given node participated, as recorded by n. The
// given node may be n itself.
func lastSeenBoot(n *e2e.Node, subject *e2e.Node) string { return readLineage(n).Seen[subject.ID].Boot }

// awaitPeers waits until the node has recorded the addresses of its peers.
func awaitPeers(n *e2e.Node) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		if len(readLineage(n).Peers) < len(n.Mesh.Nodes)-1 {
			return "the node has not recorded the addresses of its peers"
		}
		return ""
	})
}

// checkSawBoot returns "" if n has recorded that other took part in a boot after the given one.
func checkSawBoot(n *e2e.Node, other *e2e.Node, after string) string {
	if lastSeenBoot(n, other) <= after {
		return fmt.Sprintf("%s has not recorded that %s restarted", n.Name, other.Name)
	}
	return ""
}

// TestRunningLeaderDetectsDamage corrupts the log of the running leader, which detects the
// corruption when it sends missed entries to a lagging node. The leader stops, and recovers in the
// same process.
func TestRunningLeaderDetectsDamage(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	victim := m.Leader()
	lagging := m.Others(victim)[0]
	awaitPeers(victim)
	lagging.GracefulStop()
	run := m.Submit(victim, "single", "flip-me", "")
	m.Value(victim, run)
	for i := range 600 { // more entries than are kept in memory
		definition := client.Definition{Parameters: []client.Parameter{}, WaitFor: []int{}, Delay: int64(i)}
		if err := victim.Client.RegisterManifests(t.Context(), m.Workspace, map[string]map[string]client.Definition{"filler": {"f": definition}}); err != nil {
			t.Fatal(err)
		}
	}
	oldID, pid := victim.ID, victim.PID()
	flipAll(t, filepath.Join(victim.Dir, "raft", "log.db"), "flip-me")
	victim.ID = ""
	lagging.Start()
	awaitRemoval(m, oldID)
	m.Ready()
	if victim.ID == oldID || victim.PID() != pid || !victim.Running() {
		t.Fatalf("%s has ID %s, previously %s", victim.Name, victim.ID, oldID)
	}
	for _, n := range m.Nodes {
		m.Value(n, run)
		m.Value(n, m.Submit(n, "parent", "late-"+n.Name, ""))
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
}

// makeLeader transfers leadership to n.
func makeLeader(m *e2e.Mesh, n *e2e.Node) {
	m.T.Helper()
	for range 20 {
		l := m.Leader()
		if l == n {
			return
		}
		l.GracefulStop()
		l.Start()
		m.Ready()
	}
	m.T.Fatalf("%s never became the leader", n.Name)
}

// checkRejoinsAfterDamage kills a node and damages its data. The node must rejoin under a new ID
// and replace the old ID as a voter. Earlier data must be intact, and the node must work.
func checkRejoinsAfterDamage(m *e2e.Mesh, victim *e2e.Node, damage func()) {
	m.T.Helper()
	t := m.T
	rest, oldID := m.Others(victim), victim.ID
	wantResults := map[string]string{}
	for i, n := range m.Nodes {
		token := fmt.Sprintf("flip-me-%d.%d", victim.Starts.Load(), i)
		wantResults[m.Submit(n, "parent", token, "")] = fmt.Sprintf(`["%s","%s.1"]`, token, token)
	}
	printingRun := runPrintsOn(m, victim, "printed"+oldID)
	rest[0].ExpectCLI(`(?s)begin printed.*end printed`, "logs", printingRun) // lines that were shown once are durable; unread lines may lag by half a second
	bigRun := m.Submit(victim, "single", fmt.Sprintf("big%d-%s", victim.Starts.Load(), strings.Repeat("v", 20000)), "")
	m.Settle(e2e.WaitTimeout)
	awaitPeers(victim)
	victim.HardKill()
	damage()
	start := time.Now()
	victim.ID = ""
	victim.Start()
	m.Ready()
	t.Logf("%s became a voter again %s after it restarted", victim.Name, time.Since(start).Round(time.Millisecond))
	if victim.ID == oldID {
		t.Fatalf("%s still has its old ID", victim.Name)
	}
	awaitRemoval(m, oldID)
	for _, n := range m.Nodes {
		for run, want := range wantResults {
			if got := e2e.Compact(m.Value(n, run)); got != want {
				t.Errorf("%s: result of run %s is %s, want %s", n.Name, run, got, want)
			}
		}
	}
	rest[0].ExpectCLI(`(?s)begin printed.*end printed`, "logs", printingRun)
	victim.ExpectCLI(strings.Repeat("v", 1000), "runs", "result", bigRun)
	log, _ := os.ReadFile(victim.Log)
	if !strings.Contains(string(log), "the damaged log aside") || strings.Contains(string(log), "\ngoroutine ") {
		t.Errorf("the log of %s does not explain what happened, or has a stack trace:\n%s", victim.Name, victim.Tail(20))
	}
	m.Value(rest[0], m.Submit(victim, "parent", fmt.Sprintf("through%d", victim.Starts.Load()), ""))
	runPrintsOn(m, victim, "again"+oldID)
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}

// runPrintsOn submits runs of the workflow prints until one executes on n, and returns that run.
func runPrintsOn(m *e2e.Mesh, n *e2e.Node, token string) string {
	m.T.Helper()
	for i := range 100 {
		run := m.Submit(n, "prints", fmt.Sprintf("%s.%d", token, i), "")
		if _, err := m.Result(n, run, e2e.WaitTimeout); err != nil {
			m.T.Fatal(err)
		}
		if _, x := m.Document(n, run).Steps[run+":1"].Latest(); x.Node != nil && *x.Node == n.Name {
			return run
		}
	}
	m.T.Fatalf("no run executed on %s", n.Name)
	return ""
}

// awaitRemoval waits until no node lists the ID.
func awaitRemoval(m *e2e.Mesh, id string) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		for _, n := range m.Running() {
			doc, err := n.Client.Nodes(m.T.Context())
			if err != nil {
				return err.Error()
			}
			for _, o := range doc.Value.Nodes {
				if o.ID == id {
					return fmt.Sprintf("%s still lists the retired ID as %s, %s", n.Name, o.Role, o.State)
				}
			}
		}
		return ""
	})
}

// TestTwoDamagedNodesStayDown damages a majority of the nodes. The rest of the mesh must not be
// changed automatically.
func TestTwoDamagedNodesStayDown(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run := m.Submit(m.Nodes[0], "single", "before", "")
	m.Value(m.Nodes[0], run)
	m.Settle(e2e.WaitTimeout)
	damagedNodes := m.Nodes[:2]
	for _, n := range damagedNodes {
		n.HardKill()
		truncateLog(t, n)
	}
	for _, n := range damagedNodes {
		n.Start()
	}
	for _, n := range damagedNodes {
		if status := n.Wait(t, 2*time.Minute); status != 30 {
			t.Errorf("%s exited with status %d, want 30", n.Name, status)
		}
		file := filepath.Join(n.Dir, "raft", "log.db")
		last := n.Tail(1)
		for _, part := range []string{file + " is damaged", "this node could not do so automatically", "none of them is the leader"} {
			if !strings.Contains(last, part) {
				t.Errorf("the last log line of %s does not contain %q: %s", n.Name, part, last)
			}
		}
		if _, err := os.Stat(file); err != nil {
			t.Error(err)
		}
		if moved, err := filepath.Glob(filepath.Join(n.Dir, "raft.*")); err != nil || len(moved) > 0 {
			t.Errorf("moved aside: %v, %v", moved, err)
		}
	}
	// The remaining node responds, and reports that it has no quorum.
	if o := m.Nodes[2].CLI("nodes"); o.Status != 0 || !strings.Contains(o.Stderr, "no quorum") {
		t.Errorf("nodes: %s", o)
	}
}

// TestSingleDamagedNodeStaysDown checks that a damaged single node exits immediately, because no
// other node has its history.
func TestSingleDamagedNodeStaysDown(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Nodes[0]
	m.Value(n, m.Submit(n, "single", "before", ""))
	n.HardKill()
	truncateLog(t, n)
	n.Start()
	if status := n.Wait(t, 20*time.Second); status != 30 {
		t.Errorf("status %d, want 30", status)
	}
	if last := n.Tail(1); !strings.Contains(last, "it has no address for any other node in its cluster") {
		t.Errorf("last log line: %s", last)
	}
	if _, err := os.Stat(filepath.Join(n.Dir, "raft", "log.db")); errors.Is(err, os.ErrNotExist) {
		t.Error("the node's log was moved aside")
	}
}
