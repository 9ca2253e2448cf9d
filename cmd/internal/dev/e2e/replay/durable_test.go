//go:build e2e

package replay

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// durableSteps is the number of steps in the workflow of TestDurable. Its node or process is killed
// after each step.
const durableSteps = 10

// TestDurable runs a durable workflow of ten steps. After each step it kills the workflow's node,
// or only its process. The workflow resumes at the next step each time, and no step runs twice.
func TestDurable(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run := submitGatedSteps(m, m.Nodes[0], "deep", durableSteps)
	for k := range durableSteps {
		progress := awaitStepResult(m, "deep", k)
		runner := m.NodeOfEffect(progress)
		if k%3 == 2 {
			if err := syscall.Kill(progress.PID, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			m.OpenGate(fmt.Sprintf("deep-%d", k))
			continue
		}
		runner.HardKill()
		m.OpenGate(fmt.Sprintf("deep-%d", k))
		if k+1 < durableSteps {
			awaitStepResult(m, "deep", k+1) // while the node is down
		}
		runner.Start()
	}
	sum := strconv.Itoa(durableSteps * (durableSteps - 1) / 2)
	if got := m.Value(m.Nodes[1], run); got != sum {
		t.Errorf("the workflow returned %s, want %s", got, sum)
	}
	started, ended := m.Counts()
	for k := range durableSteps {
		token := fmt.Sprintf("deep.%d", k)
		if started[token] != 1 || ended[token] != 1 {
			t.Errorf("step %d started %d times and finished %d times, want once each", k, started[token], ended[token])
		}
	}
	if started["deep"] != durableSteps+1 {
		t.Errorf("the workflow started %d times, want %d", started["deep"], durableSteps+1)
	}
	doc := m.Document(m.Nodes[2], run)
	if len(doc.Steps) != durableSteps+1 {
		t.Errorf("the run has %d steps, want %d", len(doc.Steps), durableSteps+1)
	}
}

// TestDurableGivesUp repeatedly kills the process of a durable workflow that makes no progress.
// After the third loss, the run ends with an error.
func TestDurableGivesUp(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Nodes[0]
	run := submitGatedSteps(m, n, "stuck", 3)
	for attempt := 1; attempt <= 4; attempt++ { // the first attempt completes a step
		var progress e2e.Effect
		e2e.Await(t, e2e.WaitTimeout, func() string {
			for _, e := range m.Effects() {
				if e.Event == "step_done" && e.Execution == fmt.Sprintf("%s:1:%d", run, attempt) {
					progress = e
					return ""
				}
			}
			return fmt.Sprintf("attempt %d has not reached the gate", attempt)
		})
		if err := syscall.Kill(progress.PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	r, err := m.Result(n, run, e2e.WaitTimeout)
	if err != nil {
		t.Fatal(err)
	}
	if r.Type != client.ResultError || !strings.HasPrefix(r.Error.Message, "lost 3 times in a row without completing another step") {
		t.Errorf("the run ended as %s", r.Raw)
	}
}

// restartModule is a module with a durable workflow that calls one task that may be restarted and
// one that may not.
const restartModule = `
import flows
from coflux import ExecutionAbandoned, task, workflow


@task(restart=False)
def charge(token, gate):
    return flows.leaf.fn(token, gate)


@workflow(durable=True)
def restart_workflow(token):
    flows.effect("start", token)
    got = flows.leaf(token + ".again", token + "-again")
    try:
        charge(token + ".once", token + "-once")
    except ExecutionAbandoned:
        return [got, "abandoned"]
`

// TestDurableSurvivesTaskNodeLoss kills the node that runs a task of a durable workflow, while the
// workflow waits on another node. The run is submitted with only its name and arguments. The task
// is restarted, unless it has restart=False.
func TestDurableSurvivesTaskNodeLoss(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("restarts.py", restartModule)
	for range 3 {
		m.Add("--repo", "flows", "--repo", "restarts")
	}
	m.Ready()
	var run, token string
	var task e2e.Effect
	for n := 0; run == ""; n++ {
		token = fmt.Sprintf("restart-%d", n)
		r := m.Nodes[n%3].DoRequest(http.MethodPost, "/api/submit_workflow",
			fmt.Sprintf(`{"workspaceId":%q,"module":"restarts","target":"restart_workflow","arguments":[["json","\"%s\""]]}`, m.Workspace, token))
		var submitted client.Submitted
		if err := json.Unmarshal([]byte(r.Body), &submitted); err != nil || r.Status != http.StatusOK {
			t.Fatalf("status %d: %s", r.Status, r.Body)
		}
		if task = m.AwaitStart(token + ".again"); m.NodeOfEffect(task) != m.NodeOfEffect(m.AwaitStart(token)) {
			run = submitted.RunID
		}
	}
	m.NodeOfEffect(task).HardKill()
	e2e.Await(t, e2e.WaitTimeout, func() string { // its process dies shortly afterwards, and must not pass the gate
		if e2e.Alive(task.PID) {
			return "the task process of the killed node is still running"
		}
		return ""
	})
	m.OpenGate(token + "-again")
	chargeNode := m.NodeOfEffect(m.AwaitStart(token + ".once"))
	for _, n := range m.Nodes {
		if n != chargeNode && !slices.Contains(m.Running(), n) {
			n.Start()
		}
	}
	m.Ready()
	chargeNode.HardKill()
	if got := e2e.Compact(m.Value(m.Others(chargeNode)[0], run)); got != fmt.Sprintf(`["%s.again","abandoned"]`, token) {
		t.Errorf("the workflow returned %s", got)
	}
	started, ended := m.Counts()
	if started[token+".again"] != 2 || ended[token+".again"] != 1 || started[token+".once"] != 1 {
		t.Errorf("tasks started: %v, finished: %v", started, ended)
	}
}

// awaitStepResult waits until the workflow has received the result of step k, and returns the
// latest line that records it.
func awaitStepResult(m *e2e.Mesh, token string, k int) (line e2e.Effect) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		line = e2e.Effect{}
		for _, e := range m.Effects() {
			if e.Token == token && e.Event == "step_done" && e.Value == strconv.Itoa(k) {
				line = e
			}
		}
		if line.PID == 0 {
			return fmt.Sprintf("step %d of %s is not done", k, token)
		}
		return ""
	})
	return line
}

// submitGatedSteps starts the durable workflow gated_steps as users do, through the CLI, which
// sends the workflow's options with it.
func submitGatedSteps(m *e2e.Mesh, n *e2e.Node, token string, steps int) (run string) {
	m.T.Helper()
	out := n.ExpectCLI(`^Workflow submitted \(run: R\w+\)\.\n$`, "submit", "--no-wait", "flows/gated_steps", `"`+token+`"`, strconv.Itoa(steps))
	return strings.TrimSuffix(strings.Fields(out)[3], ").")
}
