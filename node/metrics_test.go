package node

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/pyexec/platform"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// scrape reads all metrics of a node as Prometheus does.
func scrape(t *testing.T, n *Node) map[string]*dto.MetricFamily {
	t.Helper()
	resp, err := http.Get("http://" + n.HTTPAddress() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp.Status, err)
	}
	return families
}

// total sums a metric family's gauges, counters and sample counts.
func total(f *dto.MetricFamily) (sum float64) {
	for _, m := range f.GetMetric() {
		sum += m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount()+m.GetSummary().GetSampleCount())
	}
	return sum
}

// checkMetricsDoc checks that docs/monitoring.md has a row with the help text for each metric, and
// no other rows.
func checkMetricsDoc(t *testing.T, families map[string]*dto.MetricFamily) {
	t.Helper()
	text, err := os.ReadFile("docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	var want, got []string
	for name, f := range families {
		if strings.HasPrefix(name, "coflux_") {
			want = append(want, fmt.Sprintf("| `%s` | %s | %s |", name, strings.ToLower(f.GetType().String()), f.GetHelp()))
		}
	}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "| `") {
			got = append(got, strings.TrimSpace(line))
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("docs/monitoring.md: -want +got:\n%s", diff)
	}
	alerts, err := os.ReadFile("../examples/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`coflux_[a-z_]+`).FindAllString(string(alerts), -1) {
		if base := strings.TrimSuffix(strings.TrimSuffix(name, "_sum"), "_count"); families[base] == nil {
			t.Errorf("alerts.yml uses %s, which does not exist", name)
		}
	}
}

// Mesh-wide metrics are the same on every node, per-node metrics add up, and all of them change.
func TestPrometheusMetrics(t *testing.T) {
	t.Parallel()
	nodes := startMesh(t, 3, module(t, "greetings", greetings), "greetings")
	workspace, err := decideWithRetry(t.Context(), nodes[0], &workspaces.CreateWorkspace{Project: "p", Name: "pooled", Ensure: true})
	if err != nil || workspace.Err != nil {
		t.Fatal(workspace, err)
	}
	spec := state.PoolSpec{
		Driver:      "slurm",
		Slots:       1,
		MaxWorkers:  1,
		MaxPending:  1,
		MaxPerDay:   7_200_000,
		TimeLimit:   60_000,
		IdleTimeout: 1000,
	}
	reply, err := decideWithRetry(
		t.Context(),
		nodes[0],
		&pools.SyncPool{
			Workspace: workspace.Response.IDs().WorkspaceID,
			Name:      "gpu",
			Spec:      spec,
			Launcher:  "L",
			Sequence:  1,
		},
	)
	if err != nil || reply.Err != nil {
		t.Fatal(reply, err)
	}
	submit(t, nodes[0], "greetings", "my_workflow", `"Joe"`)
	submit(t, nodes[1], "greetings", "fails")
	want := map[string]float64{"coflux_pool_day_seconds": 7200, "coflux_runs": 0, "coflux_runs_created_total": 2, "coflux_runs_ended_total": 2, "coflux_executions_ended_total": 3,
		"coflux_queue_seconds": 3, "coflux_execution_seconds": 3, "coflux_sessions": 3, "coflux_slots": 12}
	sums := map[string]float64{}
	for _, n := range nodes {
		testkit.Eventually(t, 30*time.Second, n.cfg.Name+" has seen both runs", func() bool { return total(scrape(t, n)["coflux_runs_ended_total"]) == 2 })
		families, got := scrape(t, n), map[string]float64{}
		for name, f := range families {
			sums[name] += total(f)
			if _, meshWide := want[name]; meshWide {
				got[name] = total(f)
			}
			if meshWide := strings.Contains(f.GetHelp(), "across the mesh"); strings.HasPrefix(name, "coflux_") && meshWide == strings.HasPrefix(name, "coflux_node_") {
				t.Errorf("%s: either the name must start with coflux_node_ or the help must say \"across the mesh\": %q", name, f.GetHelp())
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: -want +got:\n%s", n.cfg.Name, diff)
		}
		problems, err := promlint.NewWithMetricFamilies(slices.Collect(maps.Values(families))).Lint()
		if err != nil || len(problems) > 0 {
			t.Errorf("promtool would report problems: %v %v", problems, err)
		}
	}
	if sums["coflux_node_slots"] != 12 {
		t.Errorf("%v slots", sums["coflux_node_slots"])
	}
	// On a busy machine, an election can fall between the scrapes.
	testkit.Eventually(t, 30*time.Second, "exactly one node reports that it is the leader", func() bool {
		leaders := 0.0
		for _, n := range nodes {
			leaders += total(scrape(t, n)["coflux_node_leader"])
		}
		return leaders == 1
	})
	for _, name := range []string{"coflux_node_commit_seconds", "coflux_node_python_processes", "coflux_node_disk_free_bytes", "coflux_node_raft_log_bytes",
		"coflux_node_raft_applied_index", "coflux_node_raft_apply_seconds", "coflux_node_gossip_probe_seconds", "coflux_node_gossip_members",
		"go_goroutines", "process_resident_memory_bytes"} {
		if sums[name] == 0 {
			t.Errorf("metric %s is missing or zero", name)
		}
	}
	if !platform.IsPortable { // it has no metric for the memory of tasks this small
		checkMetricsDoc(t, scrape(t, nodes[0]))
	}
	testkit.Eventually(t, 30*time.Second, "every node reports that the mesh can tolerate a node failure", func() bool {
		return !slices.ContainsFunc(nodes, func(n *Node) bool { return total(scrape(t, n)["coflux_survivable_losses"]) != 1 })
	})
}
