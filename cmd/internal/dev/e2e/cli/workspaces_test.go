//go:build e2e

package cli

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestWorkspaces takes workspaces through their life cycle on a mesh of three nodes. Each command
// goes to one node, and its effect is checked through another.
func TestWorkspaces(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Workspace = "placeholder" // skips FindWorkspace, which expects a single workspace
	n1, n2, n3 := m.Add("--repo", "flows"), m.Add("--repo", "flows"), m.Add("--repo", "flows", "--workspace", "staging")
	m.Ready()
	n1.ExpectCLI(`^Created workspace 'team/joe'\.\n$`, "workspaces", "create", "team/joe", "--base", "default")
	n2.ExpectCLI(`^Name +Base\ndefault +\(None\)\nstaging +\(None\)\nteam/joe +default\n$`, "workspaces", "list")
	n3.ExpectCLI(`^Archived workspace 'team/joe'\.\n$`, "workspaces", "archive", "-w", "team/joe")
	n2.ExpectCLI(`^Updated workspace 'staging'\.\n$`, "workspaces", "update", "-w", "staging", "--base", "default")
	checkWorkspacePause(m, n1, n2)
	run := checkWorkspaceRerun(m, n1, n2, n3)
	checkWorkspaceRename(m, n1, n2, n3)
	checkWorkspaceArchive(m, n1, n2, n3, run)
}

// checkWorkspacePause checks that runs submitted during a pause start when it ends.
func checkWorkspacePause(m *e2e.Mesh, n1, n2 *e2e.Node) {
	m.T.Helper()
	n1.ExpectCLI(`^Paused workspace 'default'\.\n$`, "workspaces", "pause")
	n2.ExpectCLI(`run: R\w+`, "submit", "flows/single", `"paused"`, `""`, "--no-wait")
	n2.ExpectCLI(`^R\w+\n$`, "submit", "flows/single", `"unpaused"`, `""`, "-w", "staging") // the other workspace is not paused
	if started, _ := m.Counts(); started["paused"] != 0 || started["unpaused"] != 1 {
		m.T.Errorf("start counts while paused: %v", started)
	}
	queue := e2e.Document[map[string]client.Queued](n1, "queue")
	for id, q := range queue {
		if q.AssignedAt != nil {
			m.T.Errorf("%s was assigned while the workspace was paused", id)
		}
	}
	if len(queue) != 1 {
		m.T.Errorf("queue: %v", queue)
	}
	n2.ExpectCLI(`^Resumed workspace 'default'\.\n$`, "workspaces", "resume")
	m.AwaitStart("paused")
}

// checkWorkspaceRerun reruns a step in a workspace that inherits from the step's workspace, and
// returns the run.
func checkWorkspaceRerun(m *e2e.Mesh, n1, n2, n3 *e2e.Node) string {
	m.T.Helper()
	run := n1.ExpectCLI(`^R\w+\n$`, "submit", "flows/parent", `"p"`, `""`)
	n2.ExpectCLI(`^`+run+`:1:2\n$`, "runs", "rerun", run+":1", "-w", "staging")
	attemptsIn := func(n *e2e.Node, workspace string) map[string]*client.Execution {
		doc := e2e.Document[client.Run](n, "runs", "inspect", run, "--no-wait", "-w", workspace)
		return doc.Steps[run+":1"].Executions
	}
	if attempts := attemptsIn(n2, "default"); len(attempts) != 1 {
		m.T.Errorf("%d attempts are visible from default", len(attempts))
	}
	attempts := attemptsIn(n1, "staging")
	if len(attempts) != 2 || attempts["2"] == nil || attempts["2"].Node == nil || *attempts["2"].Node != n3.Name {
		m.T.Errorf("attempts visible from staging = %v, want the second one on %s", attempts, n3.Name)
	}
	if o := n1.CLI("workspaces", "create", "standalone"); o.Status != 0 {
		m.T.Error(o)
	}
	if o := n2.CLI("runs", "rerun", run+":1", "-w", "standalone"); o.Status != 2 || !strings.HasPrefix(o.Stderr, "failed to rerun step: ") {
		m.T.Errorf("rerun in a workspace that does not inherit: %s", o)
	}
	return run
}

