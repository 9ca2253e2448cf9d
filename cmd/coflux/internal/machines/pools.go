package machines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/node/text/durations"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

const PoolsHelp = `
A pool borrows workers from Slurm, Kubernetes, Podman or Docker while work is waiting for them, and
gives them back when they are idle. A file describes it, and a launcher runs it:

  coflux pools check gpu.toml
  coflux pools run gpu.toml

Hours are those of the last day. Each job reserves the rest of its time limit against the cap.
`

// ExplainPoolsCreate is for users of Coflux 0.11, whose server stored and ran the launch commands.
func ExplainPoolsCreate(context.Context, *cli.App, []string) error {
	return clierr.WithHint(errors.New("nodes do not store or run launch commands"), "describe the pool in a file, and start its launcher with 'coflux pools run FILE'")
}

func formatHours(ms int64) string {
	return fmt.Sprintf("%.2f", float64(ms)/float64(time.Hour.Milliseconds()))
}

func formatPoolHours(p client.Pool) string {
	text := formatHours(p.UsedMs)
	if p.Spec.MaxPerDayMs > 0 {
		text += " of " + strings.TrimSuffix(formatHours(p.Spec.MaxPerDayMs), ".00")
		if p.ReservedMs > 0 {
			text += ", and " + formatHours(p.ReservedMs) + " reserved"
		}
	}
	return text
}

func ListPools(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Pools(ctx, workspace)
	switch {
	case err != nil:
		return err
	case a.JSON():
		return a.PrintJSON(doc.Raw)
	case len(doc.Value) == 0:
		fmt.Fprintln(a.Stdout, "No pools. 'coflux pools run FILE' starts one.")
		return nil
	}
	rows := [][]string{{"Pool", "Driver", "Status", "Workers", "Pending", "Max", "Hours"}}
	var problems []client.PoolProblem
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		p := doc.Value[name]
		rows = append(rows, []string{name, p.Spec.Driver, p.Status, strconv.Itoa(p.Workers), strconv.Itoa(p.Pending), strconv.Itoa(p.Spec.MaxWorkers), formatPoolHours(p)})
		problems = append(problems, p.Problems...)
	}
	err = a.Table(rows)
	printPoolProblems(a, problems)
	return err
}

func printPoolProblems(a *cli.App, problems []client.PoolProblem) {
	for _, p := range problems {
		fmt.Fprintf(a.Stdout, "\nPool %s: %s\n", p.Pool, cli.Printable(p.Text))
		printIndented(a, p.Output)
	}
}

func printIndented(a *cli.App, output string) {
	for line := range strings.Lines(output) {
		fmt.Fprintf(a.Stdout, "    %s\n", escape.Text(strings.TrimRight(line, "\n")))
	}
}

func findPool(pools map[string]client.Pool, name string) (client.Pool, error) {
	if p, ok := pools[name]; ok {
		return p, nil
	}
	return client.Pool{}, cli.DidYouMean(cli.NotFound("pool not found: "+cli.Printable(name)), name, slices.Collect(maps.Keys(pools)), "'coflux pools' lists them")
}

func InspectPool(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	doc, err := c.Pools(ctx, workspace)
	if err != nil {
		return err
	}
	p, err := findPool(doc.Value, args[0])
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(p)
	}
	s, resources := p.Spec, []string{human.Count(p.Spec.Concurrency, "slot")}
	for _, name := range slices.Sorted(maps.Keys(s.Resources)) {
		amount := strconv.FormatInt(s.Resources[name], 10)
		if name == "memory" {
			amount = bytesize.Format(float64(s.Resources[name]))
		}
		resources = append(resources, name+"="+amount)
	}
	for _, field := range [][2]string{
		{"Pool", p.Name}, {"Status", p.Status}, {"Driver", s.Driver}, {"Launcher", cmp.Or(p.Launcher, "none")},
		{"Workers", fmt.Sprintf("%d connected and %d pending, of at most %d", p.Workers, p.Pending, s.MaxWorkers)}, {"Hours", formatPoolHours(p)},
		{"Time limit", durations.Format(s.TimeLimitMs)}, {"Idle timeout", durations.Format(s.IdleTimeoutMs)}, {"Each worker", strings.Join(resources, ", ")},
		{"Provides", cli.FormatTags(s.Provides)}, {"Accepts", cli.FormatTags(s.Accepts)}, {"Python", cmp.Or(strings.TrimSpace(p.Python+" "+p.Platform), "not known yet")},
	} {
		fmt.Fprintf(a.Stdout, "%-14s%s\n", field[0]+":", cli.Printable(field[1]))
	}
	printPoolProblems(a, p.Problems)
	return nil
}

