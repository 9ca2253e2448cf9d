//go:build e2e

package faults

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
)

// mountSmallDisk mounts an in-memory disk for a node that has not been added yet, or skips the test
// if that is not possible.
func mountSmallDisk(m *e2e.Mesh, name string, mib int) {
	m.T.Helper()
	sandbox.RequireRoot(m.T)
	dir := filepath.Join(m.Dir, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		m.T.Fatal(err)
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", mib), "tmpfs", dir).CombinedOutput(); err != nil {
		m.T.Skipf("cannot mount an in-memory disk here: %s", out)
	}
	m.T.Cleanup(func() { _ = exec.Command("umount", "-l", dir).Run() })
}

// fillDisk fills the node's disk until the given number of bytes is free. freeDisk reverses this.
func fillDisk(n *e2e.Node, freeBytes int64) {
	n.Mesh.T.Helper()
	ballast := filepath.Join(n.Dir, "ballast")
	_ = os.Remove(ballast)
	var s syscall.Statfs_t
	if err := syscall.Statfs(n.Dir, &s); err != nil {
		n.Mesh.T.Fatal(err)
	}
	f, err := os.Create(ballast)
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	defer f.Close()
	chunk := make([]byte, 64<<10)
	for size := int64(s.Bavail)*s.Bsize - freeBytes; size > 0; size -= int64(len(chunk)) {
		if _, err := f.Write(chunk[:min(size, int64(len(chunk)))]); err != nil {
			return // the disk is full
		}
	}
}

func freeDisk(n *e2e.Node) {
	n.Mesh.T.Helper()
	if err := os.Remove(filepath.Join(n.Dir, "ballast")); err != nil {
		n.Mesh.T.Fatal(err)
	}
}

// TestFullDisks fills the disk of one node and then the disks of all nodes: first down to the
// reserve, then completely.
func TestFullDisks(t *testing.T) {
	t.Parallel()
	t.Run("default", func(t *testing.T) { testFullDisks(t, true) })
	t.Run("without task reserves", func(t *testing.T) { testFullDisks(t, false) })
}

