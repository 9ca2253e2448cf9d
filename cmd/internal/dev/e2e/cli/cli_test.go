//go:build e2e

package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/google/go-cmp/cmp"
)

// TestReadmeWalkthrough follows the README on one node.
func TestReadmeWalkthrough(t *testing.T) {
	t.Parallel()
	examples := e2e.Source("examples")
	m := e2e.NewMesh(t)
	n := m.Add("--path", examples, "--repo", "example1.repo", "--repo", "flows")
	m.Ready()

	run := n.ExpectCLI(`^R\w+\n$`, "workflow.run", "example1.repo", "my_workflow", `"Joe"`)
	n.ExpectCLI(`^R\w+\n$`, "submit", "example1.repo/my_workflow", `"Joe"`)
	n.ExpectCLI(`^null\n$`, "runs", "result", run)
	n.ExpectCLI(`(?m)^`+run+` +example1\.repo/my_workflow .* completed +2$`, "runs", "list")
	n.ExpectCLI(`^● 1:1 `, "runs", "inspect", "--wait", run)
	n.ExpectCLI(`(?m) STDOUT  ?Hello, Joe!$`, "logs", run)
	e2e.Await(t, e2e.WaitTimeout, func() string { // a slot is released when the process exits
		if o := n.CLI("nodes"); !regexp.MustCompile(`(?m)^n1 \* +127\.0\.0\.1:\d+ +leader +alive +\S+ +0/\d+ +cpu 0/.+ +example1\.repo, flows$`).MatchString(o.Stdout) {
			return "coflux nodes: " + o.String()
		}
		return ""
	})
	n.ExpectCLI(`(?m)^example1\.repo\n  my_workflow\(name\)$`, "manifests", "inspect")

	doc := e2e.Document[struct {
		Steps map[string]struct {
			Target     string
			Executions map[string]struct{ Node string }
		}
	}](n, "submit", "example1.repo/my_workflow", `"Ann"`)
	if len(doc.Steps) != 2 {
		t.Errorf("submit -o json: %+v", doc)
	}
	checkFollowAndCancel(m, n)
	checkJSONOutput(m, n, run)
	checkCLIFailures(m, n)
	n.GracefulStop()
}

// checkFollowAndCancel follows a run in progress, and cancels another one.
func checkFollowAndCancel(m *e2e.Mesh, n *e2e.Node) {
	t := m.T
	t.Helper()
	run := e2e.Document[struct{ RunID, StepID, ExecutionID string }](n, "submit", "--no-wait", "flows/prints", `"a"`, `"prints"`).RunID
	follow := e2e.Launch(t, filepath.Join(m.Dir, "follow"), m.Dir, []string{e2e.Bin + "/coflux", "--host", n.Host(), "logs", "-f", run})
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if text, _ := os.ReadFile(filepath.Join(m.Dir, "follow")); !strings.Contains(string(text), "begin a") {
			return "logs -f does not show output from a run in progress"
		}
		return ""
	})
	if o := n.CLI("runs", "result", run); o.Status != 1 || !strings.HasPrefix(o.Stderr, "no result yet\n") {
		t.Errorf("result of a run in progress: %s", o)
	}
	m.OpenGate("prints")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if text, _ := os.ReadFile(filepath.Join(m.Dir, "follow")); !strings.Contains(string(text), "end a") {
			return "logs -f does not show the last line"
		}
		return ""
	})
	follow.Kill(t)
	n.ExpectCLI(`^● 1:1 `, "runs", "inspect", "--wait", run)
	if got := e2e.Document[struct{ Type string }](n, "runs", "result", run); got.Type != "value" {
		t.Errorf("runs result -o json: %+v", got)
	}

	out := n.ExpectCLI(`^Workflow submitted \(run: R\w+\)\.\n$`, "submit", "--no-wait", "flows/parent", `"c"`, `"never"`)
	run = regexp.MustCompile(`R\w+`).FindString(out)
	child := m.AwaitStart("c.1")
	n.ExpectCLI(`^Execution cancelled\.\n$`, "runs", "cancel", run)
	e2e.Await(t, 5*time.Second, func() string {
		if e2e.Alive(child.PID) {
			return "the child of a cancelled run is still running (I9)"
		}
		return ""
	})
	if o := n.CLI("runs", "inspect", "--wait", run); o.Status != 1 || o.Stderr != "Cancelled\n" {
		t.Errorf("runs inspect of a cancelled run: %s", o)
	}
	n.ExpectCLI(`(?m)^`+run+` .* cancelled +2 +cancelled on request$`, "runs", "list")
}

