package e2e

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestWorkspaces takes workspaces through their life cycle on a mesh of three nodes. Each command
// goes to one node, and its effect is checked through another.
func TestWorkspaces(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.workspace = "placeholder" // skips findWorkspace, which expects a single workspace
	n1, n2, n3 := m.add("--repo", "flows"), m.add("--repo", "flows"), m.add("--repo", "flows", "--workspace", "staging")
	m.ready()
	n1.expectCLI(`^Created workspace 'team/joe'\.\n$`, "workspaces", "create", "team/joe", "--base", "default")
	n2.expectCLI(`^Name +Base\ndefault +\(None\)\nstaging +\(None\)\nteam/joe +default\n$`, "workspaces", "list")
	n3.expectCLI(`^Archived workspace 'team/joe'\.\n$`, "workspaces", "archive", "-w", "team/joe")
	n2.expectCLI(`^Updated workspace 'staging'\.\n$`, "workspaces", "update", "-w", "staging", "--base", "default")
	m.checkWorkspacePause(n1, n2)
	run := m.checkWorkspaceRerun(n1, n2, n3)
	m.checkWorkspaceRename(n1, n2, n3)
	m.checkWorkspaceArchive(n1, n2, n3, run)
}

// checkWorkspacePause checks that runs submitted during a pause start when it ends.
func (m *mesh) checkWorkspacePause(n1, n2 *node) {
	m.t.Helper()
	n1.expectCLI(`^Paused workspace 'default'\.\n$`, "workspaces", "pause")
	n2.expectCLI(`run: R\w+`, "submit", "flows/single", `"paused"`, `""`, "--no-wait")
	n2.expectCLI(`^R\w+\n$`, "submit", "flows/single", `"unpaused"`, `""`, "-w", "staging") // the other workspace is not paused
	if started, _ := m.counts(); started["paused"] != 0 || started["unpaused"] != 1 {
		m.t.Errorf("start counts while paused: %v", started)
	}
	queue := document[map[string]client.Queued](n1, "queue")
	for id, q := range queue {
		if q.AssignedAt != nil {
			m.t.Errorf("%s was assigned while the workspace was paused", id)
		}
	}
	if len(queue) != 1 {
		m.t.Errorf("queue: %v", queue)
	}
	n2.expectCLI(`^Resumed workspace 'default'\.\n$`, "workspaces", "resume")
	m.awaitStart("paused")
}

// checkWorkspaceRerun reruns a step in a workspace that inherits from the step's workspace, and
// returns the run.
func (m *mesh) checkWorkspaceRerun(n1, n2, n3 *node) string {
	m.t.Helper()
	run := n1.expectCLI(`^R\w+\n$`, "submit", "flows/parent", `"p"`, `""`)
	n2.expectCLI(`^`+run+`:1:2\n$`, "runs", "rerun", run+":1", "-w", "staging")
	attemptsIn := func(n *node, workspace string) map[string]*client.Execution {
		doc := document[client.Run](n, "runs", "inspect", run, "--no-wait", "-w", workspace)
		return doc.Steps[run+":1"].Executions
	}
	if attempts := attemptsIn(n2, "default"); len(attempts) != 1 {
		m.t.Errorf("%d attempts are visible from default", len(attempts))
	}
	attempts := attemptsIn(n1, "staging")
	if len(attempts) != 2 || attempts["2"] == nil || attempts["2"].Node == nil || *attempts["2"].Node != n3.name {
		m.t.Errorf("attempts visible from staging = %v, want the second one on %s", attempts, n3.name)
	}
	if o := n1.cli("workspaces", "create", "standalone"); o.status != 0 {
		m.t.Error(o)
	}
	if o := n2.cli("runs", "rerun", run+":1", "-w", "standalone"); o.status != 2 || !strings.HasPrefix(o.stderr, "failed to rerun step: ") {
		m.t.Errorf("rerun in a workspace that does not inherit: %s", o)
	}
	return run
}

