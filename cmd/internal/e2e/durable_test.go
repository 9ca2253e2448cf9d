package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// durableSteps is the number of steps in the workflow of TestDurable. Its node or process is killed
// after each step.
const durableSteps = 10

// TestDurable runs a durable workflow of ten steps. After each step it kills the workflow's node,
// or only its process. The workflow resumes at the next step each time, and no step runs twice.
func TestDurable(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startMesh(t, 3)
	run := m.submitGatedSteps(m.nodes[0], "deep", durableSteps)
	for k := range durableSteps {
		progress := m.awaitStepResult("deep", k)
		runner := m.nodeOfEffect(progress)
		if k%3 == 2 {
			if err := syscall.Kill(progress.PID, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			m.openGate(fmt.Sprintf("deep-%d", k))
			continue
		}
		runner.hardKill()
		m.openGate(fmt.Sprintf("deep-%d", k))
		if k+1 < durableSteps {
			m.awaitStepResult("deep", k+1) // while the node is down
		}
		runner.start()
	}
	sum := strconv.Itoa(durableSteps * (durableSteps - 1) / 2)
	if got := m.value(m.nodes[1], run); got != sum {
		t.Errorf("the workflow returned %s, want %s", got, sum)
	}
	started, ended := m.counts()
	for k := range durableSteps {
		token := fmt.Sprintf("deep.%d", k)
		if started[token] != 1 || ended[token] != 1 {
			t.Errorf("step %d started %d times and finished %d times, want once each", k, started[token], ended[token])
		}
	}
	if started["deep"] != durableSteps+1 {
		t.Errorf("the workflow started %d times, want %d", started["deep"], durableSteps+1)
	}
	doc := m.document(m.nodes[2], run)
	if len(doc.Steps) != durableSteps+1 {
		t.Errorf("the run has %d steps, want %d", len(doc.Steps), durableSteps+1)
	}
}

// TestDurableGivesUp repeatedly kills the process of a durable workflow that makes no progress.
// After the third loss, the run ends with an error.
func TestDurableGivesUp(t *testing.T) {
	t.Parallel()
	m := startMesh(t, 1)
	n := m.nodes[0]
	run := m.submitGatedSteps(n, "stuck", 3)
	for attempt := 1; attempt <= 4; attempt++ { // the first attempt completes a step
		var progress effect
		await(t, waitTimeout, func() string {
			for _, e := range m.effects() {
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
	r, err := m.result(n, run, waitTimeout)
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
	slow(t)
	m := newMesh(t)
	m.write("restarts.py", restartModule)
	for range 3 {
		m.add("--repo", "flows", "--repo", "restarts")
	}
	m.ready()
	var run, token string
	var task effect
	for n := 0; run == ""; n++ {
		token = fmt.Sprintf("restart-%d", n)
		r := m.nodes[n%3].doRequest(http.MethodPost, "/api/submit_workflow",
			fmt.Sprintf(`{"workspaceId":%q,"module":"restarts","target":"restart_workflow","arguments":[["json","\"%s\""]]}`, m.workspace, token))
		var submitted client.Submitted
		if err := json.Unmarshal([]byte(r.body), &submitted); err != nil || r.status != http.StatusOK {
			t.Fatalf("status %d: %s", r.status, r.body)
		}
		if task = m.awaitStart(token + ".again"); m.nodeOfEffect(task) != m.nodeOfEffect(m.awaitStart(token)) {
			run = submitted.RunID
		}
	}
	m.nodeOfEffect(task).hardKill()
	await(t, waitTimeout, func() string { // its process dies shortly afterwards, and must not pass the gate
		if alive(task.PID) {
			return "the task process of the killed node is still running"
		}
		return ""
	})
	m.openGate(token + "-again")
	chargeNode := m.nodeOfEffect(m.awaitStart(token + ".once"))
	for _, n := range m.nodes {
		if n != chargeNode && !slices.Contains(m.running(), n) {
			n.start()
		}
	}
	m.ready()
	chargeNode.hardKill()
	if got := compact(m.value(m.others(chargeNode)[0], run)); got != fmt.Sprintf(`["%s.again","abandoned"]`, token) {
		t.Errorf("the workflow returned %s", got)
	}
	started, ended := m.counts()
	if started[token+".again"] != 2 || ended[token+".again"] != 1 || started[token+".once"] != 1 {
		t.Errorf("tasks started: %v, finished: %v", started, ended)
	}
}

// awaitStepResult waits until the workflow has received the result of step k, and returns the
// latest line that records it.
func (m *mesh) awaitStepResult(token string, k int) (line effect) {
	m.t.Helper()
	await(m.t, waitTimeout, func() string {
		line = effect{}
		for _, e := range m.effects() {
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
func (m *mesh) submitGatedSteps(n *node, token string, steps int) (run string) {
	m.t.Helper()
	out := n.expectCLI(`^Workflow submitted \(run: R\w+\)\.\n$`, "submit", "--no-wait", "flows/gated_steps", `"`+token+`"`, strconv.Itoa(steps))
	return strings.TrimSuffix(strings.Fields(out)[3], ").")
}
