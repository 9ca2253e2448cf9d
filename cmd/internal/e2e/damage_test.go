package e2e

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

func truncateLog(t *testing.T, n *node) {
	t.Helper()
	if err := os.Truncate(filepath.Join(n.dir, "raft", "log.db"), 3*int64(os.Getpagesize())); err != nil {
		t.Fatal(err)
	}
}

// TestDamagedNodeRejoins flips a bit in the log of the node that created the mesh and is its
// leader.
func TestDamagedNodeRejoins(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	victim := m.nodes[0]
	m.makeLeader(victim)
	m.checkRejoinsAfterDamage(victim, func() { flipAll(t, filepath.Join(victim.dir, "raft", "log.db"), "flip-me") })
}

// TestRolledBackNodeRejoins restores a copy of a data directory that was taken before the node's
// last start.
func TestRolledBackNodeRejoins(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startMesh(t, 3)
	rest := m.others(m.leader())
	victim, other := rest[0], rest[1]
	m.value(victim, m.submit(victim, "single", "copied", ""))
	m.settle(waitTimeout)
	victim.hardKill()
	restore, boot := victim.copyDataDir(), victim.lastSeenBoot(victim)
	victim.start()
	m.ready()
	await(t, waitTimeout, func() string { return other.checkSawBoot(victim, boot) })
	m.checkRejoinsAfterDamage(victim, restore)
	if log, _ := os.ReadFile(victim.log); !bytes.Contains(log, []byte("the node has been restarted since, and this log has no record of it")) {
		t.Errorf("the log of %s does not contain the reason:\n%s", victim.name, victim.tail(20))
	}
}

// copyDataDir copies the data directory of a stopped node, and returns a function that restores the
// copy.
func (n *node) copyDataDir() (restore func()) {
	n.m.t.Helper()
	copyDir := n.dir + ".copy"
	if err := os.CopyFS(copyDir, os.DirFS(n.dir)); err != nil {
		n.m.t.Fatal(err)
	}
	return func() {
		n.m.t.Helper()
		if err := errors.Join(os.RemoveAll(n.dir), os.Rename(copyDir, n.dir)); err != nil {
			n.m.t.Fatal(err)
		}
	}
}

// lineage is what a node has recorded about itself and its peers.
type lineage struct {
	Seen  map[string]struct{ Boot string }
	Peers map[string]string
}

func (n *node) lineage() (l lineage) {
	n.m.t.Helper()
	data, err := os.ReadFile(filepath.Join(n.dir, "lineage"))
	if err := errors.Join(err, json.NewDecoder(bytes.NewReader(data)).Decode(&l)); err != nil {
		n.m.t.Fatal(err)
	}
	return l
}

// lastSeenBoot returns the last boot in which the given node participated, as recorded by n. The
// given node may be n itself.
func (n *node) lastSeenBoot(subject *node) string { return n.lineage().Seen[subject.id].Boot }

// awaitPeers waits until the node has recorded the addresses of its peers.
func (n *node) awaitPeers() {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		if len(n.lineage().Peers) < len(n.m.nodes)-1 {
			return "the node has not recorded the addresses of its peers"
		}
		return ""
	})
}

// checkSawBoot returns "" if n has recorded that other took part in a boot after the given one.
func (n *node) checkSawBoot(other *node, after string) string {
	if n.lastSeenBoot(other) <= after {
		return fmt.Sprintf("%s has not recorded that %s restarted", n.name, other.name)
	}
	return ""
}

// TestRunningLeaderDetectsDamage corrupts the log of the running leader, which detects the
// corruption when it sends missed entries to a lagging node. The leader stops, and recovers in the
// same process.
func TestRunningLeaderDetectsDamage(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	victim := m.leader()
	lagging := m.others(victim)[0]
	victim.awaitPeers()
	lagging.gracefulStop()
	run := m.submit(victim, "single", "flip-me", "")
	m.value(victim, run)
	for i := range 600 { // more entries than are kept in memory
		definition := client.Definition{Parameters: []client.Parameter{}, WaitFor: []int{}, Delay: int64(i)}
		if err := victim.client.RegisterManifests(t.Context(), m.workspace, map[string]map[string]client.Definition{"filler": {"f": definition}}); err != nil {
			t.Fatal(err)
		}
	}
	oldID, pid := victim.id, victim.pid()
	flipAll(t, filepath.Join(victim.dir, "raft", "log.db"), "flip-me")
	victim.id = ""
	lagging.start()
	m.awaitRemoval(oldID)
	m.ready()
	if victim.id == oldID || victim.pid() != pid || !victim.running() {
		t.Fatalf("%s has ID %s, previously %s", victim.name, victim.id, oldID)
	}
	for _, n := range m.nodes {
		m.value(n, run)
		m.value(n, m.submit(n, "parent", "late-"+n.name, ""))
	}
	m.settle(waitTimeout)
	m.verify(false)
}

// makeLeader transfers leadership to n.
func (m *mesh) makeLeader(n *node) {
	m.t.Helper()
	for range 20 {
		l := m.leader()
		if l == n {
			return
		}
		l.gracefulStop()
		l.start()
		m.ready()
	}
	m.t.Fatalf("%s never became the leader", n.name)
}

