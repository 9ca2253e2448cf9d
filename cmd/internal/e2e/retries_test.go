package e2e

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/checker"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// submitWithRetries starts a run that is retried up to the given number of times.
func (m *mesh) submitWithRetries(n *node, retries int, target, token string, extraArgs ...any) (run string) {
	m.t.Helper()
	return m.submitWithTimeout(n, retries, 0, target, token, extraArgs...)
}

// submitWithTimeout starts a run with a timeout per attempt, in milliseconds. 0 means no timeout.
func (m *mesh) submitWithTimeout(n *node, retries, timeout int, target, token string, extraArgs ...any) (run string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), waitTimeout)
	defer cancel()
	m.retries[token] = retries
	end := m.hist.invoke(checker.Event{Op: "submit", Client: token, Node: n.name, Token: token})
	resp, err := n.client.Submit(ctx, client.SubmitRequest{WorkspaceID: m.workspace, Module: "flows", Target: target,
		Arguments: arguments(append([]any{token}, extraArgs...)...), Options: map[string]json.RawMessage{
			"retries": json.RawMessage(`{"limit":` + strconv.Itoa(retries) + `}`), "timeout": json.RawMessage(strconv.Itoa(timeout))}})
	end(checker.Event{Run: resp.RunID}, err)
	if err != nil {
		m.t.Fatalf("submit %s through %s: %v", token, n.name, err)
	}
	return resp.RunID
}

// TestRetries runs a task that fails twice, and kills the node that is executing another. Both runs
// succeed.
func TestRetries(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startMesh(t, 3)
	leader := m.leader()
	run := m.submitWithRetries(leader, 3, "flaky", "f", 2)
	if got := m.value(leader, run); got != `"f"` {
		t.Errorf("the run that failed twice returned %s", got)
	}
	doc := m.document(leader, run)
	step := doc.Steps[run+":1"]
	if n, e := step.Latest(); n != 3 || !e.Result.OK() || step.Retries == nil || *step.Retries.Limit != 3 {
		t.Errorf("the latest attempt is %d, with result %s", n, e.Result.Raw)
	}
	for attempt, next := range map[string]int{"1": 2, "2": 3} {
		if r := step.Executions[attempt].Result; r.Type != client.ResultError || r.Retry == nil || *r.Retry != next {
			t.Errorf("attempt %s: %s", attempt, r.Raw)
		}
	}
	if a, b := step.Executions["1"], step.Executions["2"]; *a.Node == *b.Node {
		t.Errorf("attempts 1 and 2 ran on %s, though other nodes were free", *a.Node)
	}
	m.retries["g"] = 1
	end := m.hist.invoke(checker.Event{Op: "submit", Client: "g", Node: leader.name, Token: "g"})
	o := runBinary(t, m.dir, nil, waitTimeout, "coflux", "--host", leader.host(), "submit", "--retries", "1", "flows/flaky", `"g"`, "2")
	end(checker.Event{Run: strings.TrimSpace(o.stdout)}, nil)
	if o.status != 1 || !strings.Contains(o.stderr, "ValueError: not yet") {
		t.Errorf("two failures with one retry: %s", o)
	}
	m.checkAttemptsTimeOut(leader)
	m.retries["w"] = 2
	if got := m.value(leader, m.submit(leader, "calls_flaky_task", "w", 2)); got != `"w"` {
		t.Errorf("the call that failed twice returned %s", got)
	}
	m.checkRetryAfterNodeLoss()
	m.settle(waitTimeout)
	m.verify(false)
}

// checkAttemptsTimeOut makes both attempts of a task exceed their timeout. Each must time out after
// its own time limit, and its process must exit.
func (m *mesh) checkAttemptsTimeOut(n *node) {
	m.t.Helper()
	run := m.submitWithTimeout(n, 1, 1500, "sleeps", "z", 600)
	r, err := m.result(n, run, waitTimeout)
	if err != nil || r.Type != client.ResultTimeout {
		m.t.Fatalf("a run that takes too long: %v %v", r, err)
	}
	step := m.document(n, run).Steps[run+":1"]
	for _, attempt := range []string{"1", "2"} {
		e := step.Executions[attempt]
		if elapsedMs := *e.CompletedAt - *e.AssignedAt; e.Result.Type != client.ResultTimeout || elapsedMs < 1500 {
			m.t.Errorf("attempt %s ended after %d ms with %s", attempt, elapsedMs, e.Result.Raw)
		}
	}
	for _, e := range m.effects() {
		if e.Token == "z" {
			await(m.t, waitTimeout, func() string {
				if alive(e.PID) {
					return "a task that timed out is still running"
				}
				return ""
			})
		}
	}
}

// checkRetryAfterNodeLoss kills the executing node. The run must complete on another one.
func (m *mesh) checkRetryAfterNodeLoss() {
	m.t.Helper()
	leader := m.leader()
	for i := range 50 {
		token := "k" + strconv.Itoa(i)
		run := m.submitWithRetries(leader, 1, "single", token, token)
		runner := m.nodeOfEffect(m.awaitStart(token))
		if runner == leader {
			m.openGate(token)
			m.value(leader, run)
			continue
		}
		start := time.Now()
		runner.hardKill()
		var second effect
		await(m.t, waitTimeout, func() string {
			for _, e := range m.effects() {
				if e.Execution == run+":1:2" {
					second = e
					return ""
				}
			}
			return "the second attempt has not started"
		})
		m.t.Logf("retried %s after kill -9 of the executing node", time.Since(start).Round(time.Millisecond))
		if m.nodeOfEffect(second) == runner {
			m.t.Errorf("the second attempt was assigned to the dead node")
		}
		m.openGate(token)
		if got := m.value(leader, run); got != `"`+token+`"` {
			m.t.Errorf("the run whose node died returned %s", got)
		}
		runner.start()
		m.ready()
		return
	}
	m.t.Fatal("every run was assigned to the leader")
}
