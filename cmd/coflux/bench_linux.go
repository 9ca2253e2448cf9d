package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/bench"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/localmesh"
	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const benchHelp = `
Measures workloads with bodies that do nothing, so that what is left is the engine:

  w1  hello    one run of two executions after the other: submission to result
  w2  chain    a workflow calls a task 100 times and awaits each
  w3  fan-out  a workflow submits 1,000 tasks and gathers them (w3-5000, w3-10000: more)
      (w2-reused, w3-reused, w3-reused-10000: the same with reuse_process=True)
  w4  burst    500 runs at once, through all nodes
  w6  backlog  how much longer w1 and w4 take while 100,000 runs (--queued) wait that nobody serves
      (w6-limit: that wait for one full limit, w6-keys: each for a limit of its own)
  w7  map      task.map of 200,000 items that take next to no time
  w8  stream   50,000 small items from one task to another, through the mesh
  w5  memory   of the nodes and their Python processes, idle and after the others

Without --host it starts N nodes on this machine as dev does, with 8 slots between them. Python's own
process start, its fork and the disk's fdatasync are measured beside, for comparison. A mesh named by --host
must serve the module that --print-module prints.

With --against DIRECTORY it measures this version and the one whose programs lie there in turn, three times, and shows how many
times as fast this one is. It fails if a workload is slower in each round, by a factor of more than 1.4. Workloads that are not named
are w1 to w4.
`

// benchSlots is the number of slots of the whole mesh.
const benchSlots = 8

// benchOptions measure a mesh.
type benchOptions struct {
	benchRunner
	against     string
	printModule bool
	flags       *pflag.FlagSet
}

// benchRunner runs workloads, and collects the results in a report.
type benchRunner struct {
	Nodes              int      // to start on this machine
	Workloads          []string // empty for the default set
	Python             string
	Queued             int // runs in the backlog of W6
	Trace              bool
	Workspace, Project string // of the nodes that are started
	Progress           func(string)
}

// How long local nodes may take to become ready, and to drain when they stop.
const (
	benchReady = 60 * time.Second
	benchDrain = 10 * time.Second
)

func (o *benchOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.IntVar(&o.Nodes, "nodes", 1, "start `N` nodes on this machine")
	f.StringSliceVar(&o.Workloads, "workload", nil, "run only these, `w1,w2,..`; if not given: all but those with numbers and those of w6")
	f.IntVar(&o.Queued, "queued", 100_000, "for w6: `N` runs that nothing can run")
	f.StringVar(&o.against, "against", "", "compare with the version whose programs are in `DIRECTORY`")
	f.BoolVar(&o.Trace, "trace", false, "show where the time of one child call goes, stage by stage")
	f.StringVar(&o.Python, "python", "", "run this `INTERPRETER`")
	f.BoolVar(&o.printModule, "print-module", false, "print the Python module of the workloads and do nothing else")
}

// benchReport is the JSON form.
type benchReport struct {
	Version  string          `json:"version"`
	Nodes    int             `json:"nodes"`
	Slots    int             `json:"slots"`
	StartMS  float64         `json:"startMs,omitempty"` // until the first node answers
	ReadyMS  float64         `json:"readyMs,omitempty"` // until all serve the module
	Baseline bench.Baseline  `json:"baseline"`
	Figures  []bench.Figure  `json:"workloads"`
	Idle     *bench.Memory   `json:"memoryIdle,omitempty"`
	After    *bench.Memory   `json:"memoryAfter,omitempty"`
	Stages   []bench.Stage   `json:"trace,omitempty"`
	names    map[string]bool // of the workloads asked for
}

