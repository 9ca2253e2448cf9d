//go:build e2e

package faults

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// metricsWorkflow records a metric and its progress, and then waits.
const metricsWorkflow = `

@workflow()
def measured(token, gate):
    from coflux import Metric, MetricScale, progress
    effect("start", token)
    loss = Metric("loss", scale=MetricScale("error", units="%", lower=0), throttle=None)
    for i in progress(range(50)):
        loss.record(100 - i, at=i)
    effect("recorded", token)
    wait_for_gate(gate)
    effect("end", token)
`

// missingMetrics describes which metrics of a run the node does not show, or returns "" if it shows
// all.
func missingMetrics(n *e2e.Node, run string) string {
	ctx := n.Mesh.T.Context()
	page, err := n.Client.Metrics(ctx, client.MetricQuery{Run: run, Keys: []string{"loss"}})
	if err != nil {
		return err.Error()
	}
	if got := len(page.Value.Metrics); got != 50 {
		return fmt.Sprintf("%s shows %d points", n.Name, got)
	}
	for i, p := range page.Value.Metrics {
		if p.At != float64(i) || p.Value != float64(100-i) || p.ExecutionID != run+":1:1" {
			return fmt.Sprintf("%s shows %+v as point %d", n.Name, p, i)
		}
	}
	page, err = n.Client.Metrics(ctx, client.MetricQuery{Run: run, Execution: run + ":1:1", Keys: []string{"progress"}})
	if err != nil || len(page.Value.Metrics) == 0 {
		return fmt.Sprintf("%s shows no progress: %v", n.Name, err)
	}
	doc := n.Mesh.Document(n, run)
	definitions := doc.Steps[run+":1"].Executions["1"].Metrics
	loss, bar := definitions["loss"], definitions["progress"]
	if loss.Scale == nil || *loss.Scale != "error" || loss.Units == nil || !bar.Progress || bar.Upper == nil || *bar.Upper != 50 {
		return fmt.Sprintf("%s has the definitions %+v", n.Name, definitions)
	}
	return ""
}

// TestMetricsOutliveTheirNode checks that a task's data points and their definitions can be read
// from all nodes, even after the node that ran it has died.
func TestMetricsOutliveTheirNode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("flows.py", e2e.Flows+metricsWorkflow)
	for range 3 {
		m.Add("--repo", "flows")
	}
	m.Ready()
	run := m.Submit(m.Leader(), "measured", "m", "never")
	runner := m.NodeOfEffect(m.AwaitStart("m"))
	for _, n := range m.Nodes {
		e2e.Await(t, e2e.WaitTimeout, func() string { return missingMetrics(n, run) })
	}
	runner.HardKill()
	for _, n := range m.Others(runner) {
		e2e.Await(t, e2e.WaitTimeout, func() string { return missingMetrics(n, run) })
	}
}

// TestWorkerMetrics checks that metrics recorded in an agent-only process are delivered too.
func TestWorkerMetrics(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("flows.py", e2e.Flows+metricsWorkflow)
	n := m.Add()
	m.Ready()
	m.StartWorker(n.Host())
	m.AwaitAgents(n, 1)
	run := m.Submit(n, "measured", "w", "w")
	m.AwaitStart("w")
	e2e.Await(t, e2e.WaitTimeout, func() string { return missingMetrics(n, run) })
	m.OpenGate("w")
	m.Value(n, run)
}
