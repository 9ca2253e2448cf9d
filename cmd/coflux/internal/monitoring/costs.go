package monitoring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/machines"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

const CostsHelp = `Sums the resource usage of finished attempts: for the runs of the last 30 days, for the runs
selected by flags, or for one run.

  coflux costs --since 7d --by person
  coflux costs --workflow report --by task
  coflux costs --by label:customer --csv > costs.csv

A run's memory is the highest peak of its attempts; ≥ marks a lower bound. A percentage shows how the
newer half of the runs differs from the older half, if the difference is 10% or more. A workflow
called by another workflow counts as a separate run.

A second table shows the hours of each pool, unless runs are selected by anything but their time.`

// CostsOptions implements 'coflux costs', which sums the resource usage of runs.
type CostsOptions struct {
	runs.RunSelection
	by    string
	csv   bool
	limit int
}

func (o *CostsOptions) AddFlags(f *pflag.FlagSet) {
	o.RunSelection.AddFlags(f)
	f.StringVar(&o.by, "by", "", "group by `KIND`: workflow, task, run, person, node, label, or label:NAME (default workflow, and task for one run)")
	f.BoolVar(&o.csv, "csv", false, "write CSV, for spreadsheets")
	f.IntVar(&o.limit, "limit", 0, "show at most `N` rows (default 100, and all with --csv)")
}

func (o *CostsOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	query, err := o.Query(a.Now())
	switch {
	case err != nil:
		return err
	case o.limit < 0:
		return fmt.Errorf("limit %d is not a positive number: check --limit", o.limit)
	case o.csv && a.JSON():
		return errors.New("--csv and -o json are mutually exclusive: use only one of them")
	case len(args) > 0 && o.IsSet():
		return errors.New("pass a run or flags that select runs, but not both")
	}
	if query.Limit = o.limit; o.csv {
		query.Limit = cmp.Or(o.limit, math.MaxInt32)
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	by, run := cmp.Or(o.by, "workflow"), ""
	if len(args) > 0 {
		by, run = cmp.Or(o.by, "task"), args[0]
	}
	doc, err := c.Costs(ctx, workspace, by, run, query)
	switch {
	case err != nil:
		return fmt.Errorf("failed to compute the costs: %w", err)
	case a.JSON():
		return a.PrintJSON(doc.Raw)
	case o.csv:
		err = doc.Value.WriteCSV(a.Stdout)
	case len(doc.Value.Rows) == 0:
		_, err = fmt.Fprintln(a.Stdout, "No finished attempts found.")
	default:
		err = a.Table(costRows(doc.Value))
	}
	if len(doc.Value.Pools) > 0 && !o.csv && err == nil {
		fmt.Fprintln(a.Stdout)
		err = a.Table(machines.PoolCostRows(doc.Value.Pools))
	}
	for _, advice := range doc.Value.Advice {
		a.Logf("%s", cli.Printable(advice))
	}
	if doc.Value.More > 0 {
		a.Logf("%s not shown: use --limit to show more.", human.Count(doc.Value.More, "row"))
	}
	return err
}

// costRows returns the rows of the table, including the header and the total.
func costRows(doc client.Costs) [][]string {
	kind, _, _ := strings.Cut(doc.By, ":")
	rows := [][]string{{strings.ToUpper(kind[:1]) + kind[1:], "Runs", "Processor", "Share", "Median run", "Median memory", "Highest", "Read", "Written"}}
	if doc.Total.OutOfMemory > 0 {
		rows[0] = append(rows[0], "Out of memory")
	}
	add := func(name string, c client.Cost) {
		row := []string{name, strconv.Itoa(c.Runs), formatCPUTime(c.CPUMs), fmt.Sprintf("%.0f%%", 100*float64(c.CPUMs)/float64(max(1, doc.Total.CPUMs))), formatCPUTime(c.CPUMsMedian) + formatTrend(c.CPUTrend), "-", "-",
			bytesize.Format(float64(c.ReadBytes)), bytesize.Format(float64(c.WrittenBytes))}
		if c.MemoryHighest > 0 {
			row[5], row[6] = bytesize.Format(float64(c.MemoryMedian))+formatTrend(c.MemoryTrend), bytesize.Format(float64(c.MemoryHighest))
			if !c.Exact {
				row[6] = "≥" + row[6]
			}
		}
		rows = append(rows, append(row, strconv.Itoa(c.OutOfMemory))[:len(rows[0])])
	}
	for _, c := range doc.Rows {
		add(cmp.Or(c.Name, "(none)"), c)
	}
	if len(doc.Rows)+doc.More > 1 {
		doc.Total.CPUTrend, doc.Total.MemoryTrend = nil, nil // trends across different rows are meaningless
		add("(all)", doc.Total)
	}
	return rows
}

func formatCPUTime(ms int64) string { return human.FormatElapsed(time.Duration(ms) * time.Millisecond) }

// formatTrend formats a percentage change, omitting changes small enough to be noise.
func formatTrend(percent *int) string {
	if percent == nil || max(*percent, -*percent) < 10 {
		return ""
	}
	return fmt.Sprintf(" %+d%%", *percent)
}

const CostsForgetHelp = `Discards the memory estimate of a task or workflow, so that its calls no longer wait for that
much memory. A new estimate is made from the next two calls. Usage reports are
unaffected. Changing the code has the same effect.`

// ResetMemoryEstimate implements 'coflux costs forget'.
func ResetMemoryEstimate(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	module, target, _ := strings.Cut(args[0], "/")
	if module == "" || target == "" {
		return fmt.Errorf("%q is not of the form MODULE/TASK: 'coflux costs --by task' lists the names", args[0])
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.ForgetMemory(ctx, workspace, module, target); err != nil {
		return err
	}
	return a.Report(map[string]any{"module": module, "target": target}, "Discarded the memory estimate of %s in workspace '%s'.\n", cli.Printable(args[0]), cli.Printable(a.Opts.Workspace))
}
