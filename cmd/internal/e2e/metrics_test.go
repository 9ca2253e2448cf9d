package e2e

import (
	"fmt"
	"testing"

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
func missingMetrics(n *node, run string) string {
	ctx := n.m.t.Context()
	page, err := n.client.Metrics(ctx, client.MetricQuery{Run: run, Keys: []string{"loss"}})
	if err != nil {
		return err.Error()
	}
	if got := len(page.Value.Metrics); got != 50 {
		return fmt.Sprintf("%s shows %d points", n.name, got)
	}
	for i, p := range page.Value.Metrics {
		if p.At != float64(i) || p.Value != float64(100-i) || p.ExecutionID != run+":1:1" {
			return fmt.Sprintf("%s shows %+v as point %d", n.name, p, i)
		}
	}
	page, err = n.client.Metrics(ctx, client.MetricQuery{Run: run, Execution: run + ":1:1", Keys: []string{"progress"}})
	if err != nil || len(page.Value.Metrics) == 0 {
		return fmt.Sprintf("%s shows no progress: %v", n.name, err)
	}
	doc := n.m.document(n, run)
	definitions := doc.Steps[run+":1"].Executions["1"].Metrics
	loss, bar := definitions["loss"], definitions["progress"]
	if loss.Scale == nil || *loss.Scale != "error" || loss.Units == nil || !bar.Progress || bar.Upper == nil || *bar.Upper != 50 {
		return fmt.Sprintf("%s has the definitions %+v", n.name, definitions)
	}
	return ""
}

// TestMetricsOutliveTheirNode checks that a task's data points and their definitions can be read
// from all nodes, even after the node that ran it has died.
func TestMetricsOutliveTheirNode(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("flows.py", flows+metricsWorkflow)
	for range 3 {
		m.add("--repo", "flows")
	}
	m.ready()
	run := m.submit(m.leader(), "measured", "m", "never")
	runner := m.nodeOfEffect(m.awaitStart("m"))
	for _, n := range m.nodes {
		await(t, waitTimeout, func() string { return missingMetrics(n, run) })
	}
	runner.hardKill()
	for _, n := range m.others(runner) {
		await(t, waitTimeout, func() string { return missingMetrics(n, run) })
	}
}

// TestWorkerMetrics checks that metrics recorded in an agent-only process are delivered too.
func TestWorkerMetrics(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("flows.py", flows+metricsWorkflow)
	n := m.add()
	m.ready()
	m.startWorker(n.host())
	m.awaitAgents(n, 1)
	run := m.submit(n, "measured", "w", "w")
	m.awaitStart("w")
	await(t, waitTimeout, func() string { return missingMetrics(n, run) })
	m.openGate("w")
	m.value(n, run)
}
