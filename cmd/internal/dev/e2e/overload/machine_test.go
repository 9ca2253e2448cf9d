//go:build e2e

package overload

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"golang.org/x/sys/unix"
)

const cgroupRoot = "/sys/fs/cgroup"

var (
	// delegated reports whether the nodes get cgroups of their own, as under systemd.
	delegated = os.Getenv("COFLUX_TEST_CGROUPS") == "required"
	// emulated reports whether this is User-mode Linux, which is too slow for Raft even when idle. The
	// mesh then has one node.
	emulated = os.Getenv("COFLUX_TEST_EMULATED") != ""
)

// machine models a small server for an ordinary user: 1 GiB of memory, 512 processes, a disk of 900 MiB
// that writes 125 MB/s, and a third of a core.
type machine struct {
	t      *testing.T
	uid    int
	disk   string // the mount point
	device string // major:minor
	groups []string
}

func run(t *testing.T, argv ...string) {
	t.Helper()
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(argv, " "), err, out)
	}
}

func newMachine(t *testing.T, dir string, number int) *machine {
	m := &machine{t: t, uid: 61000 + number, disk: filepath.Join(dir, "disk"+strconv.Itoa(number))}
	image := m.disk + ".img"
	run(t, "mkdir", m.disk)
	run(t, "truncate", "-s", "900M", image)
	run(t, "mkfs.ext4", "-q", "-F", "-m", "0", image)
	run(t, "mount", "-o", "loop", image, m.disk)
	t.Cleanup(func() { _ = unix.Unmount(m.disk, unix.MNT_DETACH) })
	m.device = m.ownDevice()
	run(t, "install", "-d", "-o", strconv.Itoa(m.uid), m.disk, m.disk+"/tmp")
	// The program is on this disk and not cached, so that its pages count as the machine's memory.
	run(t, "install", e2e.Bin+"/coflux-node", m.disk)
	run(t, "sync", "-f", m.disk)
	run(t, "dd", "if="+m.disk+"/coflux-node", "iflag=nocache", "count=0")
	if _, err := os.Stat(cgroupRoot + "/cgroup.controllers"); err == nil {
		m.addGroup("", "memory.max=1G", "pids.max=512", "cpu.weight=800", "io.max="+m.device+" rbps=125000000 wbps=125000000 riops=3000")
	} else {
		m.addGroup("memory", "memory.limit_in_bytes=1G")
		m.addGroup("pids", "pids.max=512")
		m.addGroup("cpu", "cpu.shares=8192")
		m.addGroup("blkio", "blkio.throttle.read_bps_device="+m.device+" 125000000", "blkio.throttle.write_bps_device="+m.device+" 125000000", "blkio.throttle.read_iops_device="+m.device+" 3000")
	}
	if delegated {
		run(t, "chown", "-R", strconv.Itoa(m.uid), m.groups[0])
	}
	return m
}

// ownDevice returns the device of the disk. It ends the test unless that is the test's own loop device.
func (m *machine) ownDevice() string {
	var stat unix.Stat_t
	if err := unix.Stat(m.disk, &stat); err != nil {
		m.t.Fatal(err)
	}
	device := fmt.Sprintf("%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev))
	if file, _ := os.ReadFile("/sys/dev/block/" + device + "/loop/backing_file"); strings.TrimSpace(string(file)) != m.disk+".img" {
		m.t.Fatalf("%s is not the test's own loop mount", m.disk)
	}
	return device
}

// addGroup creates a cgroup, in version 1 below the test's own. controller is "" for version 2.
func (m *machine) addGroup(controller string, settings ...string) {
	own, _ := os.ReadFile("/proc/self/cgroup")
	parent := cgroupRoot
	for line := range strings.Lines(string(own)) {
		if fields := strings.SplitN(strings.TrimSpace(line), ":", 3); controller != "" && strings.Contains(","+fields[1]+",", ","+controller+",") {
			parent = filepath.Join(cgroupRoot, controller, fields[2])
		}
	}
	dir := filepath.Join(parent, "coflux-test-"+rand.Text())
	if err := os.Mkdir(dir, 0o755); err != nil {
		m.t.Skipf("cannot create a cgroup: %v", err)
	}
	m.groups = append(m.groups, dir)
	m.t.Cleanup(func() { m.removeGroup(dir) })
	for _, setting := range settings {
		file, value, _ := strings.Cut(setting, "=")
		if err := os.WriteFile(filepath.Join(dir, file), []byte(value), 0); err != nil {
			m.t.Skipf("cannot limit a cgroup: %v", err)
		}
	}
}

// removeGroup kills the processes in one of the test's cgroups, and removes it.
func (m *machine) removeGroup(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			m.removeGroup(filepath.Join(dir, e.Name()))
		}
	}
	e2e.Await(m.t, e2e.WaitTimeout, func() string {
		pids, _ := os.ReadFile(dir + "/cgroup.procs")
		for text := range strings.FieldsSeq(string(pids)) {
			if pid, _ := strconv.Atoi(text); pid > 0 {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		if err := os.Remove(dir); err != nil && !os.IsNotExist(err) {
			return err.Error()
		}
		return ""
	})
}

// program returns a script that runs a node on the machine.
func (m *machine) program() string {
	var cpus unix.CPUSet
	_ = unix.SchedGetaffinity(0, &cpus)
	cpu := 0
	for i := range 8 * runtime.NumCPU() {
		if cpus.IsSet(i) {
			cpu = i
		}
	}
	script := "#!/bin/sh -e\n"
	for _, dir := range m.groups {
		script += "echo $$ >" + dir + "/cgroup.procs\n"
	}
	script += fmt.Sprintf("export HOME=%[1]s TMPDIR=%[1]s/tmp OVERLOAD_DISK=%[1]s PATH=/usr/bin:/bin\numask 0\n", m.disk)
	script += fmt.Sprintf("exec taskset -c %d setpriv --reuid %[2]d --regid %[2]d --clear-groups %s/coflux-node \"$@\"\n", cpu, m.uid, m.disk)
	if err := os.WriteFile(m.disk+".sh", []byte(script), 0o755); err != nil {
		m.t.Fatal(err)
	}
	return m.disk + ".sh"
}

// freezeDisk makes all writes to the disk hang until thaw is called.
func (m *machine) freezeDisk() (thaw func()) {
	m.ownDevice()
	thaw = func() { _ = exec.Command("fsfreeze", "--unfreeze", m.disk).Run() }
	m.t.Cleanup(thaw)
	run(m.t, "fsfreeze", "--freeze", m.disk)
	return thaw
}
