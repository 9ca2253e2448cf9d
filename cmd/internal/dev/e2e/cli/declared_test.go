//go:build e2e

package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const lakeModule = `
import os
from coflux import task, workflow

LAKE = os.environ["LAKE"]
assert LAKE != "broken"

@task(cache=True, concurrency={"warehouse": 3})
def load():
    return os.urandom(8).hex() + os.environ["REGION"]

@workflow
def cached():
    return load()

@workflow
def lake():
    return LAKE

@workflow
def fails():
    raise ValueError("no store")
`

// settingsExample returns the pyproject.toml of the reference.
func settingsExample(t *testing.T) string {
	page, err := os.ReadFile(e2e.Source("node", "docs", "reference-deploy.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Settings in pyproject.toml")
	_, block, _ := strings.Cut(section, "```toml\n")
	example, _, _ := strings.Cut(block, "```")
	return "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n" + example
}

func expectLake(n *e2e.Node, want, workspace string) {
	n.Mesh.T.Helper()
	run := e2e.SubmitNoWait(n, "shop/lake", "-w", workspace)
	n.ExpectCLI("", "runs", "inspect", "--wait", run, "-w", workspace)
	n.ExpectCLI(want, "runs", "result", run, "-w", workspace)
}

func TestDeployCarriesSettings(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.DelaySchema = true
	example := settingsExample(t)
	m.Write("shop.py", lakeModule)
	m.Write("pyproject.toml", example)
	n := m.Add()
	awaitCLI(n, "Novariables", "env", "list")
	m.FindWorkspace()
	const added = `(?s)variable LAKE: added \("/srv/lake"\).*alert ops: added.*limit warehouse: added \(8\).*set SLACK_URL`
	n.ExpectOutput(0, added, "deploy", m.Code)
	n.ExpectCLI("already deployed", "deploy", m.Code)
	expectLake(n, "/srv/lake", "default")
	for _, list := range []string{"env", "alerts", "concurrency"} {
		n.ExpectCLI("pyproject.toml of shop", list, "list")
	}
	n.ExpectFailure("declared in the pyproject.toml of deployment shop", "env", "set", "LAKE=x")
	n.ExpectRefusal("setting_conflict", "alerts", "delete", "ops")

	received := make(chan string, 10)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received <- string(body)
	}))
	defer receiver.Close()
	setSecret(n, "SLACK_URL", receiver.URL)
	n.AwaitFailure(e2e.SubmitNoWait(n, "shop/fails"), "no store")

	first := e2e.SubmitNoWait(n, "shop/cached")
	n.ExpectCLI("", "runs", "inspect", "--wait", first)
	cached := n.ExpectCLI("eu", "runs", "result", first)
	m.Write("pyproject.toml", strings.Replace(example, "/srv/lake", "broken", 1))
	n.ExpectFailure("Nothing was changed", "deploy", m.Code)
	n.ExpectCLI("^/srv/lake", "env", "get", "LAKE")
	n.ExpectCLI("", "concurrency", "set", "warehouse", "1")
	m.Write("pyproject.toml", strings.Replace(example, "/srv/lake", "/srv/new", 1))
	n.ExpectOutput(0, `variable LAKE: changed \("/srv/lake" → "/srv/new"\)`, "deploy", m.Code)
	expectLake(n, "/srv/new", "default")
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/cached"), cached)
	n.ExpectCLI(`warehouse\W+1\b`, "concurrency", "list")

	n.ExpectOutput(2, `(?s)LAKE from "/srv/new" to "/srv/lake".*--change-variables`, "rollback", "shop")
	n.ExpectOutput(0, "variable LAKE: changed", "rollback", "shop", "--change-variables")
	expectLake(n, "/srv/lake", "default")

	select {
	case body := <-received:
		if !strings.Contains(body, "no store") {
			t.Errorf("got the notification %s", body)
		}
	case <-time.After(e2e.WaitTimeout):
		t.Error("the alert has sent nothing")
	}
	setSecret(n, "SLACK_URL", "command:echo page")
	n.ExpectFailure("not a valid URL or mail server", "alerts", "test", "ops")

	n.ExpectCLI("Removed", "deployments", "remove", "shop")
	n.ExpectCLI("No variables", "env", "list")
	n.ExpectCLI("No alerts", "alerts", "list")
}

// The code of a version may be loaded already, with the variables of another version.
func TestSameCodeWithOtherVariables(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("shop.py", lakeModule)
	example := settingsExample(t)
	m.Write("pyproject.toml", example+"[tool.coflux.workspaces.bad]\nenv.LAKE = 'broken'\n")
	n := m.Add("--workspace", "default", "--workspace", "pr/*")
	run := func(want string, args ...string) { t.Helper(); n.ExpectOutput(0, want, append(args, "-w", "pr/7")...) }
	awaitCLI(n, "Novariables", "env", "list")
	n.ExpectCLI("", "workspaces", "create", "pr/7")
	n.ExpectCLI("", "workspaces", "create", "staging")
	n.ExpectCLI("", "workspaces", "create", "bad")

	run("", "workspaces", "update", "--base", "staging")
	run(`(?s)LAKE: added \("/srv/staging"\).*warehouse: added \(1\)`, "deploy", m.Code)
	run("muted", "alerts", "list")
	run("", "workspaces", "update", "--base", "bad")
	n.ExpectFailure("Nothing was changed", "deploy", m.Code, "-w", "pr/7")
	expectLake(n, "/srv/staging", "pr/7")

	n.ExpectCLI("", "env", "set", "LAKE=/by/hand", "-w", "bad")
	run("LAKE: removed", "deploy", m.Code)
	expectLake(n, "/by/hand", "pr/7")
	run("LAKE: added", "rollback", "shop", "--change-variables")
	expectLake(n, "/srv/staging", "pr/7")
}

func TestLocalCodeGetsDeclaredVariables(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("shop.py", lakeModule)
	m.Write("pyproject.toml", settingsExample(t))
	n := m.Add("--repo", "shop")
	awaitCLI(n, "lake", "workflows", "list")
	expectLake(n, "/srv/lake", "default")
	n.ExpectCLI("", "env", "set", "LAKE=/by/hand")
	expectLake(n, "/by/hand", "default")
}