// checkJSONOutput checks the JSON output of the views.
func checkJSONOutput(m *e2e.Mesh, n *e2e.Node, run string) {
	t := m.T
	t.Helper()
	runs := e2e.Document[struct {
		Runs []struct{ RunID, Status string }
	}](n, "runs", "list")
	if len(runs.Runs) != 5 {
		t.Errorf("runs list -o json: %+v", runs)
	}
	if doc := e2e.Document[struct{ Steps map[string]any }](n, "runs", "inspect", "--wait", run); len(doc.Steps) != 2 {
		t.Errorf("runs inspect -o json: %+v", doc)
	}
	logs := e2e.Document[struct {
		Logs []struct {
			ExecutionID, Template string
			Level                 int
		}
	}](n, "logs", run)
	if len(logs.Logs) != 1 || logs.Logs[0].Template != "Hello, Joe!" || logs.Logs[0].ExecutionID != run+":1:1" {
		t.Errorf("logs -o json: %+v", logs)
	}
	nodes := e2e.Document[struct {
		Leader string
		Nodes  []struct{ ID, Name, Role, State string }
	}](n, "nodes")
	if len(nodes.Nodes) != 1 || nodes.Nodes[0].ID != nodes.Leader || nodes.Nodes[0].Role != "leader" {
		t.Errorf("nodes -o json: %+v", nodes)
	}
	if got := e2e.Document[map[string]map[string]any](n, "manifests", "inspect"); len(got["example1.repo"]) != 1 || len(got["flows"]) < 4 {
		t.Errorf("manifests inspect -o json: %+v", got)
	}
	if got := e2e.Document[map[string]any](n, "queue"); len(got) != 0 {
		t.Errorf("queue -o json: %+v", got)
	}
	if got := e2e.Document[map[string]any](n, "sessions", "list"); len(got) != 1 {
		t.Errorf("sessions list -o json: %+v", got)
	}
}

// checkCLIFailures checks the error messages and exit statuses of failing commands.
func checkCLIFailures(m *e2e.Mesh, n *e2e.Node) {
	m.T.Helper()
	o := n.CLI("submit", "flows/fails", `"word"`)
	want := `(?s)^Traceback \(most recent call last\):\n.*flows\.py", line \d+, in fails\n    deeper\(\)\n.*line \d+, in deeper\n    raise ValueError\("bad " \+ word\)\nValueError: bad word\n$`
	if o.Status != 1 || !regexp.MustCompile(want).MatchString(o.Stderr) {
		m.T.Errorf("a target that raises: %s", o)
	}
	for _, tt := range []struct {
		stderr string
		args   []string
	}{
		{`^failed to get workflow: `, []string{"submit", "flows/missing"}},
		{`^failed to submit workflow: argument 1 is not valid JSON: True`, []string{"submit", "flows/hello", "True"}},
		{`^failed to get run: `, []string{"runs", "result", "Rnothing"}},
		{`^failed to get run: `, []string{"logs", "Rnothing"}},
		{`^failed to cancel execution: `, []string{"runs", "cancel", "Rnothing"}},
		{`^unknown command "walk"\n`, []string{"walk"}},
	} {
		if o := n.CLI(tt.args...); o.Status != 2 || !regexp.MustCompile(tt.stderr).MatchString(o.Stderr) || o.Stdout != "" {
			m.T.Errorf("coflux %s: %s", strings.Join(tt.args, " "), o)
		}
	}
}

// TestSubmitThroughEachNode submits a run through each of three nodes, and checks that they all
// list the same workflows.
func TestSubmitThroughEachNode(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	var manifests map[string]map[string]any
	for i, n := range m.Nodes {
		run := n.ExpectCLI(`^R\w+\n$`, "workflow.run", "flows", "parent", `"`+n.Name+`"`, `""`)
		for _, other := range m.Nodes {
			if got := e2e.Compact(m.Value(other, run)); got != `["`+n.Name+`","`+n.Name+`.1"]` {
				t.Errorf("%s: result of the run submitted through %s is %s", other.Name, n.Name, got)
			}
		}
		got := e2e.Document[map[string]map[string]any](n, "manifests", "inspect")
		if len(got["flows"]) == 0 {
			t.Errorf("%s lists no workflows: %v", n.Name, got)
		}
		if i == 0 {
			manifests = got
		}
		if diff := cmp.Diff(manifests, got); diff != "" {
			t.Errorf("%s and %s list different workflows:\n%s", m.Nodes[0].Name, n.Name, diff)
		}
		n.ExpectCLI(`(?m)^n`+n.Name[1:]+` \* `, "nodes")
	}
	started, ended := m.Counts()
	for token, k := range started {
		if k != 1 || ended[token] != 1 {
			t.Errorf("task %s started %d times and finished %d times", token, k, ended[token])
		}
	}
	if len(started) != 2*len(m.Nodes) {
		t.Errorf("%d tasks started, want %d", len(started), 2*len(m.Nodes))
	}
}
