//go:build !portable

package machines

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/bench"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

const BenchHelp = `
Runs workloads whose tasks do nothing, so that only the engine's overhead is measured:

  w1  hello    one run of two sequential executions: submission to result
  w2  chain    a workflow calls a task 100 times and awaits each
  w3  fan-out  a workflow submits 1,000 tasks and gathers them (w3-5000, w3-10000: more tasks)
  w4  burst    500 concurrent runs, through all nodes
      (w1-reused to w4-reused, w3-reused-10000: the same with reuse_process=True)
      (w1-inline, w2-inline, w4-inline: durable runs of inline steps; w1 and w4 have two steps)
  w6  backlog  how much w1 and w4 slow down while 100,000 unserved runs (--queued) are waiting
      (w6-limit: all wait for one exhausted limit, w6-keys: each waits for its own limit)
  w7  map      task.map over 200,000 items that take almost no time
  w8  stream   50,000 small items from one task to another, through the mesh
  w5  memory   of the nodes and their Python processes, idle and after the other workloads

These workloads run only on request, and measure the CPU time, elapsed time, bytes written and peak
memory for large values. Each has the variants -numpy, -pandas, -arrow and -polars, as in w9-arrow,
and needs that library, NumPy and cloudpickle:

  w9   round trip  a client passes 400 MB to a task, which returns another 400 MB
  w10  pipeline    five steps over 200 MB
  w11  broadcast   a client passes 200 MB to 40 calls

These also run only on request, and use share_process=200:

  w1-shared to w4-shared  the first four workloads
  w12                     1,000 calls that each wait 5 s for a server, with the default slots
  w12-growth              the memory and cost of 2,500, 5,000 and 10,000 such calls in flight

This one runs only on request, and takes minutes:

  w13  waiting  10,000 durable workflows wait for questions, children and slow calls, and are then
                answered at once: the memory, and how long a new run takes meanwhile

Without --host, the command starts N nodes on this machine, as dev does, with 8 slots in total.
It then also shows what one call costs the nodes and their Python processes: CPU time, page
faults, read and write system calls, and Raft commits. Python process startup, fork and fdatasync
latencies are measured for comparison. A mesh specified with --host must serve the module that
--print-module prints.

With --against DIRECTORY, the command alternately measures this version and the version whose
binaries are in DIRECTORY, three times, and shows the speedup of this version. It fails if a
workload is more than 1.4 times slower in every round. The default workloads are then w1 to w4.

--cost-against DIRECTORY compares the cost of a call instead, which detects smaller changes. It
runs shortened w1, w2, w2-reused and w3 workloads on both versions in turn, for eleven rounds, and
fails if the median of any cost has grown by more than 10%. It skips the last rounds of a workload
that has passed whatever they measure.
`

// BenchOptions implements 'coflux bench', which benchmarks a mesh.
type BenchOptions struct {
	bench.Runner
	against     string
	costAgainst string
	printModule bool
	flags       *pflag.FlagSet
}

func (o *BenchOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.IntVar(&o.Nodes, "nodes", 1, "start `N` nodes on this machine")
	f.StringSliceVar(&o.Workloads, "workload", nil, "run only these workloads, `w1,w2,..`; by default, all except "+
		"w1-reused, w4-reused, the inline, shared and numbered variants, the w6 workloads and w9 to w13")
	f.IntVar(&o.Queued, "queued", 100_000, "for w6: queue `N` runs that no node can run")
	f.Float64Var(&o.Scale, "scale", 1, "for w9 to w11: multiply the size of the values by `FACTOR`; for w13, the number of workflows")
	f.StringVar(&o.against, "against", "", "compare with the version whose binaries are in `DIRECTORY`")
	f.StringVar(&o.costAgainst, "cost-against", "", "compare the cost of a call with the version whose binaries are in `DIRECTORY`")
	f.BoolVar(&o.Trace, "trace", false, "show the latency of one child call, broken down by stage")
	f.StringVar(&o.Python, "python", "", "use this Python `INTERPRETER`")
	f.BoolVar(&o.printModule, "print-module", false, "print the Python module of the workloads and exit")
}

func (o *BenchOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if o.printModule {
		_, err := fmt.Fprint(a.Stdout, bench.Source)
		return err
	}
	if o.Queued < 1 || o.Queued > 1_000_000 {
		return fmt.Errorf("--queued %d is out of range: use 1 to 1000000", o.Queued)
	}
	if !(o.Scale >= 0.001 && o.Scale <= 10) {
		return fmt.Errorf("--scale %v is out of range: use 0.001 to 10", o.Scale)
	}
	names, err := bench.Workloads(o.Workloads)
	if err != nil {
		return err
	}
	o.Workspace, o.Project = a.Opts.Workspace, a.Opts.Project
	o.Progress = func(s string) { fmt.Fprintln(a.Stderr, s) }
	if o.costAgainst != "" && (o.against != "" || o.Trace || o.flags.Changed("host") || o.flags.Changed("workload")) {
		return errors.New("--cost-against runs its own workloads on local nodes of both versions: omit --against, --host, --trace and --workload")
	}
	if o.against != "" {
		if o.flags.Changed("host") || o.Trace {
			return errors.New("--against starts local nodes of both versions: omit --host and --trace")
		}
		return o.compare(ctx, a)
	}
	dir, err := os.MkdirTemp("", "coflux-bench-")
	if err != nil {
		return fmt.Errorf("create a directory for the benchmark: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if o.costAgainst != "" {
		return o.compareCost(ctx, a, dir)
	}
	report, err := o.NewReport(ctx, dir, names)
	if err != nil {
		return err
	}
	if o.flags.Changed("host") {
		err = o.runRemote(ctx, a, names, report)
	} else {
		err = o.MeasureLocal(ctx, dir, names, report)
	}
	if err != nil {
		if ctx.Err() != nil {
			return clierr.Failed(errors.New("interrupted"))
		}
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(report)
	}
	return report.Print(a.Stdout, a.Table)
}

// runRemote benchmarks the mesh named by --host.
func (o *BenchOptions) runRemote(ctx context.Context, a *cli.App, names []string, report *bench.Report) error {
	if o.flags.Changed("nodes") {
		return errors.New("--nodes starts local nodes and --host selects existing nodes: use only one of them")
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	return o.MeasureRemote(ctx, c, workspace, names, report)
}

// compare alternately benchmarks this program and the one in the --against directory.
func (o *BenchOptions) compare(ctx context.Context, a *cli.App) error {
	comparisons, err := o.Compare(ctx, o.against)
	if err != nil {
		return err
	}
	if a.JSON() {
		err = a.PrintJSONValue(comparisons)
	} else {
		err = a.Table(bench.ComparisonRows(comparisons))
	}
	return errors.Join(err, bench.CheckSlower(comparisons))
}

// compareCost compares the cost of a call with the program in the --cost-against directory.
func (o *BenchOptions) compareCost(ctx context.Context, a *cli.App, dir string) error {
	comparisons, err := o.CompareCost(ctx, dir, o.costAgainst)
	if err != nil {
		if ctx.Err() != nil {
			return clierr.Failed(errors.New("interrupted"))
		}
		return err
	}
	if a.JSON() {
		err = a.PrintJSONValue(comparisons)
	} else {
		err = a.Table(bench.CostComparisonRows(comparisons))
	}
	if err = errors.Join(err, bench.CheckCost(comparisons)); err == nil {
		a.Logf("%s", bench.CostSummary(o.costAgainst))
	}
	return err
}