// checkWorkspaceRename checks that nodes keep serving a workspace under its new name.
func checkWorkspaceRename(m *e2e.Mesh, n1, n2, n3 *e2e.Node) {
	m.T.Helper()
	n1.ExpectCLI(`^Updated workspace 'prod'\.\n$`, "workspaces", "update", "-w", "staging", "--name", "prod")
	n2.ExpectCLI(`(?m)^prod +default$`, "workspaces", "list")
	n3.ExpectCLI(`^R\w+\n$`, "submit", "flows/single", `"renamed"`, `""`, "-w", "prod")
	n2.ExpectCLI(`^Updated workspace 'staging'\.\n$`, "workspaces", "update", "-w", "prod", "--name", "staging", "--no-base")
	n1.ExpectCLI(`(?m)^staging +\(None\)$`, "workspaces", "list")
	n2.ExpectCLI(`^Updated workspace 'staging'\.\n$`, "workspaces", "update", "-w", "staging", "--base", "default")
}

// checkWorkspaceArchive checks that archiving a workspace kills its executions, refuses new work,
// keeps the history and frees the name. The node that served the workspace serves it again when it
// is recreated.
func checkWorkspaceArchive(m *e2e.Mesh, n1, n2, n3 *e2e.Node, run string) {
	m.T.Helper()
	if o := n1.CLI("workspaces", "archive", "-o", "json"); o.Status != 2 || !strings.Contains(o.Stderr, `"details":{"workspaceId":"has_dependencies"}`) {
		m.T.Errorf("archiving a base workspace: %s", o)
	}
	workspaces, err := n1.Client.Workspaces(m.T.Context())
	if err != nil {
		m.T.Fatal(err)
	}
	stagingID := ""
	for id, w := range workspaces.Value {
		if w.Name == "staging" {
			stagingID = id
		}
	}
	n1.ExpectCLI(`run: R\w+`, "submit", "flows/single", `"archived"`, `"never"`, "-w", "staging", "--no-wait")
	task := m.AwaitStart("archived")
	n2.ExpectCLI(`^Archived workspace 'staging'\.\n$`, "workspaces", "archive", "-w", "staging")
	if list := n1.CLI("workspaces", "list"); strings.Contains(list.Stdout, "staging") {
		m.T.Errorf("after archiving: %s", list)
	}
	if o := n1.CLI("runs", "list", "-w", "staging"); o.Status != 2 || !strings.HasPrefix(o.Stderr, "workspace not found: staging") {
		m.T.Errorf("after archiving: %s", o)
	}
	abandonedRun, _, _ := strings.Cut(task.Execution, ":")
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		doc, err := n1.Client.Run(m.T.Context(), stagingID, abandonedRun)
		if err != nil {
			return err.Error()
		}
		if r := doc.Value.Steps[abandonedRun+":1"].Executions["1"].Result; r == nil || r.Type != "abandoned" {
			return "the active run has not been abandoned"
		}
		if e2e.Alive(task.PID) {
			return "the run's process is still alive"
		}
		return ""
	})
	if doc, err := n2.Client.Run(m.T.Context(), stagingID, run); err != nil || len(doc.Value.Steps[run+":1"].Executions) != 2 {
		m.T.Errorf("run history after archiving: %v", err)
	}
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if !strings.Contains(n3.Tail(50), "this agent is not currently accepting work") {
			return "the node has not logged that it is not serving any work: " + n3.Tail(50)
		}
		return ""
	})
	n1.ExpectCLI(`^Created workspace 'staging'\.\n$`, "workspaces", "create", "staging")
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if o := n1.CLI("manifests", "inspect", "-w", "staging"); !strings.Contains(o.Stdout, "single(token, gate)") {
			return "the node's modules are not registered in the new workspace: " + o.String()
		}
		return ""
	})
	n2.ExpectCLI(`^R\w+\n$`, "submit", "flows/single", `"again"`, `""`, "-w", "staging")
}