func (o *benchOptions) run(ctx context.Context, a *app, args []string) error {
	if o.printModule {
		_, err := fmt.Fprint(a.stdout, bench.Source)
		return err
	}
	if o.Queued < 1 || o.Queued > 1_000_000 {
		return fmt.Errorf("--queued %d is not possible: give 1 to 1000000", o.Queued)
	}
	names, err := bench.Workloads(o.Workloads)
	if err != nil {
		return err
	}
	o.Workspace, o.Project = a.opts.workspace, a.opts.project
	o.Progress = func(s string) { fmt.Fprintln(a.stderr, s) }
	if o.against != "" {
		if o.flags.Changed("host") || o.Trace {
			return errors.New("--against starts nodes of both versions here: leave --host and --trace out")
		}
		return o.compare(ctx, a)
	}
	dir, err := os.MkdirTemp("", "coflux-bench-")
	if err != nil {
		return fmt.Errorf("make a directory for the benchmark: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	report, err := o.NewReport(ctx, dir, names)
	if err != nil {
		return err
	}
	if o.flags.Changed("host") {
		err = o.remote(ctx, a, names, report)
	} else {
		err = o.local(ctx, dir, names, report)
	}
	if err != nil {
		if ctx.Err() != nil {
			return clierr.Failed(errors.New("interrupted"))
		}
		return err
	}
	if a.json() {
		return a.printJSONValue(report)
	}
	return a.printBench(report)
}

// remote measures the mesh that --host names.
func (o *benchOptions) remote(ctx context.Context, a *app, names []string, report *benchReport) error {
	if o.flags.Changed("nodes") {
		return errors.New("--nodes starts nodes here and --host names others: leave one of them out")
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	return o.MeasureRemote(ctx, c, workspace, names, report)
}

// NewReport starts a report for the named workloads by measuring this machine, using dir for
// temporary files.
func (o *benchRunner) NewReport(ctx context.Context, dir string, names []string) (report *benchReport, err error) {
	report = &benchReport{Version: version.String(), Nodes: o.Nodes, Slots: benchSlots, names: map[string]bool{}}
	for _, n := range names {
		report.names[n] = true
	}
	report.Baseline, err = bench.MeasureBaseline(ctx, o.Python, dir, runtime.NumCPU())
	return report, err
}

// MeasureRemote measures a running mesh.
func (o *benchRunner) MeasureRemote(ctx context.Context, c *client.Client, workspace string, names []string, report *benchReport) error {
	doc, err := c.Nodes(ctx)
	if err != nil {
		return fmt.Errorf("failed to list nodes: %w", err)
	}
	report.Nodes, report.Slots = len(doc.Value.Nodes), 0
	clients := []*client.Client{c}
	for _, n := range doc.Value.Nodes {
		if n.Slots != nil {
			report.Slots += *n.Slots
		}
		if !n.Self && n.State == "alive" {
			clients = append(clients, c.At(n.HTTP))
		}
	}
	b := &bench.Bench{Clients: clients, Workspace: workspace, Queued: o.Queued, Progress: o.Progress}
	if err := b.Check(ctx); err != nil {
		if errors.Is(err, bench.ErrNoModule) {
			return clierr.WithHint(err, "'coflux bench --print-module > "+bench.Module+".py' beside the modules of each node, and --repo "+bench.Module)
		}
		return err
	}
	return o.measure(ctx, b, names, report)
}

// local starts nodes, measures and stops them. W6 has a second mesh to compare with.
func (o *benchRunner) local(ctx context.Context, dir string, names []string, report *benchReport) (err error) {
	if err := bench.WriteModule(dir); err != nil {
		return err
	}
	b, stop, err := o.start(ctx, dir, report)
	defer func() { err = cmp.Or(err, stop()) }()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "w6") }) {
		beside, stop, err := o.start(ctx, dir, &benchReport{})
		defer func() { _ = stop() }() // an error of it changes nothing that was measured
		if err != nil {
			return err
		}
		b.Beside = beside
	}
	return o.measure(ctx, b, names, report)
}

