package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/testkit"
)

// deployVersion deploys the module shop through n. Its helper module contains the given version.
func deployVersion(t *testing.T, n *Node, version, previousVersions string) (*client.Client, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"helper.py": "version = " + version, "shop.py": `
import os, time, helper
from coflux import task, workflow

@task()
def part():
    return helper.version

@workflow()
def flow(gate):
    first = part()
    while gate and not os.path.exists(gate):
        time.sleep(0.02)
    return [helper.version, first, part()]
`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	packed, err := bundle.Pack(dir, bundle.Options{})
	if err != nil {
		t.Fatal(err)
	}
	c := &client.Client{Base: "http://" + n.HTTPAddress()}
	if _, err := c.PutBlob(t.Context(), packed.Content); err != nil {
		t.Fatal(err)
	}
	_, err = c.Deploy(t.Context(), defaultWorkspaceID(t, n), client.Deploy{Name: "shop", Bundle: packed.Key, Modules: []string{"shop"}, Expects: len(previousVersions)})
	return c, err
}

func defaultWorkspaceID(t *testing.T, n *Node) string {
	t.Helper()
	view, err := retryUntilLeader(t.Context(), n.router.LinearizableView)
	if err != nil {
		t.Fatal(err)
	}
	return view.WorkspaceByName("default", "default").ID
}

// Nodes without modules of their own serve deployed code, including nodes that join later. Runs
// keep the version that they started with.
func TestDeployedCodeReachesAllNodes(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	join := func(name string) {
		nodes = append(nodes, startNode(t, name, func(c *config.Config) {
			if len(nodes) > 0 {
				c.Join = []string{nodes[0].GossipAddress()}
			}
		}))
	}
	for _, name := range []string{"a", "b", "c"} {
		join(name)
	}
	checkResult := func(n *Node, want string) {
		t.Helper()
		if r := submit(t, n, "shop", "flow", "0"); r.Type != state.ResultValue || string(r.Value.Data) != want {
			t.Errorf("%v %+v %+v, want %s", r.Type, r.Error, r.Value, want)
		}
	}
	waitServed := func(c *client.Client) {
		t.Helper()
		testkit.Eventually(t, 60*time.Second, "all nodes serve the current version", func() bool {
			doc, err := c.Deployments(t.Context(), defaultWorkspaceID(t, nodes[0]))
			ready := 0
			for _, reason := range doc.Value["shop"].Nodes {
				if reason == "" {
					ready++
				}
			}
			return err == nil && ready == len(nodes)
		})
	}
	if _, err := deployVersion(t, nodes[1], "1", ""); err != nil {
		t.Fatal(err)
	}
	checkResult(nodes[0], "[1,1,1]")

	slow := make(chan *state.Result, 1)
	gate := filepath.Join(t.TempDir(), "gate")
	go func() { slow <- submit(t, nodes[0], "shop", "flow", strconv.Quote(gate)) }()
	testkit.Eventually(t, 30*time.Second, "the slow run has started", func() bool {
		return len(nodes[0].store.View().CodeInUse(defaultWorkspaceID(t, nodes[0]))) > 0
	})
	c, err := deployVersion(t, nodes[2], "2", "1")
	if err != nil {
		t.Fatal(err)
	}
	checkResult(nodes[0], "[2,2,2]")
	if _, err := deployVersion(t, nodes[0], "3", "1"); !client.IsCode(err, client.CodeDeployedMeanwhile) {
		t.Errorf("the second deployer got %v", err)
	}
	if _, err := deployVersion(t, nodes[0], "nothing", "12"); !client.IsCode(err, client.CodeImportFailed) || !strings.Contains(err.Error(), "nothing") {
		t.Errorf("broken code: %v", err)
	}
	join("d")
	waitServed(c)
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if r := <-slow; r.Type != state.ResultValue || string(r.Value.Data) != "[1,1,1]" {
		t.Errorf("the run that started with version 1 returned %v %+v %+v", r.Type, r.Error, r.Value)
	}
	if err := nodes[2].Stop(context.Background()); err != nil { // the node that version 2 was deployed through
		t.Fatal(err)
	}
	checkResult(nodes[3], "[2,2,2]")
}

