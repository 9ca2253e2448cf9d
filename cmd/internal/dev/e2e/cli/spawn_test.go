//go:build e2e

package cli

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestWorkflowCallsWorkflow runs a workflow that calls another. The callee is a separate run, which
// ends with its caller's run.
func TestWorkflowCallsWorkflow(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Leader()
	run := m.Submit(n, "outer", "o", "o")
	m.AwaitStart("o.1")
	doc := m.Document(n, run)
	_, call := doc.Steps[run+":2"].Latest()
	if call.Result == nil || call.Result.Type != client.ResultSpawned || call.Result.Execution == nil || !call.Result.Open() {
		t.Fatalf("the call is %+v", call.Result)
	}
	inner, _, _ := strings.Cut(call.Result.Execution.ExecutionID, ":")
	if child := m.Document(n, inner); child.Parent == nil || child.Parent.ExecutionID != call.ExecutionID {
		t.Errorf("the called run has parent %+v", child.Parent)
	}
	m.OpenGate("o")
	if got := m.Value(n, run); got != `["o","o.1"]` {
		t.Errorf("the caller returned %s", got)
	}
	if _, call := m.Document(n, run).Steps[run+":2"].Latest(); !call.Result.OK() || call.Result.Result == nil {
		t.Errorf("the call ended with %s", call.Result.Raw)
	}

	run = m.Submit(n, "outer", "c", "never")
	task := m.AwaitStart("c.1")
	o := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux", "--host", n.Host(), "runs", "cancel", run)
	if o.Status != 0 {
		t.Errorf("runs cancel: %s", o)
	}
	m.Settle(e2e.WaitTimeout)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if e2e.Alive(task.PID) {
			return "the process of the called workflow is still running"
		}
		return ""
	})
	inner, _, _ = strings.Cut(task.Execution, ":")
	if got := m.Runs(n)[inner].Status; got != "cancelled" {
		t.Errorf("the called run is %s", got)
	}
}