// readLaunches returns the launches of the named pool, or of all pools, newest first.
func readLaunches(ctx context.Context, c *client.Client, workspace string, names []string) ([]client.Launch, error) {
	doc, err := c.Pools(ctx, workspace)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(doc.Value))
	}
	launches := []client.Launch{}
	for _, name := range names {
		p, err := findPool(doc.Value, name)
		if err != nil {
			return nil, err
		}
		launches = append(launches, p.Launches...)
	}
	slices.SortStableFunc(launches, func(a, b client.Launch) int { return cmp.Compare(b.CreatedAt, a.CreatedAt) })
	return launches, nil
}

func ListLaunches(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	launches, err := readLaunches(ctx, c, workspace, args)
	switch {
	case err != nil:
		return err
	case a.JSON():
		return a.PrintJSONValue(launches)
	case len(launches) == 0:
		fmt.Fprintln(a.Stdout, "No launches.")
		return nil
	}
	rows := [][]string{{"Launch", "Status", "Job", "Created", "Ran for", "Calls", "Reason"}}
	for _, l := range launches {
		rows = append(rows, []string{l.Name, l.Status, cli.OrDash(l.JobID), human.FormatTime(l.CreatedAt),
			(time.Duration(l.RunningMs) * time.Millisecond).Round(time.Second).String(), strconv.Itoa(l.Calls), cli.OrDash(l.Reason)})
	}
	return a.Table(rows)
}

func ShowLaunchOutput(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	launches, err := readLaunches(ctx, c, workspace, nil)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(launches, func(l client.Launch) bool { return l.Name == args[0] })
	if i < 0 {
		return clierr.WithHint(cli.NotFound("launch not found: "+cli.Printable(args[0])), "'coflux pools launches' lists them, with names such as gpu-7")
	}
	l := launches[i]
	if a.JSON() {
		return a.PrintJSONValue(l)
	}
	if a.Logf("Launch %s: %s", l.Name, cli.Printable(strings.TrimSuffix(l.Status+", "+l.Reason, ", "))); l.Output == "" {
		a.Logf("The mesh keeps output only if a job fails or dies. For Slurm and processes, see %s.log in the pool's log-dir.", l.JobName)
		return nil
	}
	_, err = fmt.Fprintln(a.Stdout, escape.Text(l.Output))
	return err
}

func EnablePool(enabled bool) func(context.Context, *cli.App, *client.Client, string, []string) error {
	return func(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
		if err := c.EnablePool(ctx, workspace, args[0], enabled); err != nil {
			return err
		}
		message := "Disabled pool %s. Its launcher cancels the pending jobs, and its workers continue until they are idle.\n"
		if enabled {
			message = "Enabled pool %s.\n"
		}
		return a.Report(map[string]any{"name": args[0], "enabled": enabled}, message, args[0])
	}
}

type PoolsRemoveOptions struct{ force bool }

func (o *PoolsRemoveOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.force, "force", false, "remove it even if some of its jobs may still exist; each exits as soon as it starts")
}

func (o *PoolsRemoveOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	if err := c.RemovePool(ctx, workspace, args[0], o.force); err != nil {
		return err
	}
	return a.Report(map[string]any{"name": args[0]}, "Removed pool %s.\n", args[0])
}

func PoolCostRows(costs []client.PoolCost) [][]string {
	rows := [][]string{{"Pool", "Launches", "Failed", "Hours"}}
	for _, c := range costs {
		rows = append(rows, []string{c.Name, strconv.Itoa(c.Launches), strconv.Itoa(c.Failures), formatHours(c.RunningMs)})
	}
	return rows
}
