package node

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/testkit/datadir"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/testpython"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	if supervisor.Main() {
		return
	}
	if err := flag.Set("test.parallel", "6"); err != nil { // the tests mostly wait for other processes
		panic(err)
	}
	code := testpython.Wrap(m).Run()
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// startNode runs a real node on loopback with free ports.
func startNode(t *testing.T, name string, configure func(*config.Config)) *Node {
	t.Helper()
	heavy.Skip(t, "TestSingleNodeRunsWorkflow")
	cfg := config.Default()
	cfg.Name, cfg.DataDir = name, filepath.Join(t.TempDir(), name)
	cfg.GossipPort, cfg.PeerPort, cfg.HTTPPort, cfg.Concurrency = 0, 0, 0, 4
	cfg.DrainTimeout = 2 * time.Second
	cfg.ReaderGrace = 100 * time.Millisecond
	datadir.Seed(t, cfg.DataDir)
	configure(&cfg)
	n, err := New(cfg, hclog.New(&hclog.LoggerOptions{Name: name, Output: testWriter{t}, Level: hclog.Debug}))
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Stop(context.Background()) })
	return n
}

type testWriter struct{ t *testing.T }

func (w testWriter) Write(p []byte) (int, error) {
	if flag.Lookup("test.v").Value.String() == "true" { // but not for go test -json
		fmt.Print(string(p))
	}
	return len(p), nil
}

// module writes a Python module to a new directory and returns the directory.
func module(t *testing.T, name, code string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name+".py"), []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// retryUntilLeader retries call while there is no leader, as clients do. On a busy machine, an
// election can take longer than the node's timeout.
func retryUntilLeader[T any](ctx context.Context, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		result, err := call(ctx)
		var refused *apitype.Error
		transient := errors.As(err, &refused) && (refused.Code == apitype.CodeNoQuorum || refused.Code == apitype.CodeBehind)
		if !transient || !clock.Sleep(ctx, 20*time.Millisecond) {
			return result, err
		}
	}
}

// decideWithRetry sends a request to the leader, retrying until one is elected.
func decideWithRetry(ctx context.Context, n *Node, r core.Request) (core.Reply, error) {
	return retryUntilLeader(ctx, func(ctx context.Context) (core.Reply, error) { return n.router.Decide(ctx, r) })
}

// submit starts a run and waits for its outcome.
func submit(t *testing.T, n *Node, module, target string, args ...string) *state.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	// On a busy machine, the agent may not have created the workspace yet. If the workspace already
	// exists, this request is refused.
	_, _ = decideWithRetry(ctx, n, &workspaces.CreateWorkspace{RequestID: ulid.Make().String(), Project: "default", Name: "default"})
	view, err := retryUntilLeader(ctx, n.router.LinearizableView)
	if err != nil {
		t.Fatal(err)
	}
	r := &core.SubmitRun{RequestID: ulid.Make().String(), Workspace: view.WorkspaceByName("default", "default").ID, Module: module, Target: target}
	for _, a := range args {
		r.Arguments = append(r.Arguments, state.Value{Data: []byte(a)})
	}
	reply, err := decideWithRetry(ctx, n, r)
	if err != nil || reply.Err != nil {
		t.Fatal(err, reply.Err)
	}
	id, _ := state.ParseExecutionID(reply.Response.IDs().ExecutionID)
	for {
		view := n.store.View().Watching()
		if result := query.Outcome(view, id); result != nil {
			return result
		}
		if err := view.Changed().Wait(ctx); err != nil {
			for e := range n.store.View().RunExecutions(id.Run, 0) {
				t.Logf("%s session=%q result=%v", e.ID(), e.Session, e.Result)
			}
			t.Fatalf("run %s has no result: %v", id, err)
		}
	}
}

const greetings = `
from coflux import task, workflow

@task()
def build_greeting(name):
    return f"Hello, {name}!"

@workflow()
def my_workflow(name):
    print(build_greeting(name))
    return "done"

@task()
def recurse(n):
    return 0 if n == 0 else 1 + recurse(n - 1)

@workflow()
def deep(n):
    return recurse(n)

@workflow()
def fails():
    raise ValueError("no")
`

func TestSingleNodeRunsWorkflow(t *testing.T) {
	t.Parallel()
	dir := module(t, "greetings", greetings)
	n := startNode(t, "one", func(c *config.Config) {
		c.Repos = []string{"greetings"}
		c.Path = []string{dir}
	})
	for range 3 {
		start := time.Now()
		r := submit(t, n, "greetings", "my_workflow", `"Joe"`)
		if r.Type != state.ResultValue || string(r.Value.Data) != `"done"` {
			t.Fatalf("%v %+v", r.Type, r.Error)
		}
		t.Log(time.Since(start))
	}
	if r := submit(t, n, "greetings", "fails"); r.Type != state.ResultError || r.Error.Message != "no" {
		t.Errorf("%v %+v", r.Type, r.Error)
	}
}

func TestOneSlotRunsDeeplyNestedCalls(t *testing.T) {
	t.Parallel()
	dir := module(t, "greetings", greetings)
	n := startNode(t, "one", func(c *config.Config) {
		c.Repos = []string{"greetings"}
		c.Path = []string{dir}
		c.Concurrency = 1
	})
	r := submit(t, n, "greetings", "deep", "50")
	if r.Type != state.ResultValue || string(r.Value.Data) != "50" {
		t.Fatalf("%v %+v %+v", r.Type, r.Error, r.Value)
	}
}
