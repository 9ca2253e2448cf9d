package localmesh

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/coflux-mesh/coflux/cmd/internal/daemon"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/testpython"
)

// TestMain lets the test binary act as a node, because a mesh runs the executable that starts it.
func TestMain(m *testing.M) {
	if supervisor.Main() {
		return
	}
	if filepath.Base(os.Args[0]) == "coflux" {
		DieWithParent()
		os.Exit(daemon.Main("coflux node", os.Args[2:], os.LookupEnv, os.Stdout, os.Stderr))
	}
	goleak.VerifyTestMain(testpython.Wrap(m))
}

func writeModule(t *testing.T, source string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "flows.py"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

const flows = "from coflux import workflow\n\n@workflow()\ndef empty():\n    pass\n"

func start(t *testing.T, cfg Config) *Mesh {
	t.Helper()
	cfg.DrainTimeout = 5 * time.Second
	m, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, n := range m.Nodes {
			if t.Failed() {
				t.Logf("%s:\n%s", n.Name, n.Tail(30))
			}
		}
		_ = m.Stop(context.Background(), false)
	})
	return m
}

// If another program takes a port at the last moment, startup is only delayed.
func TestPortInUse(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	occupied, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer occupied.Close()
	calls := 0
	m, err := startOn(Config{Nodes: 2, DrainTimeout: 5 * time.Second}, func(cfg Config, i int) (ports, error) {
		p, err := choosePorts(cfg, i)
		if calls++; calls == 2 {
			p.peer = occupied.Addr().(*net.TCPAddr).Port
		}
		return p, err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := m.Stop(context.Background(), false); err != nil {
			t.Error(err)
		}
	}()
	if err := m.Ready(t.Context(), 60*time.Second); err != nil {
		t.Fatal(err)
	}
	if calls != 4 || len(m.Nodes) != 2 {
		t.Errorf("ports were chosen %d times for %d nodes", calls, len(m.Nodes))
	}
}

func TestMeshStartsAndStops(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	m := start(t, Config{Nodes: 1, Repos: []string{"flows"}, Path: []string{writeModule(t, flows)}})
	if err := m.Ready(t.Context(), 30*time.Second); err != nil {
		t.Fatal(err)
	}
	leader, other, err := m.Leader(t.Context())
	if err != nil || leader != m.Nodes[0] || other != leader {
		t.Fatalf("leader %v, other %v, %v", leader, other, err)
	}
	if err := m.Stop(t.Context(), false); err != nil {
		t.Error(err)
	}
	if err := m.Stop(t.Context(), false); err != nil {
		t.Errorf("second Stop: %v", err)
	}
	if _, err := os.Stat(m.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory still exists: %v", err)
	}
	if err := syscall.Kill(leader.PID(), 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("the process is still running: %v", err)
	}
}

func TestReadyReportsCauseOfFailure(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	broken := writeModule(t, "import no_such_module\n")
	m := start(t, Config{Nodes: 1, Repos: []string{"flows"}, Path: []string{broken}, Reload: true}) // without Reload the node exits
	if err := m.Ready(t.Context(), 30*time.Second); err != nil {
		t.Errorf("broken module that is not required: %v", err)
	}

	m = start(t, Config{Nodes: 1, Repos: []string{"flows"}, Required: []string{"flows"}, Path: []string{broken}})
	if err := m.Ready(t.Context(), 30*time.Second); err == nil || !strings.Contains(err.Error(), "no_such_module") {
		t.Errorf("required module that fails to load: %v", err)
	}

	empty := writeModule(t, "")
	m = start(t, Config{Nodes: 1, Repos: []string{"flows"}, Path: []string{empty}})
	if err := m.Ready(t.Context(), 30*time.Second); err != nil {
		t.Errorf("empty module that is not required: %v", err)
	}
	m = start(t, Config{Nodes: 1, Repos: []string{"flows"}, Required: []string{"flows"}, Path: []string{empty}})
	if err := m.Ready(t.Context(), 30*time.Second); err == nil || !strings.Contains(err.Error(), "has no tasks or workflows") {
		t.Errorf("empty required module: %v", err)
	}

	m = start(t, Config{Nodes: 1, Repos: []string{"not a module"}})
	err := m.Ready(t.Context(), 30*time.Second)
	if err == nil || !strings.Contains(err.Error(), "exit status 64") || !strings.Contains(err.Error(), "not a valid Python module") {
		t.Errorf("node that fails to start: %v", err)
	}
}

func TestPorts(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	occupiedPort := l.Addr().(*net.TCPAddr).Port
	if _, err := choosePorts(Config{BasePort: occupiedPort - 4}, 1); err == nil || !strings.Contains(err.Error(), "is in use") { // another program may hold an adjacent port
		t.Errorf("port in use: %v", err)
	}
	p, err := choosePorts(Config{}, 0)
	if err != nil || p.http < firstPort || p.http > lastPort || p.gossip != p.http+1 || p.peer != p.http+2 {
		t.Errorf("%+v, %v", p, err)
	}
	if _, err := Start(Config{Nodes: 0}); err == nil {
		t.Error("Start with zero nodes succeeded, want an error")
	}
}

// A package counts as served if any of its modules is served.
func TestServes(t *testing.T) {
	t.Parallel()
	targets := map[string][]string{"shop.flows": {"ship"}, "shopping": {"list"}, "empty": nil}
	for repo, want := range map[string]bool{"shop": true, "shop.flows": true, "shopping": true, "shop.f": false, "list": false, "empty": false} {
		if got := serves(targets, repo); got != want {
			t.Errorf("serves(%q) = %t, want %t", repo, got, want)
		}
	}
}
