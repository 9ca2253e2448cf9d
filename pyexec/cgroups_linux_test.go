//go:build !portable

package pyexec

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/hashicorp/go-hclog"
)

// requireCgroups skips the test if cgroups cannot be created here. COFLUX_TEST_CGROUPS=required
// forbids skipping.
func requireCgroups(t *testing.T) confine.Groups {
	t.Helper()
	g := confine.OpenGroups()
	if g.Dir == "" {
		if os.Getenv("COFLUX_TEST_CGROUPS") == "required" {
			t.Fatal(g.Reason)
		}
		t.Skip("cgroups cannot be created here: " + g.Reason)
	}
	return g
}

// The memory limit applies to all of an execution's processes combined, wherever they have moved.
func TestCombinedMemoryLimit(t *testing.T) {
	requireCgroups(t)
	forEachMode(t, combinedMemoryLimit)
}

func combinedMemoryLimit(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, func(c *Config) { setMode(c); c.Modules = []string{"limited"} })
	if e.pool.codebases.own.code.generation == 0 { // the limits of targets are known after discovery
		if _, err := e.pool.Catalog.Discover(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		processes, size int
		want            string
	}{
		{2, 20, `terminated ["allocated\n","allocated\n"]`},
		{4, 60, "terminated internal EOF: the process ended without a result (killed by signal 9, killed: together with its subprocesses, it exceeded its memory limit of 128 MiB)"},
	} {
		h := e.start(protocol.Job{Module: "limited", Target: "allocate_in_children", Arguments: []protocol.Value{protocol.Inline([]byte(strconv.Itoa(c.processes))), protocol.Inline([]byte(strconv.Itoa(c.size)))}})
		if got := h.wait(t).summary(); got != c.want {
			t.Errorf("%d processes of %d MiB each: %s\nwant %s", c.processes, c.size, got, c.want)
		}
	}
	if remaining := e.groups(); len(remaining) > 0 {
		t.Errorf("leftover cgroups: %v", remaining)
	}
}

// groups returns the cgroups of the engine's executors.
func (e *engine) groups() []string {
	dirs, err := filepath.Glob(filepath.Join(e.pool.cgroups.groups.Dir, "coflux-executor-"+strings.ReplaceAll(e.pool.cfg.BootID, "/", "-")+"-*"))
	if err != nil {
		e.t.Fatal(err)
	}
	return dirs
}

// If no cgroup can be created, an execution with a limit still runs, and this is reported once.
func TestNoCgroups(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		groups confine.Groups
		want   string
	}{
		"none":    {confine.Groups{Reason: "not available"}, `reason="not available"`},
		"refused": {confine.Groups{Dir: t.TempDir()}, `/memory.max: no such file or directory"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			logged := &logRecorder{}
			e := newEngine(t, func(cfg *Config) {
				cfg.Modules, cfg.Limits = []string{"limited"}, confine.Limits{Memory: 1 << 30}
				cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: logged})
			}, func(p *Pool) { p.openGroups = func() confine.Groups { return c.groups } })
			for range 2 {
				if h := e.start(protocol.Job{Module: "limited", Target: "child"}).wait(t); !strings.HasPrefix(h.summary(), "terminated \"") {
					t.Error(h.summary())
				}
			}
			got := logged.get()
			if len(got) != 1 || !strings.Contains(got[0], "memory limits apply to each process of an execution separately, not to their total") || !strings.Contains(got[0], c.want) {
				t.Errorf("logged %q", got)
			}
			if leftover, _ := os.ReadDir(c.groups.Dir); c.groups.Dir != "" && len(leftover) > 0 {
				t.Errorf("left behind: %v", leftover)
			}
		})
	}
}