func testFullDisks(t *testing.T, hasReserves bool) {
	t.Parallel()
	m := e2e.NewMesh(t)
	const reserve = 40 << 20
	for i := range 3 {
		mountSmallDisk(m, fmt.Sprint("n", i+1), 160)
		m.Add("--repo", "flows", "--disk-reserve", "40MiB", fmt.Sprint("--no-task-reserves=", !hasReserves))
	}
	m.Ready()
	runLarge := func(n *e2e.Node, token string) {
		t.Helper()
		token += strings.Repeat("v", 50_000)
		run := m.Submit(n, "single", token, "")
		if _, err := m.Result(n, run, e2e.WaitTimeout); err != nil {
			t.Fatal(err)
		}
		n.ExpectCLI(token[:1000], "runs", "result", run)
	}
	runLarge(m.Nodes[0], "before")

	// Fill the leader's disk: leadership moves to a node with free space, work continues, and bulk
	// data is stored elsewhere.
	oldLeader := m.Leader()
	rest := m.Others(oldLeader)
	fillDisk(oldLeader, reserve-5<<20)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.Leader() == oldLeader {
			return "the node with the full disk is still the leader"
		}
		return ""
	})
	for i, n := range m.Nodes {
		runLarge(n, fmt.Sprint("one", i))
		m.Submit(n, "parent", fmt.Sprint("p", i), "")
	}
	rest[0].ExpectCLI(oldLeader.Name+`.*alive, disk full`, "nodes")
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("content of a file"), 0o600); err != nil {
		t.Fatal(err)
	}
	if o := oldLeader.CLI("blobs", "put", file); o.Status == 0 || !strings.Contains(o.Stderr, "cannot store a blob: the disk is full: node "+oldLeader.Name+" has ") {
		t.Error(o)
	}
	rest[0].ExpectCLI(`^[0-9a-f]{64}`, "blobs", "put", file)
	m.Settle(e2e.WaitTimeout)

	// Fill all disks: nothing new starts, running work continues, and existing data can be read.
	blockedRun := m.Submit(m.Nodes[1], "single", "held", "held")
	m.AwaitStart("held")
	for _, n := range rest {
		fillDisk(n, reserve-5<<20)
	}
	for _, n := range m.Nodes {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			_, err := m.TrySubmit(t.Context(), n, "single", fmt.Sprintf("refused%s.%d", n.Name, time.Now().UnixNano()), "")
			if err == nil || !strings.Contains(err.Error(), "too few voting nodes have free disk space") {
				return fmt.Sprintf("not refused: %v", err)
			}
			return ""
		})
	}
	m.OpenGate("held")
	for _, n := range m.Nodes {
		m.Value(n, blockedRun)
	}
	for _, n := range m.Nodes {
		freeDisk(n)
	}
	freedAt := time.Now()
	for _, n := range m.Nodes {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if _, err := m.TrySubmit(t.Context(), n, "single", fmt.Sprintf("again%s.%d", n.Name, time.Now().UnixNano()), ""); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	t.Logf("new runs were accepted by all nodes %s after space was freed", time.Since(freedAt).Round(time.Millisecond))

	// Fill the disks completely, one node at a time: no node dies, and nothing that was
	// acknowledged is lost.
	for i, n := range m.Nodes {
		fillDisk(n, 0)
		for k := range 20 {
			run, err := m.SubmitWithFailover(t.Context(), m.Others(n), "parent", fmt.Sprintf("last%d.%d", i, k), "")
			if err == nil {
				_, err = m.Result(m.Others(n)[0], run, e2e.WaitTimeout)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		// Unless it has allocated space for its log, the node reports that it is behind and why. Clients
		// are unaffected.
		e2e.Await(t, e2e.WaitTimeout, func() string {
			err := n.Client.Readyz(t.Context())
			if isBehind := err != nil && strings.Contains(err.Error(), "the disk is full"); !isBehind && !hasReserves {
				return fmt.Sprintf("%s is ready, or reports a different error: %v", n.Name, err)
			}
			return ""
		})
		run := m.Submit(n, "single", fmt.Sprint("behind", i), "")
		m.Value(n, run)
		n.ExpectCLI(run, "runs", "list")
		freeDisk(n)
		m.Ready()
	}
	for _, n := range m.Nodes {
		if starts := n.Starts.Load(); starts != 1 {
			t.Errorf("%s was started %d times", n.Name, starts)
		}
	}
	runLarge(m.Nodes[0], "after")
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}

// Disks that are too full for the log cost the mesh its quorum, although all nodes are up.
func TestFullDisksAreNamedWithoutQuorum(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	for i := range 3 {
		mountSmallDisk(m, fmt.Sprint("n", i+1), 100)
		m.Add("--repo", "flows", "--disk-reserve", "20MiB", "--no-task-reserves")
	}
	m.Ready()
	for _, n := range m.Nodes {
		fillDisk(n, 0)
	}
	for range 1000 { // the log has some unused pages
		o := m.Nodes[0].CLI("events", "send", "paid", strings.Repeat("x", 4000))
		if o.Status == 0 {
			continue
		}
		if o.Status != 3 || !strings.Contains(o.Stderr, "the disk is full on n1, n2, n3") {
			t.Error(o)
		}
		for _, n := range m.Nodes {
			freeDisk(n)
		}
		m.Ready()
		return
	}
	t.Error("all events were accepted")
}

// The space that is allocated in advance lets the log grow on a disk that another program has filled.
func TestLogOutlastsFullDisk(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	mountSmallDisk(m, "n1", 200)
	n := m.Add("--disk-reserve", "64MiB")
	m.Ready()
	fillDisk(n, 0)
	for i := range 100 {
		n.ExpectOutput(0, "", "events", "send", fmt.Sprint("paid", i), strings.Repeat("x", 3000))
	}
}
