//go:build e2e

package faults

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
	"golang.org/x/sys/unix"
)

// loopDisk gives a node that has not been added yet its own ext4 file system, or skips the test if
// that is not possible.
func loopDisk(m *e2e.Mesh, name string) {
	m.T.Helper()
	sandbox.RequireRoot(m.T)
	dir := filepath.Join(m.Dir, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		m.T.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", dir+".img", "512M").CombinedOutput(); err != nil {
		m.T.Skipf("cannot create an ext4 file system here: %v: %s", err, out)
	}
	if err := mountImage(dir); err != nil {
		m.T.Skipf("cannot mount a loop device here: %v", err)
	}
	m.T.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
}

// mountImage mounts dir.img on dir. Periodic journal commits are postponed, so that they do not
// hide a missing fsync.
func mountImage(dir string) error {
	if out, err := exec.Command("mount", "-o", "loop,commit=600", dir+".img", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("mount %s: %w: %s", dir, err, out)
	}
	return nil
}

// cutPower kills all nodes at once, and discards everything that they have not synced. The nodes
// must be on loop disks.
func cutPower(m *e2e.Mesh) {
	t := m.T
	t.Helper()
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	for _, n := range m.Nodes {
		m.History.Nemesis("kill", n)
		n.Signal(t, unix.SIGKILL)
	}
	for _, n := range m.Nodes {
		<-n.Done
		canary, err := os.Create(filepath.Join(n.Dir, "unsynced"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err = canary.WriteString("unsynced"); err == nil {
			err = unix.IoctlSetPointerInt(int(canary.Fd()), shutdown, noLogFlush)
		}
		_ = canary.Close() // the file system has been shut down
		if err != nil {
			t.Fatalf("shut down the file system of %s: %v", n.Name, err)
		}
	}
	for _, n := range m.Nodes {
		e2e.Await(t, e2e.WaitTimeout, func() string { // busy until the node's Python processes have exited
			if err := unix.Unmount(n.Dir, 0); err != nil {
				return fmt.Sprintf("unmount %s: %v", n.Dir, err)
			}
			return ""
		})
		// The mount namespace of a parallel test may keep the shut-down file system alive, and
		// mounting the same image again would reuse it.
		image := n.Dir + ".img"
		if out, err := exec.Command("cp", "--sparse=always", image, image+".new").CombinedOutput(); err != nil {
			t.Fatalf("copy the disk of %s: %v: %s", n.Name, err, out)
		}
		if err := errors.Join(os.Rename(image+".new", image), mountImage(n.Dir)); err != nil {
			t.Fatal(err)
		}
		if data, err := os.ReadFile(filepath.Join(n.Dir, "unsynced")); len(data) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("after the simulated power failure, the unsynced file of %s contains %q, %v", n.Name, data, err)
		}
	}
}

// TestPowerFailure cuts the power of all nodes under load, twice. Acknowledged runs, large results,
// schedules and their audit log entries survive, and no task runs more often than allowed.
func TestPowerFailure(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	for i := range 3 {
		loopDisk(m, fmt.Sprint("n", i+1))
		m.Add("--repo", "flows", "--disk-reserve", "40MiB", "--archive-after", "1s")
	}
	m.Ready()
	load, stop := startRandomLoad(m)
	for round := range 2 {
		load.awaitRuns(10)
		token := fmt.Sprint("large", round, strings.Repeat("v", 50_000))
		large := m.Submit(m.Nodes[round], "single", token, "")
		if _, err := m.Result(m.Nodes[round], large, e2e.WaitTimeout); err != nil {
			t.Fatal(err)
		}
		name := func(n *e2e.Node) string { return fmt.Sprint(n.Name, "-", round) }
		for _, n := range m.Nodes {
			n.ExpectCLI("Created", "schedules", "create", name(n), "flows/hello", `"Joe"`, "--cron", "@yearly", "--paused")
		}

		cutPower(m)
		for _, n := range m.Nodes {
			n.Start()
		}
		m.Ready()

		audit, err := m.Nodes[0].Client.Audit(t.Context(), client.AuditQuery{Limit: 1000})
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range m.Nodes {
			n.ExpectCLI(token[:1000], "runs", "result", large)
			n.ExpectCLI(name(n), "schedules", "list")
			if !slices.ContainsFunc(audit.Value.Entries, func(e client.AuditEntry) bool { return e.About["name"] == name(n) }) {
				t.Errorf("the audit log entry for the creation of schedule %s is missing", name(n))
			}
		}
	}
	load.awaitRuns(5)
	stop()
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
}

// TestPowerFailureKeepsAuditedSubmissions cuts the power before the last audit entries are synced.
func TestPowerFailureKeepsAuditedSubmissions(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	loopDisk(m, "n1")
	n := m.Add("--repo", "flows", "--disk-reserve", "40MiB")
	m.Ready()
	var want []string
	for i := range 20 {
		want = append(want, "allowed "+m.Submit(n, "single", fmt.Sprint("audited", i), ""))
	}
	slices.Sort(want)
	cutPower(m)
	n.Start()
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		audit, err := n.Client.Audit(t.Context(), client.AuditQuery{Limit: 1000})
		if err != nil {
			return err.Error()
		}
		var got []string
		for _, e := range audit.Value.Entries {
			if e.About["target"] == "single" && (e.Outcome == "allowed" || e.Outcome == "unknown") {
				got = append(got, e.Outcome+" "+e.About["runId"])
			}
		}
		if slices.Sort(got); !slices.Equal(slices.Compact(got), want) {
			return fmt.Sprintf("the audit log has %q, want %q", got, want)
		}
		return ""
	})
}
