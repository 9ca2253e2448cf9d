package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// loopDisk gives a node that has not been added yet its own ext4 file system, or skips the test if
// that is not possible.
func (m *mesh) loopDisk(name string) {
	m.t.Helper()
	if os.Geteuid() != 0 {
		m.t.Skip("mounting a loop device requires root")
	}
	dir := filepath.Join(m.dir, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		m.t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", dir+".img", "512M").CombinedOutput(); err != nil {
		m.t.Skipf("cannot create an ext4 file system here: %v: %s", err, out)
	}
	if err := mountImage(dir); err != nil {
		m.t.Skipf("cannot mount a loop device here: %v", err)
	}
	m.t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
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
func (m *mesh) cutPower() {
	t := m.t
	t.Helper()
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	for _, n := range m.nodes {
		m.hist.nemesis("kill", n)
		n.signal(t, unix.SIGKILL)
	}
	for _, n := range m.nodes {
		<-n.done
		canary, err := os.Create(filepath.Join(n.dir, "unsynced"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err = canary.WriteString("unsynced"); err == nil {
			err = unix.IoctlSetPointerInt(int(canary.Fd()), shutdown, noLogFlush)
		}
		_ = canary.Close() // the file system has been shut down
		if err != nil {
			t.Fatalf("shut down the file system of %s: %v", n.name, err)
		}
	}
	for _, n := range m.nodes {
		await(t, waitTimeout, func() string { // busy until the node's Python processes have exited
			if err := unix.Unmount(n.dir, 0); err != nil {
				return fmt.Sprintf("unmount %s: %v", n.dir, err)
			}
			return ""
		})
		// The mount namespace of a parallel test may keep the shut-down file system alive, and
		// mounting the same image again would reuse it.
		image := n.dir + ".img"
		if out, err := exec.Command("cp", "--sparse=always", image, image+".new").CombinedOutput(); err != nil {
			t.Fatalf("copy the disk of %s: %v: %s", n.name, err, out)
		}
		if err := errors.Join(os.Rename(image+".new", image), mountImage(n.dir)); err != nil {
			t.Fatal(err)
		}
		if data, err := os.ReadFile(filepath.Join(n.dir, "unsynced")); len(data) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("after the simulated power failure, the unsynced file of %s contains %q, %v", n.name, data, err)
		}
	}
}

// TestPowerFailure cuts the power of all nodes under load, twice. Acknowledged runs, large results,
// schedules and their audit log entries survive, and no task runs more often than allowed.
func TestPowerFailure(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	for i := range 3 {
		m.loopDisk(fmt.Sprint("n", i+1))
		m.add("--repo", "flows", "--disk-reserve", "40MiB", "--archive-after", "1s")
	}
	m.ready()
	load, stop := m.startRandomLoad()
	for round := range 2 {
		load.awaitRuns(10)
		token := fmt.Sprint("large", round, strings.Repeat("v", 50_000))
		large := m.submit(m.nodes[round], "single", token, "")
		if _, err := m.result(m.nodes[round], large, waitTimeout); err != nil {
			t.Fatal(err)
		}
		name := func(n *node) string { return fmt.Sprint(n.name, "-", round) }
		for _, n := range m.nodes {
			n.expectCLI("Created", "schedules", "create", name(n), "flows/hello", `"Joe"`, "--cron", "@yearly", "--paused")
		}

		m.cutPower()
		for _, n := range m.nodes {
			n.start()
		}
		m.ready()

		audit, err := m.nodes[0].client.Audit(t.Context(), time.Time{}, "", 1000)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range m.nodes {
			n.expectCLI(token[:1000], "runs", "result", large)
			n.expectCLI(name(n), "schedules", "list")
			if !slices.ContainsFunc(audit.Value.Entries, func(e client.AuditEntry) bool { return e.About["name"] == name(n) }) {
				t.Errorf("the audit log entry for the creation of schedule %s is missing", name(n))
			}
		}
	}
	load.awaitRuns(5)
	stop()
	m.settle(waitTimeout)
	m.verify(false)
}