// checkWorkspaceRename checks that nodes keep serving a workspace under its new name.
func (m *mesh) checkWorkspaceRename(n1, n2, n3 *node) {
	m.t.Helper()
	n1.expectCLI(`^Updated workspace 'prod'\.\n$`, "workspaces", "update", "-w", "staging", "--name", "prod")
	n2.expectCLI(`(?m)^prod +default$`, "workspaces", "list")
	n3.expectCLI(`^R\w+\n$`, "submit", "flows/single", `"renamed"`, `""`, "-w", "prod")
	n2.expectCLI(`^Updated workspace 'staging'\.\n$`, "workspaces", "update", "-w", "prod", "--name", "staging", "--no-base")
	n1.expectCLI(`(?m)^staging +\(None\)$`, "workspaces", "list")
	n2.expectCLI(`^Updated workspace 'staging'\.\n$`, "workspaces", "update", "-w", "staging", "--base", "default")
}

// checkWorkspaceArchive checks that archiving a workspace kills its executions, refuses new work,
// keeps the history and frees the name. The node that served the workspace serves it again when it
// is recreated.
func (m *mesh) checkWorkspaceArchive(n1, n2, n3 *node, run string) {
	m.t.Helper()
	if o := n1.cli("workspaces", "archive", "-o", "json"); o.status != 2 || !strings.Contains(o.stderr, `"details":{"workspaceId":"has_dependencies"}`) {
		m.t.Errorf("archiving a base workspace: %s", o)
	}
	workspaces, err := n1.client.Workspaces(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	stagingID := ""
	for id, w := range workspaces.Value {
		if w.Name == "staging" {
			stagingID = id
		}
	}
	n1.expectCLI(`run: R\w+`, "submit", "flows/single", `"archived"`, `"never"`, "-w", "staging", "--no-wait")
	task := m.awaitStart("archived")
	n2.expectCLI(`^Archived workspace 'staging'\.\n$`, "workspaces", "archive", "-w", "staging")
	if list := n1.cli("workspaces", "list"); strings.Contains(list.stdout, "staging") {
		m.t.Errorf("after archiving: %s", list)
	}
	if o := n1.cli("runs", "list", "-w", "staging"); o.status != 2 || !strings.HasPrefix(o.stderr, "workspace not found: staging") {
		m.t.Errorf("after archiving: %s", o)
	}
	abandonedRun, _, _ := strings.Cut(task.Execution, ":")
	await(m.t, waitTimeout, func() string {
		doc, err := n1.client.Run(m.t.Context(), stagingID, abandonedRun)
		if err != nil {
			return err.Error()
		}
		if r := doc.Value.Steps[abandonedRun+":1"].Executions["1"].Result; r == nil || r.Type != "abandoned" {
			return "the active run has not been abandoned"
		}
		if alive(task.PID) {
			return "the run's process is still alive"
		}
		return ""
	})
	if doc, err := n2.client.Run(m.t.Context(), stagingID, run); err != nil || len(doc.Value.Steps[run+":1"].Executions) != 2 {
		m.t.Errorf("run history after archiving: %v", err)
	}
	await(m.t, waitTimeout, func() string {
		if !strings.Contains(n3.tail(50), "this agent is not currently accepting work") {
			return "the node has not logged that it is not serving any work: " + n3.tail(50)
		}
		return ""
	})
	n1.expectCLI(`^Created workspace 'staging'\.\n$`, "workspaces", "create", "staging")
	await(m.t, waitTimeout, func() string {
		if o := n1.cli("manifests", "inspect", "-w", "staging"); !strings.Contains(o.stdout, "single(token, gate)") {
			return "the node's modules are not registered in the new workspace: " + o.String()
		}
		return ""
	})
	n2.expectCLI(`^R\w+\n$`, "submit", "flows/single", `"again"`, `""`, "-w", "staging")
}
