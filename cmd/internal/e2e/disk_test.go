package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// mountSmallDisk mounts an in-memory disk for a node that has not been added yet, or skips the test
// if that is not possible.
func (m *mesh) mountSmallDisk(name string, mib int) {
	m.t.Helper()
	if os.Geteuid() != 0 {
		m.t.Skip("mounting a separate disk requires root")
	}
	dir := filepath.Join(m.dir, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		m.t.Fatal(err)
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", mib), "tmpfs", dir).CombinedOutput(); err != nil {
		m.t.Skipf("cannot mount an in-memory disk here: %s", out)
	}
	m.t.Cleanup(func() { _ = exec.Command("umount", "-l", dir).Run() })
}

// fillDisk fills the node's disk until the given number of bytes is free. freeDisk reverses this.
func (n *node) fillDisk(freeBytes int64) {
	n.m.t.Helper()
	ballast := filepath.Join(n.dir, "ballast")
	_ = os.Remove(ballast)
	var s syscall.Statfs_t
	if err := syscall.Statfs(n.dir, &s); err != nil {
		n.m.t.Fatal(err)
	}
	f, err := os.Create(ballast)
	if err != nil {
		n.m.t.Fatal(err)
	}
	defer f.Close()
	chunk := make([]byte, 64<<10)
	for size := int64(s.Bavail)*s.Bsize - freeBytes; size > 0; size -= int64(len(chunk)) {
		if _, err := f.Write(chunk[:min(size, int64(len(chunk)))]); err != nil {
			return // the disk is full
		}
	}
}

func (n *node) freeDisk() {
	n.m.t.Helper()
	if err := os.Remove(filepath.Join(n.dir, "ballast")); err != nil {
		n.m.t.Fatal(err)
	}
}

// TestFullDisks fills the disk of one node and then the disks of all nodes: first down to the
// reserve, then completely.
func TestFullDisks(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	const reserve = 40 << 20
	for i := range 3 {
		m.mountSmallDisk(fmt.Sprint("n", i+1), 160)
		m.add("--repo", "flows", "--disk-reserve", "40MiB")
	}
	m.ready()
	runLarge := func(n *node, token string) {
		t.Helper()
		token += strings.Repeat("v", 50_000)
		run := m.submit(n, "single", token, "")
		if _, err := m.result(n, run, waitTimeout); err != nil {
			t.Fatal(err)
		}
		n.expectCLI(token[:1000], "runs", "result", run)
	}
	runLarge(m.nodes[0], "before")

	// Fill the leader's disk: leadership moves to a node with free space, work continues, and bulk
	// data is stored elsewhere.
	oldLeader := m.leader()
	rest := m.others(oldLeader)
	oldLeader.fillDisk(reserve - 5<<20)
	await(t, waitTimeout, func() string {
		if m.leader() == oldLeader {
			return "the node with the full disk is still the leader"
		}
		return ""
	})
	for i, n := range m.nodes {
		runLarge(n, fmt.Sprint("one", i))
		m.submit(n, "parent", fmt.Sprint("p", i), "")
	}
	rest[0].expectCLI(oldLeader.name+`.*alive, disk full`, "nodes")
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("content of a file"), 0o600); err != nil {
		t.Fatal(err)
	}
	if o := oldLeader.cli("blobs", "put", file); o.status == 0 || !strings.Contains(o.stderr, "cannot store a blob: the disk is full: node "+oldLeader.name+" has ") {
		t.Error(o)
	}
	rest[0].expectCLI(`^[0-9a-f]{64}`, "blobs", "put", file)
	m.settle(waitTimeout)

	// Fill all disks: nothing new starts, running work continues, and existing data can be read.
	blockedRun := m.submit(m.nodes[1], "single", "held", "held")
	m.awaitStart("held")
	for _, n := range rest {
		n.fillDisk(reserve - 5<<20)
	}
	for _, n := range m.nodes {
		await(t, waitTimeout, func() string {
			_, err := m.trySubmit(t.Context(), n, "single", fmt.Sprintf("refused%s.%d", n.name, time.Now().UnixNano()), "")
			if err == nil || !strings.Contains(err.Error(), "too few voting nodes have free disk space") {
				return fmt.Sprintf("not refused: %v", err)
			}
			return ""
		})
	}
	m.openGate("held")
	for _, n := range m.nodes {
		m.value(n, blockedRun)
	}
	for _, n := range m.nodes {
		n.freeDisk()
	}
	freedAt := time.Now()
	for _, n := range m.nodes {
		await(t, waitTimeout, func() string {
			if _, err := m.trySubmit(t.Context(), n, "single", fmt.Sprintf("again%s.%d", n.name, time.Now().UnixNano()), ""); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	t.Logf("new runs were accepted by all nodes %s after space was freed", time.Since(freedAt).Round(time.Millisecond))

	// Fill the disks completely, one node at a time: no node dies, and nothing that was
	// acknowledged is lost.
	for i, n := range m.nodes {
		n.fillDisk(0)
		for k := range 20 {
			run, err := m.submitWithFailover(t.Context(), m.others(n), "parent", fmt.Sprintf("last%d.%d", i, k), "")
			if err == nil {
				_, err = m.result(m.others(n)[0], run, waitTimeout)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		// The node reports that it is behind and why, and clients are unaffected.
		await(t, waitTimeout, func() string {
			if err := n.client.Readyz(t.Context()); err == nil || !strings.Contains(err.Error(), "the disk is full") {
				return fmt.Sprintf("%s is ready, or reports a different error: %v", n.name, err)
			}
			return ""
		})
		run := m.submit(n, "single", fmt.Sprint("behind", i), "")
		m.value(n, run)
		n.expectCLI(run, "runs", "list")
		n.freeDisk()
		m.ready()
	}
	for _, n := range m.nodes {
		if starts := n.starts.Load(); starts != 1 {
			t.Errorf("%s was started %d times", n.name, starts)
		}
	}
	runLarge(m.nodes[0], "after")
	m.settle(waitTimeout)
	m.verify(true)
}

// Disks that are too full for the log cost the mesh its quorum, although all nodes are up.
func TestFullDisksAreNamedWithoutQuorum(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	for i := range 3 {
		m.mountSmallDisk(fmt.Sprint("n", i+1), 100)
		m.add("--repo", "flows", "--disk-reserve", "20MiB")
	}
	m.ready()
	for _, n := range m.nodes {
		n.fillDisk(0)
	}
	for range 1000 { // the log has some unused pages
		o := m.nodes[0].cli("events", "send", "paid", strings.Repeat("x", 4000))
		if o.status == 0 {
			continue
		}
		if o.status != 3 || !strings.Contains(o.stderr, "the disk is full on n1, n2, n3") {
			t.Error(o)
		}
		for _, n := range m.nodes {
			n.freeDisk()
		}
		m.ready()
		return
	}
	t.Error("all events were accepted")
}
