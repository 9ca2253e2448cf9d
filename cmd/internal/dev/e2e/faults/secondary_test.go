//go:build e2e

package faults

import (
	"encoding/json"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
)

const secondaryProject = `
import os
import time
from pathlib import Path

import coflux as cf


@cf.task()
def where() -> str:
    return os.environ["COFLUX_NODE"]


@cf.workflow()
def hello() -> str:
    return "VERSION on " + where()


@cf.workflow(retries=1)
def hold(directory: str, name: str) -> str:
    Path(directory, "started-" + name).write_text(os.environ["COFLUX_NODE"])
    while not Path(directory, "open").exists():
        time.sleep(0.05)
    return name


@cf.workflow(durable=True)
def pause() -> str:
    first = where()
    cf.sleep(3600)
    return first


@cf.workflow(secrets=["LAKE_PASSWORD"])
def password() -> int:
    return len(os.environ["LAKE_PASSWORD"])


@cf.workflow()
def identity() -> dict:
    return {"uid": os.getuid(), "file": __file__, "variable": os.environ.get("LAKE_PASSWORD", "")}


@cf.workflow()
def accessible(paths: list[str]) -> list[str]:
    return [path for path in paths if os.access(path, os.R_OK) or os.access(path, os.W_OK)]
`

// deployTo deploys secondaryProject, whose workflow hello names the version.
func deployTo(n *e2e.Node, workspace, version string) string {
	n.Mesh.T.Helper()
	dir := n.Mesh.WriteProject("project-"+version, map[string]string{
		"app.py":         strings.ReplaceAll(secondaryProject, "VERSION", version),
		"pyproject.toml": "[project]\nname = \"app\"\nversion = \"1\"\n",
	})
	return n.ExpectCLI(`app \d+ →`, "-w", workspace, "deploy", dir)
}

func submitIn(n *e2e.Node, workspace string, args ...string) string {
	n.Mesh.T.Helper()
	return e2e.SubmitNoWait(n, append([]string{"-w", workspace}, args...)...)
}

// expectRun runs a workflow, and returns its result, which must match want.
func expectRun(n *e2e.Node, workspace, want string, args ...string) string {
	n.Mesh.T.Helper()
	run := submitIn(n, workspace, args...)
	n.CLI("-w", workspace, "runs", "inspect", "--wait", run)
	return n.ExpectCLI(want, "-w", workspace, "runs", "result", run)
}

// workspaceID returns the ID of a live workspace.
func workspaceID(n *e2e.Node, name string) string {
	n.Mesh.T.Helper()
	doc, err := n.Client.Workspaces(n.Mesh.T.Context())
	n.Mesh.Must(err)
	for id, w := range doc.Value {
		if w.Name == name && w.State != "archived" {
			return id
		}
	}
	n.Mesh.T.Fatalf("no workspace is named %s", name)
	return ""
}

// secondaryPIDs returns the supervisors and Python processes of a secondary workspace on all nodes.
func secondaryPIDs(m *e2e.Mesh, workspace string) (pids []int) {
	for _, n := range m.Nodes {
		for _, pid := range append(e2e.GuardPIDs(n.ID), e2e.ExecutorPIDs(n.ID)...) {
			env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)) // it may have exited
			if strings.Contains(string(env), "/"+workspace+"\x00") {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

func startedCount(dir, prefix string) int {
	files, _ := filepath.Glob(filepath.Join(dir, "started-"+prefix+"*")) // the pattern is valid
	return len(files)
}

func awaitStarted(t *testing.T, dir, prefix string, want int) {
	t.Helper()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if got := startedCount(dir, prefix); got != want {
			return fmt.Sprintf("%d runs named %s have started, want %d", got, prefix, want)
		}
		return ""
	})
}

