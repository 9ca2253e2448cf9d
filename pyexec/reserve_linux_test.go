//go:build !portable

package pyexec

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// The executors are in a cgroup like that of a Kubernetes container: they get no cgroups of their
// own, and at the limit the kernel kills all of them, and the supervisor.
func TestMemoryReserveInCgroup(t *testing.T) {
	container := filepath.Join(requireCgroups(t).Dir, "coflux-test-"+rand.Text())
	if err := os.Mkdir(container, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.Remove(container) })
	set := func(dir, file, value string) {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(value), 0); err != nil {
			t.Fatal(err)
		}
	}
	set(container, "memory.max", "240M")
	set(container, "memory.oom.group", "1")
	own, _ := os.ReadFile("/proc/self/cgroup")
	_, ownPath, _ := strings.Cut(strings.TrimSpace(string(own)), "0::")
	set(container, "cgroup.procs", strconv.Itoa(os.Getpid())) // for the supervisor to inherit
	e := newEngine(t, func(c *Config) { c.Modules, c.Reserves.Memory = []string{"limited"}, 128<<20 },
		func(p *Pool) { p.openGroups = func() confine.Groups { return confine.Groups{Reason: "read-only"} } })
	set(filepath.Join("/sys/fs/cgroup", ownPath), "cgroup.procs", strconv.Itoa(os.Getpid()))

	dir := t.TempDir()
	bystander := e.start(protocol.Job{Module: "limited", Target: "hold_until_gate", Arguments: values(t, dir)})
	waitPids(t, filepath.Join(dir, "pids"))
	for name, targets := range map[string][]string{
		"one task":           {"grow"},
		"several tasks":      {"grow", "grow", "grow"},
		"small subprocesses": {"grow_in_children"},
	} {
		var hosts []*testHost
		for _, target := range targets {
			hosts = append(hosts, e.start(protocol.Job{Module: "limited", Target: target}))
		}
		for _, h := range hosts {
			if got := h.wait(t).summary(); !strings.Contains(got, "out of memory: less than --memory-reserve") {
				t.Fatalf("%s: %s", name, got)
			}
		}
	}
	write(t, filepath.Join(dir, "gate"), "")
	if got := bystander.wait(t).summary(); got != "terminated 5" {
		t.Errorf("the smaller task: %s", got)
	}
}
