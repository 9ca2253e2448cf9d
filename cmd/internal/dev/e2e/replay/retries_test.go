//go:build e2e

package replay

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/checker"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestRetries runs a task that fails twice, and kills the node that is executing another. Both runs
// succeed.
func TestRetries(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	leader := m.Leader()
	run := m.SubmitWithRetries(leader, 3, "flaky", "f", 2)
	if got := m.Value(leader, run); got != `"f"` {
		t.Errorf("the run that failed twice returned %s", got)
	}
	doc := m.Document(leader, run)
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
	m.Retries["g"] = 1
	end := m.History.Invoke(checker.Event{Op: "submit", Client: "g", Node: leader.Name, Token: "g"})
	o := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux", "--host", leader.Host(), "submit", "--retries", "1", "flows/flaky", `"g"`, "2")
	end(checker.Event{Run: strings.TrimSpace(o.Stdout)}, nil)
	if o.Status != 1 || !strings.Contains(o.Stderr, "ValueError: not yet") {
		t.Errorf("two failures with one retry: %s", o)
	}
	checkAttemptsTimeOut(m, leader)
	m.Retries["w"] = 2
	if got := m.Value(leader, m.Submit(leader, "calls_flaky_task", "w", 2)); got != `"w"` {
		t.Errorf("the call that failed twice returned %s", got)
	}
	checkRetryAfterNodeLoss(m)
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
}

// checkAttemptsTimeOut makes both attempts of a task exceed their timeout. Each must time out after
// its own time limit, and its process must exit.
func checkAttemptsTimeOut(m *e2e.Mesh, n *e2e.Node) {
	m.T.Helper()
	run := m.SubmitWithTimeout(n, 1, 1500, "sleeps", "z", 600)
	r, err := m.Result(n, run, e2e.WaitTimeout)
	if err != nil || r.Type != client.ResultTimeout {
		m.T.Fatalf("a run that takes too long: %v %v", r, err)
	}
	step := m.Document(n, run).Steps[run+":1"]
	for _, attempt := range []string{"1", "2"} {
		e := step.Executions[attempt]
		if elapsedMs := *e.CompletedAt - *e.AssignedAt; e.Result.Type != client.ResultTimeout || elapsedMs < 1500 {
			m.T.Errorf("attempt %s ended after %d ms with %s", attempt, elapsedMs, e.Result.Raw)
		}
	}
	for _, e := range m.Effects() {
		if e.Token == "z" {
			e2e.Await(m.T, e2e.WaitTimeout, func() string {
				if e2e.Alive(e.PID) {
					return "a task that timed out is still running"
				}
				return ""
			})
		}
	}
}

// checkRetryAfterNodeLoss kills the executing node. The run must complete on another one.
func checkRetryAfterNodeLoss(m *e2e.Mesh) {
	m.T.Helper()
	leader := m.Leader()
	for i := range 50 {
		token := "k" + strconv.Itoa(i)
		run := m.SubmitWithRetries(leader, 1, "single", token, token)
		runner := m.NodeOfEffect(m.AwaitStart(token))
		if runner == leader {
			m.OpenGate(token)
			m.Value(leader, run)
			continue
		}
		start := time.Now()
		runner.HardKill()
		var second e2e.Effect
		e2e.Await(m.T, e2e.WaitTimeout, func() string {
			for _, e := range m.Effects() {
				if e.Execution == run+":1:2" {
					second = e
					return ""
				}
			}
			return "the second attempt has not started"
		})
		m.T.Logf("retried %s after kill -9 of the executing node", time.Since(start).Round(time.Millisecond))
		if m.NodeOfEffect(second) == runner {
			m.T.Errorf("the second attempt was assigned to the dead node")
		}
		m.OpenGate(token)
		if got := m.Value(leader, run); got != `"`+token+`"` {
			m.T.Errorf("the run whose node died returned %s", got)
		}
		runner.Start()
		m.Ready()
		return
	}
	m.T.Fatal("every run was assigned to the leader")
}

func TestRetryAfterUsesNoRetry(t *testing.T) {
	t.Parallel()
	s := startSagaShop(t)
	s.ExpectResult(e2e.SubmitNoWait(s.Node, "shop/fetch", s.Mesh.Dir), "101")
}
