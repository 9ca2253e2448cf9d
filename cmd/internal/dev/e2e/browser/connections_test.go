//go:build e2e

package browser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// These tests use the routes directly, because sending real code needs cloudpickle. The tests in
// pyexec/sdk/tests/connect cover that.

// connection is the client side of a connection.
type connection struct {
	n                  *e2e.Node
	token, python, run string
	calls              int64
}

// connect opens a connection named "analysis" for the user ann.
func connect(n *e2e.Node) *connection {
	n.Mesh.T.Helper()
	token, _, err := n.Client.CreateToken(n.Mesh.T.Context(), client.NewToken{Name: "ann", Role: "worker"})
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	python, err := exec.Command("python3", "-c", "import sys; print(*sys.version_info[:2], sep='.', end='')").Output()
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	c := &connection{n: n, token: token, python: string(python)}
	var opened apitype.Connection
	c.post("open_connection", apitype.OpenConnectionRequest{WorkspaceID: n.Mesh.Workspace, Name: "analysis", Python: c.python}, &opened)
	c.run = opened.RunID
	return c
}

func (c *connection) post(route string, body, reply any) {
	t := c.n.Mesh.T
	t.Helper()
	data, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), "POST", c.n.Client.Base+"/api/"+route, bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+c.token)
	resp, err := c.n.Client.HTTPClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var text bytes.Buffer
	if _, err := text.ReadFrom(resp.Body); err != nil || resp.StatusCode >= 300 || reply != nil && json.Unmarshal(text.Bytes(), reply) != nil {
		t.Fatalf("%s: %d %s %v", route, resp.StatusCode, &text, err)
	}
}

// call calls a task and waits until it has finished.
func (c *connection) call(options string, code *apitype.SentCode) {
	c.n.Mesh.T.Helper()
	c.calls++
	var submitted apitype.Executions
	c.post("submit_calls", apitype.SubmitCallsRequest{WorkspaceID: c.n.Mesh.Workspace, RunID: c.run, Runtime: apitype.Runtime{Python: c.python},
		Calls: []apitype.Call{{Number: c.calls, Options: json.RawMessage(options), Arguments: []string{}, Code: code}}}, &submitted)
	c.post("await_calls", apitype.AwaitCallsRequest{WorkspaceID: c.n.Mesh.Workspace, ExecutionIDs: submitted.ExecutionIDs, TimeoutMs: e2e.WaitTimeout.Milliseconds()}, nil)
}

// callInvalidProgram calls sent code that fails to load, and returns the key of its blob.
func (c *connection) callInvalidProgram() (key string) {
	c.n.Mesh.T.Helper()
	content := []byte("not a program")
	key, err := c.n.Client.PutBlob(c.n.Mesh.T.Context(), content)
	if err != nil {
		c.n.Mesh.T.Fatal(err)
	}
	program := fmt.Sprintf(`{"data":null,"references":[{"type":"fragment","format":"bytes","blobKey":%q,"size":%d}]}`, key, len(content))
	c.call(`{"module":"__main__","target":"score","type":"task","sent":{}}`, &apitype.SentCode{Program: program, Digest: "d"})
	return key
}

func (c *connection) close(cancel bool) {
	c.n.Mesh.T.Helper()
	c.post("close_connection", apitype.CloseConnectionRequest{WorkspaceID: c.n.Mesh.Workspace, RunID: c.run, Cancel: cancel}, nil)
}

const greeterModule = `
from coflux import task

@task()
def greet():
    print("hello from a node")
`

func TestConnectionInCLIAndBrowser(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("greeter.py", greeterModule)
	n := m.Add("--repo", "flows", "--repo", "greeter")
	m.Ready()
	c := connect(n)
	c.call(`{"module":"greeter","target":"greet","type":"task"}`, nil)
	c.callInvalidProgram()

	n.ExpectCLI(`__main__/analysis .*ann`, "runs", "list")
	n.ExpectCLI("hello from a node", "logs", c.run)
	n.ExpectCLI("is open for more calls", "why", c.run)
	for command, want := range map[string]string{
		"runs rerun " + c.run: "the mesh cannot run again",
		"fix " + c.run + ":3": "was sent from a notebook or script",
	} {
		if o := n.CLI(strings.Fields(command)...); o.Status == 0 || !strings.Contains(o.Stderr, want) {
			t.Errorf("coflux %s: want %q in\n%s", command, want, o)
		}
	}
	cancelledConn := connect(n)
	cancelledConn.call(`{"module":"greeter","target":"greet","type":"task"}`, nil)
	cancelledConn.close(true)
	if o := n.CLI("runs", "rerun", cancelledConn.run+":2"); o.Status != 0 || strings.Contains(o.Stderr, "reruns the workflow") {
		t.Errorf("rerun of a call: %s", o)
	}

	chromium(t)
	c.post("submit_calls", apitype.SubmitCallsRequest{WorkspaceID: m.Workspace, RunID: c.run, Runtime: apitype.Runtime{Python: c.python}, Calls: []apitype.Call{}}, nil)
	page := openTab(t, "http://"+n.Host()+"/#/runs")
	page.awaitText("analysis")
	checkAbsent := func(texts ...string) {
		t.Helper()
		shown := page.eval("document.body.textContent") // includes closed menus
		for _, text := range texts {
			if strings.Contains(shown, text) {
				t.Errorf("the page shows %q:\n%s", text, shown)
			}
		}
	}
	rootActions := []string{"Run again", "Retry", "Run this step again", "Provide the result", "No progress"}
	page.eval(`location.hash = "#/run/` + c.run + `"`)
	page.awaitText("Connected for", "by ann", "from a notebook or script", "greet", "score", "hello from a node", "Attempts")
	checkAbsent(rootActions...)
	page.eval(`[...document.querySelectorAll("[role=treeitem]")].find((row) => row.innerText.includes("score")).click()`)
	page.awaitText("Rerun options", "CPU")
	page.eval(`document.querySelector(".menu-toggle").click()`)
	page.awaitText("Run this step again")
	checkAbsent("coflux fix")
	page.eval(`location.hash = "#/run/` + cancelledConn.run + `"`)
	page.awaitText("Cancelled by ann", "Attempts")
	checkAbsent(rootActions...)
}

func TestBackupKeepsSentCode(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1, "--archive-after", "1s")
	n := m.Nodes[0]
	c := connect(n)
	key := c.callInvalidProgram()
	c.close(false)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) == 0 {
			return "the run is not packed"
		}
		return ""
	})
	backup, restored := filepath.Join(t.TempDir(), "backup"), e2e.NewMesh(t)
	n.ExpectCLI("^Saved", "backup", "save", backup)
	n.HardKill()
	n.ExpectCLI("^Restored", "backup", "restore", backup, "--data-dir", filepath.Join(restored.Dir, "n1"))
	n = restored.Add("--repo", "flows")
	restored.Ready()
	content, err := n.Client.OpenBlob(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	_ = content.Close()
}