// Previews run their own code beside production, survive a crash, and leave nothing behind.
func TestSecondaryWorkspaces(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.DelaySchema = true
	for range 3 {
		m.Add("--workspace", "default", "--workspace", "pr/*")
	}
	m.Ready()
	n := m.Nodes[0]
	deployTo(n, "default", "main")
	n.ExpectCLI(``, "workspaces", "create", "other")
	n.ExpectFailure(`add --workspace other to a node`, "-w", "other", "deploy", filepath.Join(m.Dir, "project-main"))
	n.ExpectCLI(``, "workspaces", "create", "pr/1")
	id := workspaceID(n, "pr/1")
	if out := deployTo(n, "pr/1", "branch"); !strings.Contains(out, "3 nodes") {
		t.Errorf("the deploy printed %q, want 3 nodes", out)
	}
	if dirs, _ := filepath.Glob(filepath.Join(m.Dir, "n*", "workspaces", id)); len(dirs) != 1 {
		t.Errorf("the deploy was installed in %v, want one node", dirs)
	}
	expectRun(n, "pr/1", `branch on n1`, "app/hello")
	expectRun(n, "default", `main on n`, "app/hello")
	deployTo(n, "pr/1", "second")
	n.ExpectCLI(``, "-w", "pr/1", "rollback", "app")
	expectRun(n, "pr/1", `branch on n`, "app/hello")

	gates := t.TempDir()
	run := submitIn(n, "pr/1", "app/hold", gates, "a")
	awaitStarted(t, gates, "a", 1)
	var name []byte
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if name, _ = os.ReadFile(filepath.Join(gates, "started-a")); len(name) == 0 {
			return "the run has not named its node"
		}
		return ""
	})
	crashed := m.Nodes[slices.IndexFunc(m.Nodes, func(n *e2e.Node) bool { return n.Name == string(name) })]
	crashed.HardKill()
	m.Must(os.WriteFile(filepath.Join(gates, "open"), nil, 0o600))
	n = m.Running()[0]
	n.AwaitOutput(`^"a"`, "-w", "pr/1", "runs", "result", run)
	if log := m.Leader().Tail(1000); strings.Contains(log, "its last lease has expired") {
		t.Errorf("the supervisor of the preview has not reported the crash:\n%s", log)
	}
	crashed.Start()

	n.ExpectCLI(``, "-w", "pr/1", "workspaces", "archive")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		dirs, _ := filepath.Glob(filepath.Join(m.Dir, "n*", "workspaces", id))
		if pids := secondaryPIDs(m, id); len(dirs)+len(pids) > 0 {
			return fmt.Sprintf("the archived workspace has the directories %v and the processes %v", dirs, pids)
		}
		return ""
	})
	expectRun(n, "default", `main on n`, "app/hello")
}

