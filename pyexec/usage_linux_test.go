//go:build !portable

package pyexec

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"golang.org/x/sys/unix"
)

// measureUsage runs a target of the "resource_usage" module and returns the usage that the Host had
// received when the result arrived.
func (e *engine) measureUsage(t *testing.T, target string, arguments ...any) protocol.Usage {
	t.Helper()
	h := e.start(protocol.Job{Module: "resource_usage", Target: target, Arguments: values(t, arguments...)})
	<-h.resultReady
	if target != "reused_process" {
		e.pool.Kill(h.id)
	}
	h.wait(t)
	if len(h.usages) == 0 {
		t.Fatalf("%s reported no usage: %s", target, h.summary())
	}
	return h.usages[0]
}

func newUsageEngine(t *testing.T, groups confine.Groups) *engine {
	return newEngine(t, func(c *Config) { c.Modules, c.Executor, c.MaxIdle = []string{"resource_usage"}, modePreloaded, 1 }, func(p *Pool) { p.openGroups = func() confine.Groups { return groups } })
}

func TestUsage(t *testing.T) {
	t.Parallel()
	checkUsage(t, confine.Groups{Reason: "cgroups are unavailable"})
}

func TestUsageInCgroups(t *testing.T) { checkUsage(t, requireCgroups(t)) }

// checkUsage checks the reported usage. Memory that the module allocated at import time, and the
// page cache, are not charged to any execution.
func checkUsage(t *testing.T, groups confine.Groups) {
	const mib = 1 << 20
	e, hasCgroup := newUsageEngine(t, groups), groups.Dir != ""
	for target, c := range map[string]struct {
		minimum, maximum int64 // MiB
		cpu              time.Duration
		exact            bool
	}{
		"spike":    {195, 235, 250 * time.Millisecond, true},
		"children": {240, 350, 800 * time.Millisecond, true},
		"crash":    {195, 235, 250 * time.Millisecond, true},
		"files":    {0, 35, 0, false},
	} {
		if target == "files" && tempDirIsTmpfs(t) {
			continue
		}
		u := e.measureUsage(t, target)
		if u.Memory < c.minimum*mib || u.Memory > c.maximum*mib || u.CPU < c.cpu || u.Exact != (c.exact && hasCgroup) {
			t.Errorf("%s: %d MiB, %+v", target, u.Memory/mib, u)
		}
		if target == "files" && (u.Read/mib != 200 || u.Written/mib != 200) {
			t.Errorf("%s read %d MiB and wrote %d", target, u.Read/mib, u.Written/mib)
		}
	}
	first, second, third := e.measureUsage(t, "reused_process", 100, 0.5), e.measureUsage(t, "reused_process", 1, 0), e.measureUsage(t, "reused_process", 150, 0)
	if first.Memory < 95*mib || second.Memory > 0 || third.Memory < 145*mib || third.Exact || second.CPU >= first.CPU {
		t.Errorf("calls in one process: %+v, %+v, %+v", first, second, third)
	}
}

// tempDirIsTmpfs reports whether temporary files are on tmpfs, where they do not count as cache.
func tempDirIsTmpfs(t *testing.T) bool {
	var stat unix.Statfs_t
	return unix.Statfs(t.TempDir(), &stat) == nil && stat.Type == unix.TMPFS_MAGIC
}

func TestCgroupWeights(t *testing.T) {
	groups := requireCgroups(t)
	controllers, _ := os.ReadFile(filepath.Join(groups.Dir, "cgroup.subtree_control"))
	if !slices.Contains(strings.Fields(string(controllers)), "cpu") {
		t.Skip("the cgroup has no CPU controller")
	}
	if got := newUsageEngine(t, groups).start(protocol.Job{Module: "resource_usage", Target: "cpu_weight"}).wait(t).summary(); got != "terminated 200" {
		t.Error(got)
	}
}

// A cgroup that is used only for accounting does not kill the background processes of a shell
// command.
func TestBackgroundInCgroups(t *testing.T) {
	requireCgroups(t)
	forEachMode(t, testBackground)
}