// checkRejoinsAfterDamage kills a node and damages its data. The node must rejoin under a new ID
// and replace the old ID as a voter. Earlier data must be intact, and the node must work.
func (m *mesh) checkRejoinsAfterDamage(victim *node, damage func()) {
	m.t.Helper()
	t := m.t
	rest, oldID := m.others(victim), victim.id
	wantResults := map[string]string{}
	for i, n := range m.nodes {
		token := fmt.Sprintf("flip-me-%d.%d", victim.starts.Load(), i)
		wantResults[m.submit(n, "parent", token, "")] = fmt.Sprintf(`["%s","%s.1"]`, token, token)
	}
	printingRun := m.runPrintsOn(victim, "printed"+oldID)
	rest[0].expectCLI(`(?s)begin printed.*end printed`, "logs", printingRun) // lines that were shown once are durable; unread lines may lag by half a second
	bigRun := m.submit(victim, "single", fmt.Sprintf("big%d-%s", victim.starts.Load(), strings.Repeat("v", 20000)), "")
	m.settle(waitTimeout)
	victim.awaitPeers()
	victim.hardKill()
	damage()
	start := time.Now()
	victim.id = ""
	victim.start()
	m.ready()
	t.Logf("%s became a voter again %s after it restarted", victim.name, time.Since(start).Round(time.Millisecond))
	if victim.id == oldID {
		t.Fatalf("%s still has its old ID", victim.name)
	}
	m.awaitRemoval(oldID)
	for _, n := range m.nodes {
		for run, want := range wantResults {
			if got := compact(m.value(n, run)); got != want {
				t.Errorf("%s: result of run %s is %s, want %s", n.name, run, got, want)
			}
		}
	}
	rest[0].expectCLI(`(?s)begin printed.*end printed`, "logs", printingRun)
	victim.expectCLI(strings.Repeat("v", 1000), "runs", "result", bigRun)
	log, _ := os.ReadFile(victim.log)
	if !strings.Contains(string(log), "the damaged log aside") || strings.Contains(string(log), "\ngoroutine ") {
		t.Errorf("the log of %s does not explain what happened, or has a stack trace:\n%s", victim.name, victim.tail(20))
	}
	m.value(rest[0], m.submit(victim, "parent", fmt.Sprintf("through%d", victim.starts.Load()), ""))
	m.runPrintsOn(victim, "again"+oldID)
	m.settle(waitTimeout)
	m.verify(true)
}

// runPrintsOn submits runs of the workflow prints until one executes on n, and returns that run.
func (m *mesh) runPrintsOn(n *node, token string) string {
	m.t.Helper()
	for i := range 100 {
		run := m.submit(n, "prints", fmt.Sprintf("%s.%d", token, i), "")
		if _, err := m.result(n, run, waitTimeout); err != nil {
			m.t.Fatal(err)
		}
		if _, x := m.document(n, run).Steps[run+":1"].Latest(); x.Node != nil && *x.Node == n.name {
			return run
		}
	}
	m.t.Fatalf("no run executed on %s", n.name)
	return ""
}

// awaitRemoval waits until no node lists the ID.
func (m *mesh) awaitRemoval(id string) {
	m.t.Helper()
	await(m.t, waitTimeout, func() string {
		for _, n := range m.running() {
			doc, err := n.client.Nodes(m.t.Context())
			if err != nil {
				return err.Error()
			}
			for _, o := range doc.Value.Nodes {
				if o.ID == id {
					return fmt.Sprintf("%s still lists the retired ID as %s, %s", n.name, o.Role, o.State)
				}
			}
		}
		return ""
	})
}

// TestTwoDamagedNodesStayDown damages a majority of the nodes. The rest of the mesh must not be
// changed automatically.
func TestTwoDamagedNodesStayDown(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	run := m.submit(m.nodes[0], "single", "before", "")
	m.value(m.nodes[0], run)
	m.settle(waitTimeout)
	damagedNodes := m.nodes[:2]
	for _, n := range damagedNodes {
		n.hardKill()
		truncateLog(t, n)
	}
	for _, n := range damagedNodes {
		n.start()
	}
	for _, n := range damagedNodes {
		if status := n.wait(t, 2*time.Minute); status != 30 {
			t.Errorf("%s exited with status %d, want 30", n.name, status)
		}
		file := filepath.Join(n.dir, "raft", "log.db")
		last := n.tail(1)
		for _, part := range []string{file + " is damaged", "this node could not do so automatically", "none of them is the leader"} {
			if !strings.Contains(last, part) {
				t.Errorf("the last log line of %s does not contain %q: %s", n.name, part, last)
			}
		}
		if _, err := os.Stat(file); err != nil {
			t.Error(err)
		}
		if moved, err := filepath.Glob(filepath.Join(n.dir, "raft.*")); err != nil || len(moved) > 0 {
			t.Errorf("moved aside: %v, %v", moved, err)
		}
	}
	// The remaining node responds, and reports that it has no quorum.
	if o := m.nodes[2].cli("nodes"); o.status != 0 || !strings.Contains(o.stderr, "no quorum") {
		t.Errorf("nodes: %s", o)
	}
}

// TestSingleDamagedNodeStaysDown checks that a damaged single node exits immediately, because no
// other node has its history.
func TestSingleDamagedNodeStaysDown(t *testing.T) {
	t.Parallel()
	m := startMesh(t, 1)
	n := m.nodes[0]
	m.value(n, m.submit(n, "single", "before", ""))
	n.hardKill()
	truncateLog(t, n)
	n.start()
	if status := n.wait(t, 20*time.Second); status != 30 {
		t.Errorf("status %d, want 30", status)
	}
	if last := n.tail(1); !strings.Contains(last, "it has no address for any other node in its cluster") {
		t.Errorf("last log line: %s", last)
	}
	if _, err := os.Stat(filepath.Join(n.dir, "raft", "log.db")); errors.Is(err, os.ErrNotExist) {
		t.Error("the node's log was moved aside")
	}
}