// start starts a mesh to measure; stop is to be called in any case.
func (o *benchRunner) start(ctx context.Context, dir string, report *benchReport) (b *bench.Bench, stop func() error, err error) {
	slots := (benchSlots + o.Nodes - 1) / max(o.Nodes, 1)
	report.Slots = slots * o.Nodes
	start := time.Now()
	mesh, err := localmesh.Start(localmesh.Config{
		Nodes: o.Nodes, Repos: []string{bench.Module}, Required: []string{bench.Module}, Path: []string{dir}, Python: o.Python, Concurrency: slots,
		Workspace: o.Workspace, Project: o.Project, Drain: benchDrain, Progress: o.Progress,
	})
	if err != nil {
		return nil, func() error { return nil }, err
	}
	stop = func() error {
		stopping, cancel := context.WithTimeout(context.Background(), benchDrain+10*time.Second)
		defer cancel()
		return mesh.Stop(stopping, false)
	}
	if err := mesh.Answering(ctx, benchReady); err != nil {
		return nil, stop, err
	}
	report.StartMS = float64(time.Since(start).Milliseconds())
	if err := mesh.Ready(ctx, benchReady); err != nil {
		return nil, stop, err
	}
	report.ReadyMS = float64(time.Since(start).Milliseconds())
	b = &bench.Bench{Queued: o.Queued, Progress: o.Progress}
	if b.Workspace, err = mesh.WorkspaceID(ctx); err != nil {
		return nil, stop, err
	}
	for _, n := range mesh.Nodes {
		c := *n.Client
		c.DialPatience = 0
		b.Clients, b.PIDs = append(b.Clients, &c), append(b.PIDs, n.PID())
	}
	return b, stop, nil
}

func (o *benchRunner) measure(ctx context.Context, b *bench.Bench, names []string, report *benchReport) error {
	memory := func() (*bench.Memory, error) {
		if len(b.PIDs) == 0 || !report.names["w5"] {
			return nil, nil
		}
		m, err := bench.MeasureMemory(b.PIDs)
		return &m, err
	}
	var err error
	if report.Idle, err = memory(); err != nil {
		return err
	}
	for _, name := range names {
		if name == "w5" {
			continue
		}
		f, err := b.Run(ctx, name)
		if err != nil {
			return err
		}
		report.Figures = append(report.Figures, f...)
	}
	if report.After, err = memory(); err != nil {
		return err
	}
	if o.Trace {
		report.Stages, err = b.Trace(ctx)
	}
	return err
}

// compare measures this program and the one in the directory of --against in turn.
func (o *benchOptions) compare(ctx context.Context, a *app) error {
	all, err := o.Compare(ctx, o.against)
	if err != nil {
		return err
	}
	if a.json() {
		err = a.printJSONValue(all)
	} else {
		err = a.table(comparisonRows(all))
	}
	return errors.Join(err, slower(all))
}

// printBench prints the report as text.
func (a *app) printBench(r *benchReport) error {
	b := r.Baseline
	fmt.Fprintf(a.stdout, "coflux %s, %s, %d slots, %d CPUs, Python %s\n", r.Version, human.Count(r.Nodes, "node"), r.Slots, b.CPUs, b.Python)
	fmt.Fprintf(a.stdout, "This machine: Python forks and exits in %s ms (%s/s), starts in %s ms; fdatasync %s ms (p99 %s ms)\n",
		number(b.ForkMS), number(b.ForkRate), number(b.StartMS), number(b.FdatasyncMS), number(b.Fdatasync99))
	if b.Load > float64(b.CPUs)/2 {
		fmt.Fprintf(a.stdout, "The machine was busy before (load %s): the figures are worse than it can do\n", number(b.Load))
	}
	if r.StartMS > 0 {
		fmt.Fprintf(a.stdout, "Started: every node answers after %s ms, all serve the module after %s ms\n", number(r.StartMS), number(r.ReadyMS))
	}
	fmt.Fprintln(a.stdout)
	if err := a.table(figureRows(r)); err != nil {
		return err
	}
	if r.Idle != nil && r.After != nil {
		fmt.Fprintf(a.stdout, "\nW5 memory       idle: %s; after: %s; peak of a node %s MiB\n", memoryText(r.Idle), memoryText(r.After), number(r.After.PeakNode))
	}
	if len(r.Stages) > 0 {
		fmt.Fprintln(a.stdout, "\nOne child call, medians:")
		rows := [][]string{{"Stage", "ms after the one before", "ms since the first", "Measured"}}
		for _, s := range r.Stages {
			rows = append(rows, []string{s.Name, number(s.SinceMS), number(s.AtMS), strconv.Itoa(s.Measured)})
		}
		return a.table(rows)
	}
	return nil
}