// The secondary workspaces together get half of the slots, and a stopping node waits for them.
func TestSecondaryWorkspacesShareSlots(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--workspace", "default,pr/*", "--concurrency", "4", "--drain-timeout", "0s")
	m.Ready()
	gates := t.TempDir()
	deployTo(n, "default", "main")
	var runs []string
	for i, name := range []string{"pr/1", "pr/2"} {
		n.ExpectCLI(``, "workspaces", "create", name)
		deployTo(n, name, "branch")
		for j := range 2 {
			runs = append(runs, submitIn(n, name, "app/hold", gates, fmt.Sprintf("preview%d%d", i, j)))
		}
	}
	for i := range 3 {
		submitIn(n, "default", "app/hold", gates, fmt.Sprint("main", i))
	}
	awaitStarted(t, gates, "main", 2)
	n.AwaitMention("share half of the slots", "-w", "pr/2", "why", runs[3])
	n.ExpectCLI(`n1 .* 4/4 `, "nodes")
	awaitStarted(t, gates, "preview", 2)
	awaitStarted(t, gates, "", 4)
	n.Signal(t, syscall.SIGTERM)
	n.AwaitLog(`(will stop when these executions finish).*workspace=pr/1`)
	m.Must(os.WriteFile(filepath.Join(gates, "open"), nil, 0o600))
	n.Wait(t, e2e.WaitTimeout)
	n.Start()
	n.AwaitOutput(`^"preview00"`, "-w", "pr/1", "runs", "result", runs[0])
	n.AwaitOutput(`^"preview11"`, "-w", "pr/2", "runs", "result", runs[3])
}

// An idle workspace has no process and no session, and still counts as served.
func TestIdleSecondaryWorkspace(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--workspace", "default", "--workspace", "pr/*")
	m.Ready()
	for _, name := range []string{"pr/idle", "pr/stuck"} {
		n.ExpectCLI(``, "workspaces", "create", name)
		deployTo(n, name, "branch")
	}
	idle := workspaceID(n, "pr/idle")
	stuck := workspaceID(n, "pr/stuck")
	paused := submitIn(n, "pr/idle", "app/pause")
	unmet := submitIn(n, "pr/stuck", "app/hello", "--requires", "gpu:true")
	e2e.Await(t, 2*time.Minute+e2e.WaitTimeout, func() string {
		sessions := e2e.Document[map[string]client.Session](n, "-w", "pr/idle", "sessions", "list")
		if pids := append(secondaryPIDs(m, idle), secondaryPIDs(m, stuck)...); len(pids)+len(sessions) > 0 {
			time.Sleep(time.Second)
			return fmt.Sprintf("the idle workspaces have the processes %v and %d sessions", pids, len(sessions))
		}
		return ""
	})
	n.AwaitMention("provides gpu:true", "-w", "pr/stuck", "why", unmet)
	if out := n.CLI("doctor"); strings.Contains(out.Stdout, "pr/idle") {
		t.Errorf("the doctor reports the idle workspace:\n%s", out)
	}
	n.ExpectCLI(`matches`, "-w", "pr/idle", "runs", "check", paused, "-o", "json")
	expectRun(n, "pr/stuck", `branch on n1`, "app/hello") // the same session, with new processes

	n.GracefulStop()
	n.Args[slices.Index(n.Args, "pr/*")] = "default"
	n.Start()
	n.AwaitMention("add --workspace 'pr/*' to a node", "-w", "pr/stuck", "why", unmet)
	n.AwaitMention("no node serves workspace pr/idle", "doctor")
	dirs, _ := filepath.Glob(filepath.Join(n.Dir, "workspaces", "*"))
	isShared := func(dir string) bool { return filepath.Base(dir) == "sdk" }
	if dirs = slices.DeleteFunc(dirs, isShared); len(dirs) > 0 {
		t.Errorf("the node has kept %v", dirs)
	}
}

// On a node that requires tokens, a preview has neither the user nor the environment of production.
func TestSecondaryWorkspaceIsolation(t *testing.T) {
	sandbox.RequireRoot(t)
	t.Parallel()
	const python = "/usr/bin/python3"
	second, err := user.Lookup("daemon")
	if _, statErr := os.Stat(python); err != nil || statErr != nil {
		t.Skip("needs the user daemon and", python)
	}
	m := e2e.NewMesh(t)
	m.Env = []string{"LAKE_PASSWORD=of-production"}
	for _, dir := range []string{filepath.Dir(m.Dir), m.Dir, m.Code} {
		m.Must(os.Chmod(dir, 0o755))
	}
	args := []string{
		"--behind-proxy",
		"127.0.0.1",
		"--python",
		python,
		"--workspace",
		"default",
		"--workspace",
		"staging",
		"--workspace",
		"pr/*",
	}
	for remedy, users := range map[string][]string{
		"add --run-as USER --run-as OTHER_USER":           nil,
		"useradd --system --create-home nobody-secondary": {"--run-as", "nobody"},
	} {
		ports := []string{"--http-port=0", "--gossip-port=0", "--peer-port=0"}
		out := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux-node", slices.Concat(users, ports, args)...)
		if out.Status != 64 || !strings.Contains(out.Stderr, remedy) {
			t.Errorf("a node with the options %v must refuse to start, with the remedy %q:\n%s", users, remedy, out)
		}
	}
	n := m.Add(append(args, "--run-as", "nobody", "--run-as", "daemon")...)
	m.Token = n.AwaitLog(`(cflx_[\w-]+)`)
	n.AwaitOutput(`staging`, "workspaces", "list")
	deployTo(n, "default", "main")
	deployTo(n, "staging", "branch")

	type identity struct {
		UID            int
		File, Variable string
	}
	var production, staging identity
	for workspace, result := range map[string]*identity{"default": &production, "staging": &staging} {
		m.Must(json.Unmarshal([]byte(expectRun(n, workspace, `uid`, "app/identity")), result))
	}
	if production.Variable == "" || staging.Variable != "" || fmt.Sprint(staging.UID) != second.Uid {
		t.Errorf("production runs as %+v, and staging as %+v", production, staging)
	}
	expectRun(n, "default", `13`, "app/password")
	n.ExpectFailure(`secrets set LAKE_PASSWORD`, "-w", "staging", "submit", "app/password")

	var paths []string
	m.Must(filepath.WalkDir(n.Dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || path == filepath.Join(n.Dir, "workspaces") || entry.Name() == "coflux" {
			return filepath.SkipDir
		}
		paths = append(paths, path)
		return nil
	}))
	if !slices.Contains(paths, production.File) {
		t.Errorf("the files of the node do not include production's code %s", production.File)
	}
	list, _ := json.Marshal(append(paths, staging.File))
	if got := e2e.Compact(expectRun(n, "staging", ``, "app/accessible", string(list))); got != `["`+staging.File+`"]` {
		t.Errorf("staging has access to %s, want only its own code", got)
	}

	n.ExpectFailure(
		`(?s)removed again.*would get its secrets`,
		"-w",
		"pr/1",
		"deploy",
		"--base",
		"default",
		filepath.Join(m.Dir, "project-main"),
	)

	n.ExpectCLI(``, "-w", "staging", "workspaces", "archive")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if dirs, _ := filepath.Glob(filepath.Join(n.Dir, "workspaces", "*", "scratch")); len(dirs) > 0 {
			return "the archived workspace still has files"
		}
		return ""
	})
}
