package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// cli runs the CLI against a node, as a user would.
func (n *node) cli(args ...string) output {
	n.m.t.Helper()
	return runBinary(n.m.t, n.m.dir, []string{"COFLUX_HOST=" + n.host(), "COFLUX_TOKEN=" + n.m.token}, waitTimeout, "coflux", args...)
}

// expectCLI runs a command and checks that it exits with status 0 and that its stdout matches want.
func (n *node) expectCLI(want string, args ...string) string {
	n.m.t.Helper()
	o := n.cli(args...)
	if o.status != 0 || !regexp.MustCompile(want).MatchString(o.stdout) {
		n.m.t.Errorf("coflux %s: output does not match %s\n%s", strings.Join(args, " "), want, o)
	}
	return strings.TrimSpace(o.stdout)
}

// document runs a command with -o json and decodes what it prints.
func document[T any](n *node, args ...string) (doc T) {
	n.m.t.Helper()
	o := n.cli(append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(o.stdout), &doc); err != nil || o.status != 0 {
		n.m.t.Errorf("coflux %s -o json: %v\n%s", strings.Join(args, " "), err, o)
	}
	return doc
}

// TestReadmeWalkthrough follows the README on one node.
func TestReadmeWalkthrough(t *testing.T) {
	t.Parallel()
	examples, err := filepath.Abs("../../../examples")
	if err != nil {
		t.Fatal(err)
	}
	m := newMesh(t)
	n := m.add("--path", examples, "--repo", "example1.repo", "--repo", "flows")
	m.ready()

	run := n.expectCLI(`^R\w+\n$`, "workflow.run", "example1.repo", "my_workflow", `"Joe"`)
	n.expectCLI(`^R\w+\n$`, "submit", "example1.repo/my_workflow", `"Joe"`)
	n.expectCLI(`^null\n$`, "runs", "result", run)
	n.expectCLI(`(?m)^`+run+` +example1\.repo/my_workflow .* completed +2$`, "runs", "list")
	n.expectCLI(`^● 1:1 `, "runs", "inspect", "--wait", run)
	n.expectCLI(`(?m) STDOUT  ?Hello, Joe!$`, "logs", run)
	await(t, waitTimeout, func() string { // a slot is released when the process exits
		if o := n.cli("nodes"); !regexp.MustCompile(`(?m)^n1 \* +127\.0\.0\.1:\d+ +leader +alive +\S+ +0/\d+ +cpu 0/.+ +example1\.repo, flows$`).MatchString(o.stdout) {
			return "coflux nodes: " + o.String()
		}
		return ""
	})
	n.expectCLI(`(?m)^example1\.repo\n  my_workflow\(name\)$`, "manifests", "inspect")

	doc := document[struct {
		Steps map[string]struct {
			Target     string
			Executions map[string]struct{ Node string }
		}
	}](n, "submit", "example1.repo/my_workflow", `"Ann"`)
	if len(doc.Steps) != 2 {
		t.Errorf("submit -o json: %+v", doc)
	}
	m.checkFollowAndCancel(n)
	m.checkJSONOutput(n, run)
	m.checkCLIFailures(n)
	n.gracefulStop()
}

// checkFollowAndCancel follows a run in progress, and cancels another one.
func (m *mesh) checkFollowAndCancel(n *node) {
	t := m.t
	t.Helper()
	run := document[struct{ RunID, StepID, ExecutionID string }](n, "submit", "--no-wait", "flows/prints", `"a"`, `"prints"`).RunID
	follow := launch(t, filepath.Join(m.dir, "follow"), m.dir, []string{bin + "/coflux", "--host", n.host(), "logs", "-f", run})
	await(t, waitTimeout, func() string {
		if text, _ := os.ReadFile(filepath.Join(m.dir, "follow")); !strings.Contains(string(text), "begin a") {
			return "logs -f does not show output from a run in progress"
		}
		return ""
	})
	if o := n.cli("runs", "result", run); o.status != 1 || !strings.HasPrefix(o.stderr, "no result yet\n") {
		t.Errorf("result of a run in progress: %s", o)
	}
	m.openGate("prints")
	await(t, waitTimeout, func() string {
		if text, _ := os.ReadFile(filepath.Join(m.dir, "follow")); !strings.Contains(string(text), "end a") {
			return "logs -f does not show the last line"
		}
		return ""
	})
	follow.kill(t)
	n.expectCLI(`^● 1:1 `, "runs", "inspect", "--wait", run)
	if got := document[struct{ Type string }](n, "runs", "result", run); got.Type != "value" {
		t.Errorf("runs result -o json: %+v", got)
	}

	out := n.expectCLI(`^Workflow submitted \(run: R\w+\)\.\n$`, "submit", "--no-wait", "flows/parent", `"c"`, `"never"`)
	run = regexp.MustCompile(`R\w+`).FindString(out)
	child := m.awaitStart("c.1")
	n.expectCLI(`^Execution cancelled\.\n$`, "runs", "cancel", run)
	await(t, 5*time.Second, func() string {
		if alive(child.PID) {
			return "the child of a cancelled run is still running (I9)"
		}
		return ""
	})
	if o := n.cli("runs", "inspect", "--wait", run); o.status != 1 || o.stderr != "Cancelled\n" {
		t.Errorf("runs inspect of a cancelled run: %s", o)
	}
	n.expectCLI(`(?m)^`+run+` .* cancelled +2 +cancelled on request$`, "runs", "list")
}