// A node that serves another workspace delegates the trial import to a node that serves this one.
// Without such a node, the code is not run.
func TestTrialImportRunsOnServingNode(t *testing.T) {
	t.Parallel()
	a := startNode(t, "a", func(*config.Config) {})
	b := startNode(t, "b", func(c *config.Config) {
		c.Workspace = "other"
		c.Join = []string{a.GossipAddress()}
	})
	testkit.Eventually(t, 30*time.Second, "b sees which workspace a serves", func() bool {
		for _, n := range b.overview.List(t.Context()).Nodes {
			if n.Name == "a" && n.Python != "" {
				return true
			}
		}
		return false
	})
	ranImport := func(n *Node) bool {
		_, err := os.Stat(filepath.Join(n.dir.Path(), "scratch", "deployed"))
		return err == nil
	}
	if _, err := deployVersion(t, b, "1", ""); err != nil || ranImport(b) || !ranImport(a) {
		t.Errorf("%v; import ran on a: %v, on b: %v", err, ranImport(a), ranImport(b))
	}
	var refused *apitype.Error
	if _, _, _, err := b.modules.TryCode(t.Context(), &state.Workspace{Project: "default", Name: "unserved"}, apitype.DeploymentCode{}); !errors.As(err, &refused) || refused.ForwardTo != "" {
		t.Errorf("a workspace without nodes: %v", err)
	}
}

// If the client disconnects during a deployment, the pending import is cancelled. The same code can
// then be deployed again.
func TestImportIsCancelledWithItsRequest(t *testing.T) {
	t.Parallel()
	n := startNode(t, "a", func(*config.Config) {})
	testkit.Eventually(t, 30*time.Second, "the workspace exists", func() bool { return n.modules.ServedWorkspace(n.store.View()) != "" })
	workspace, dir := defaultWorkspaceID(t, n), t.TempDir()
	pidFile, gateFile := filepath.Join(t.TempDir(), "pid"), filepath.Join(t.TempDir(), "open")
	code := fmt.Sprintf(`
import os, pathlib, time
from coflux import workflow

if not os.path.exists(%q):
    pathlib.Path(%q).write_text(str(os.getpid()))
    time.sleep(600)

@workflow()
def flow(): pass
`, gateFile, pidFile)
	if err := os.WriteFile(filepath.Join(dir, "slow.py"), []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	packed, err := bundle.Pack(dir, bundle.Options{})
	if err != nil {
		t.Fatal(err)
	}
	c := &client.Client{Base: "http://" + n.HTTPAddress()}
	if _, err := c.PutBlob(t.Context(), packed.Content); err != nil {
		t.Fatal(err)
	}
	deploy := func(ctx context.Context) error {
		_, err := c.Deploy(ctx, workspace, client.Deploy{Name: "slow", Bundle: packed.Key, Modules: []string{"slow"}})
		return err
	}
	ctx, disconnect := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- deploy(ctx) }()
	var pid int
	testkit.Eventually(t, 30*time.Second, "the import has started", func() bool {
		data, err := os.ReadFile(pidFile)
		pid, _ = strconv.Atoi(string(data))
		return err == nil && pid > 0
	})
	disconnect()
	if err := <-done; err == nil {
		t.Error("the module was deployed despite the cancellation")
	}
	testkit.Eventually(t, 30*time.Second, "the import has ended", func() bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) })
	if err := os.WriteFile(gateFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := deploy(t.Context()); err != nil {
		t.Error(err)
	}
}

// Python environments left over from a crash are removed after the node starts.
func TestLeftoverEnvironmentsAreRemoved(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "a")
	withDataDir := func(c *config.Config) { c.DataDir = dir }
	if err := startNode(t, "a", withDataDir).Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
	leftover := filepath.Join(dir, "scratch", "environments", ".wheels.1")
	if err := os.MkdirAll(leftover, 0o755); err != nil {
		t.Fatal(err)
	}
	startNode(t, "a", withDataDir)
	testkit.Eventually(t, 30*time.Second, "the leftover wheels are removed", func() bool {
		_, err := os.Stat(leftover)
		return errors.Is(err, os.ErrNotExist)
	})
}
