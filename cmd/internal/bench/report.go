package bench

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
)

// Report holds the results of a benchmark, in the form of its JSON output.
type Report struct {
	Version  string          `json:"version"`
	Nodes    int             `json:"nodes"`
	Slots    int             `json:"slots"`
	StartMS  float64         `json:"startMs,omitempty"` // until the first node responds
	ReadyMS  float64         `json:"readyMs,omitempty"` // until all nodes serve the module
	Baseline Baseline        `json:"baseline"`
	Results  []Result        `json:"workloads"`
	Idle     *Memory         `json:"memoryIdle,omitempty"`
	After    *Memory         `json:"memoryAfter,omitempty"`
	Stages   []Stage         `json:"trace,omitempty"`
	names    map[string]bool // requested workloads
}

func formatNumber(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }

func resultRows(r *Report) [][]string {
	rows := [][]string{{"Workload", "Measured", "p90", "p99", "What"}}
	for _, result := range r.Results {
		rows = append(rows, []string{result.Name, formatNumber(result.Value) + " " + result.Unit, formatOptional(result.P90), formatOptional(result.P99), result.Description})
	}
	return rows
}

func costRows(r *Report) [][]string {
	rows := [][]string{append([]string{"Workload"}, costNames...)}
	for _, result := range r.Results {
		if result.Cost == nil {
			continue
		}
		row := []string{result.Name}
		for _, value := range result.Cost.values() {
			row = append(row, formatNumber(value))
		}
		rows = append(rows, row)
	}
	return rows
}

func formatOptional(x float64) string {
	if x == 0 {
		return "-"
	}
	return formatNumber(x)
}

func formatMemory(m *Memory) string {
	var nodes []string
	for _, n := range m.Nodes {
		nodes = append(nodes, formatNumber(n))
	}
	return fmt.Sprintf("nodes %s MiB, %d child processes %s MiB", strings.Join(nodes, " "), m.Children, formatNumber(m.PythonMB))
}

// Print writes the report as text to w, calling table to print each table.
func (r *Report) Print(w io.Writer, table func(rows [][]string) error) error {
	b := r.Baseline
	fmt.Fprintf(w, "coflux %s, %s, %d slots, %d CPUs, Python %s\n", r.Version, human.Count(r.Nodes, "node"), r.Slots, b.CPUs, b.Python)
	fmt.Fprintf(w, "Baseline: Python forks and exits in %s ms (%s/s), starts in %s ms; fdatasync %s ms (p99 %s ms)\n",
		formatNumber(b.ForkMS), formatNumber(b.ForkRate), formatNumber(b.StartMS), formatNumber(b.FdatasyncMS), formatNumber(b.Fdatasync99))
	if b.Load > float64(b.CPUs)/2 {
		fmt.Fprintf(w, "The load average was %s before the benchmark. If other programs are still busy, the results understate this machine's performance\n", formatNumber(b.Load))
	}
	if r.StartMS > 0 {
		fmt.Fprintf(w, "Started: every node responds after %s ms, all serve the module after %s ms\n", formatNumber(r.StartMS), formatNumber(r.ReadyMS))
	}
	fmt.Fprintln(w)
	if err := table(resultRows(r)); err != nil {
		return err
	}
	if rows := costRows(r); len(rows) > 1 {
		fmt.Fprintf(w, "\nThe cost of one call, in all processes. A fork that only reads a job and writes a result takes %s ms of CPU time:\n", formatNumber(b.ForkedJobMS))
		if err := table(rows); err != nil {
			return err
		}
	}
	if r.Idle != nil && r.After != nil {
		fmt.Fprintf(w, "\nW5 memory       idle: %s; after: %s; peak per node %s MiB\n", formatMemory(r.Idle), formatMemory(r.After), formatNumber(r.After.PeakNode))
	}
	if len(r.Stages) > 0 {
		fmt.Fprintln(w, "\nOne child call, medians:")
		rows := [][]string{{"Stage", "ms after the one before", "ms since the first", "Measured"}}
		for _, s := range r.Stages {
			rows = append(rows, []string{s.Name, formatNumber(s.SinceMS), formatNumber(s.AtMS), strconv.Itoa(s.Samples)})
		}
		return table(rows)
	}
	return nil
}