// checkJSONOutput checks the JSON output of the views.
func (m *mesh) checkJSONOutput(n *node, run string) {
	t := m.t
	t.Helper()
	runs := document[struct {
		Runs []struct{ RunID, Status string }
	}](n, "runs", "list")
	if len(runs.Runs) != 5 {
		t.Errorf("runs list -o json: %+v", runs)
	}
	if doc := document[struct{ Steps map[string]any }](n, "runs", "inspect", "--wait", run); len(doc.Steps) != 2 {
		t.Errorf("runs inspect -o json: %+v", doc)
	}
	logs := document[struct {
		Logs []struct {
			ExecutionID, Template string
			Level                 int
		}
	}](n, "logs", run)
	if len(logs.Logs) != 1 || logs.Logs[0].Template != "Hello, Joe!" || logs.Logs[0].ExecutionID != run+":1:1" {
		t.Errorf("logs -o json: %+v", logs)
	}
	nodes := document[struct {
		Leader string
		Nodes  []struct{ ID, Name, Role, State string }
	}](n, "nodes")
	if len(nodes.Nodes) != 1 || nodes.Nodes[0].ID != nodes.Leader || nodes.Nodes[0].Role != "leader" {
		t.Errorf("nodes -o json: %+v", nodes)
	}
	if got := document[map[string]map[string]any](n, "manifests", "inspect"); len(got["example1.repo"]) != 1 || len(got["flows"]) < 4 {
		t.Errorf("manifests inspect -o json: %+v", got)
	}
	if got := document[map[string]any](n, "queue"); len(got) != 0 {
		t.Errorf("queue -o json: %+v", got)
	}
	if got := document[map[string]any](n, "sessions", "list"); len(got) != 1 {
		t.Errorf("sessions list -o json: %+v", got)
	}
}

// checkCLIFailures checks the error messages and exit statuses of failing commands.
func (m *mesh) checkCLIFailures(n *node) {
	m.t.Helper()
	o := n.cli("submit", "flows/fails", `"word"`)
	want := `(?s)^Traceback \(most recent call last\):\n.*flows\.py", line \d+, in fails\n    deeper\(\)\n.*line \d+, in deeper\n    raise ValueError\("bad " \+ word\)\nValueError: bad word\n$`
	if o.status != 1 || !regexp.MustCompile(want).MatchString(o.stderr) {
		m.t.Errorf("a target that raises: %s", o)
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
		if o := n.cli(tt.args...); o.status != 2 || !regexp.MustCompile(tt.stderr).MatchString(o.stderr) || o.stdout != "" {
			m.t.Errorf("coflux %s: %s", strings.Join(tt.args, " "), o)
		}
	}
}

// TestSubmitThroughEachNode submits a run through each of three nodes, and checks that they all
// list the same workflows.
func TestSubmitThroughEachNode(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	var manifests map[string]map[string]any
	for i, n := range m.nodes {
		run := n.expectCLI(`^R\w+\n$`, "workflow.run", "flows", "parent", `"`+n.name+`"`, `""`)
		for _, other := range m.nodes {
			if got := compact(m.value(other, run)); got != `["`+n.name+`","`+n.name+`.1"]` {
				t.Errorf("%s: result of the run submitted through %s is %s", other.name, n.name, got)
			}
		}
		got := document[map[string]map[string]any](n, "manifests", "inspect")
		if len(got["flows"]) == 0 {
			t.Errorf("%s lists no workflows: %v", n.name, got)
		}
		if i == 0 {
			manifests = got
		}
		if diff := cmp.Diff(manifests, got); diff != "" {
			t.Errorf("%s and %s list different workflows:\n%s", m.nodes[0].name, n.name, diff)
		}
		n.expectCLI(`(?m)^n`+n.name[1:]+` \* `, "nodes")
	}
	started, ended := m.counts()
	for token, k := range started {
		if k != 1 || ended[token] != 1 {
			t.Errorf("task %s started %d times and finished %d times", token, k, ended[token])
		}
	}
	if len(started) != 2*len(m.nodes) {
		t.Errorf("%d tasks started, want %d", len(started), 2*len(m.nodes))
	}
}
