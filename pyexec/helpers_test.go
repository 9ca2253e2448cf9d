package pyexec

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

func countOpenFDs(pid int) int {
	fds, _ := os.ReadDir("/proc/" + strconv.Itoa(pid) + "/fd")
	return len(fds)
}

// logRecorder collects what a pool logs about its fork servers.
type logRecorder struct {
	mu  sync.Mutex
	all []string
}

func (l *logRecorder) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Contains(string(b), "no fork server") || strings.Contains(string(b), "cannot fork executions") || strings.Contains(string(b), "memory limits apply") ||
		strings.Contains(string(b), "--limit memory") {
		l.all = append(l.all, strings.TrimSpace(string(b)))
	}
	return len(b), nil
}

func (l *logRecorder) get() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.all...)
}

func TestDeferWarm(t *testing.T) {
	var release func()
	e := newEngine(t, func(c *Config) { c.Warm, c.Executor = 1, "spawn" }, func(p *Pool) { release = p.DeferWarm() })
	e.pool.mu.Lock()
	started := e.pool.starter.starting + len(e.pool.servers.plainServers[0].idle)
	e.pool.mu.Unlock()
	if started > 0 {
		t.Errorf("%d executors were started early", started)
	}
	release()
	e.waitIdle(1)
}

// supportedModes returns the executor modes that the backend has.
func supportedModes(modes ...string) []string {
	return slices.DeleteFunc(modes, func(mode string) bool { return mode == "fork" && !canFork })
}

// newServices returns the services of a pool that has no code and is not started.
func newServices(cfg Config, area workdir.Area) *services {
	return &newPool(cfg, area, &codebase{}).services
}
