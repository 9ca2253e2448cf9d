package bench

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

//go:embed large_values.py meter.py
var largeValueClient embed.FS

// largeWorkloads lists the workloads of large_values.py.
var largeWorkloads = []string{
	"w9-numpy", "w9-pandas", "w9-arrow", "w9-polars",
	"w10-numpy", "w10-pandas", "w10-arrow", "w10-polars",
	"w11-numpy", "w11-pandas", "w11-arrow", "w11-polars",
}

// largeMetrics describes what large_values.py measures.
var largeMetrics = []Result{
	{Name: "CPU", Unit: "s", Description: "CPU time of the client, the nodes and the tasks"},
	{Name: "wall", Unit: "s", Description: "elapsed time"},
	{Name: "written", Unit: "MB", Description: "written to files by all processes"},
	{Name: "peak", Unit: "MB", Description: "memory growth of all processes, without the page cache"},
	{Name: "process peak", Unit: "MB", Description: "the largest memory growth of one process"},
}

// splitIsolated separates the workloads that need their own mesh from the others.
func splitIsolated(names []string) (others, isolated []string) {
	for _, name := range names {
		if slices.Contains(largeWorkloads, name) || slices.Contains(sharedWorkloads, name) {
			isolated = append(isolated, name)
		} else {
			others = append(others, name)
		}
	}
	return others, isolated
}

// measureIsolated runs workloads on the nodes of a program, which need not know them. Each
// gets a new mesh, so that none finds its values already stored.
func (o *Runner) measureIsolated(ctx context.Context, program string, names []string) (results []Result, err error) {
	for _, name := range names {
		if slices.Contains(sharedWorkloads, name) {
			shared, err := o.measureShared(ctx, program, name)
			if err != nil {
				return nil, err
			}
			results = append(results, shared...)
			continue
		}
		title := "W" + strings.ReplaceAll(name[1:], "-", " ")
		o.Progress(title)
		usage, err := o.runLarge(ctx, program, name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		for _, r := range largeMetrics {
			r.Name, r.Value, r.Count = title+" "+r.Name, round(usage[r.Name]), 1
			results = append(results, r)
		}
	}
	return results, nil
}

func (o *Runner) runLarge(ctx context.Context, program, name string) (usage map[string]float64, err error) {
	dir, err := os.MkdirTemp("", "coflux-bench-")
	if err != nil {
		return nil, fmt.Errorf("create a directory for the benchmark: %w", err)
	}
	defer os.RemoveAll(dir)
	clientDir, envDir := filepath.Join(dir, "client"), filepath.Join(dir, "env")
	if err := cmp.Or(WriteModule(dir), os.CopyFS(clientDir, largeValueClient)); err != nil {
		return nil, err
	}
	b, stop, err := o.start(ctx, program, dir, &Report{})
	defer func() { err = cmp.Or(err, stop()) }()
	if err != nil {
		return nil, err
	}
	if _, _, err := b.timeRun(ctx, b.Clients[0], "export_environment", envDir); err != nil {
		return nil, err
	}
	python, err := os.Readlink(filepath.Join(envDir, "python"))
	if err != nil {
		return nil, fmt.Errorf("find the nodes' interpreter: %w", err)
	}
	cmd := exec.CommandContext(ctx, python, "large_values.py", name, formatNumber(o.Scale), b.Clients[0].Base)
	for _, pid := range b.PIDs {
		cmd.Args = append(cmd.Args, strconv.Itoa(pid))
	}
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = clientDir, &stderr
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "COFLUX_") }) // they are for another mesh
	cmd.Env = append(cmd.Env, "PYTHONPATH="+envDir+":"+os.Getenv("PYTHONPATH"), "COFLUX_WORKSPACE="+o.Workspace)
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("the client failed (%s needs cloudpickle, NumPy and the workload's library; see --python): %w\n%s", python, err, bytes.TrimSpace(stderr.Bytes()))
	}
	if err := json.Unmarshal(out, &usage); err != nil {
		return nil, fmt.Errorf("read the client's report: %w", err)
	}
	return usage, nil
}
