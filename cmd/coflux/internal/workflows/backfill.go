package workflows

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/crontab"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const BackfillHelp = `
Choose the runs in one of three ways:

  coflux backfill shop.flows/day --each day=2026-01-01..2026-01-31 --at-most 4
  coflux backfill shop.flows/nightly --from 2026-03-01 --to 2026-03-07
  coflux backfill shop.flows/day --outdated

--each runs the workflow once for each value of an argument. --from and --to run it for the past times of
its schedule. Both leave out what has succeeded in another backfill, or for that time; --yes runs it again.

--outdated runs the periods that 'coflux workflows inspect' lists as outdated, failed or missing, in this
workflow and in those upstream and downstream of it. Upstream workflows go first. The command shows its
plan, with the steps that would repeat, and asks. If only the code has changed, it needs --from or --to.

The mesh starts the runs, so the backfill continues after this command exits. The command shows the
progress; repeat it to resume watching. If all runs have finished and some failed, it reruns the
failed runs. A durable run resumes, as with 'coflux runs rerun'.

  coflux backfill shop.flows/report 2026 --each region=eu,us,asia
  coflux backfill shop.flows/refund --each order=@orders.txt

A list separates its values with commas. A file has one on each line, or is a table with a column
that is named like the argument. Titles, the header, comments and totals are skipped, and a duplicate
runs once. Spaces around a value are removed. Put a value in double quotes to keep them, or if it
contains a separator.

A range can span days, with or without hyphens (20260101..20260131), months (2026-01..2026-12) or
integers, which keep their leading zeros (007..012). 'coflux schedules' also lists, pauses, resumes
and deletes backfills.
`

// BackfillOptions implements 'coflux backfill'.
type BackfillOptions struct {
	backfillFlags
	each, named []string
	outdated    bool
}

func (o *BackfillOptions) AddFlags(f *pflag.FlagSet) {
	f.StringArrayVar(&o.each, "each", nil, "run once for each value of an argument, `NAME=VALUES`: a range, FIRST..LAST, a comma-separated list, @FILE, or - for stdin")
	f.StringArrayVarP(&o.named, "arg", "a", nil, "pass another argument by name, as `NAME=VALUE` (repeatable)")
	f.BoolVar(
		&o.outdated,
		"outdated",
		false,
		"run what is outdated, failed or missing, also in upstream and downstream workflows",
	)
	o.addFlags(f, 4)
}

func (o *BackfillOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	hasRange := o.from != "" || o.to != ""
	switch {
	case !o.outdated && !hasRange:
		return o.runEach(ctx, a, args)
	case len(o.each) > 0:
		return errors.New("--each names the values to run: omit --outdated, --from and --to")
	case len(args) > 1 || len(o.named) > 0:
		return errors.New("the runs keep the arguments of their schedule or period: pass arguments only with --each")
	}
	module, target, err := a.ResolveWorkflow(ctx, args[0])
	if err != nil {
		return err
	}
	if o.outdated {
		return o.runOutdated(ctx, a, module, target)
	}
	schedule, err := scheduleOf(ctx, a, module, target)
	if err != nil {
		return err
	}
	return o.runTimes(ctx, a, schedule)
}

// runEach runs a workflow once for each value of an argument.
func (o *BackfillOptions) runEach(ctx context.Context, a *cli.App, args []string) error {
	if len(o.each) == 0 {
		return errors.New("choose the runs with --each NAME=VALUES, with --from and --to, or with --outdated")
	}
	if len(o.each) > 1 {
		return errors.New("--each can be used only once: list all values in it, as in --each region=eu,us, and pass other arguments with --arg")
	}
	given, err := parseEach(strings.Join(o.each, ""), a.ReadInput)
	if err != nil {
		return err
	}
	for _, note := range given.notes {
		a.Logf("note: %s", note)
	}
	if given.mayBeUnsplit {
		return clierr.WithHint(
			fmt.Errorf("--each has only one value, %s, which looks like a list or the name of a file", given.values[0]),
			"separate values with commas, or read them from a file with @FILE. Put a single value in double quotes",
		)
	}
	argument, rawValues := given.name, given.values
	refresh, err := o.refresh.Option()
	if err != nil {
		return err
	}
	r := client.ScheduleRequest{}
	if r.Module, r.Target, err = a.ResolveWorkflow(ctx, args[0]); err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	parameters, err := cli.RegisteredParameters(ctx, c, workspace, r.Module, r.Target)
	if err != nil {
		return err
	}
	encoded := make([]json.RawMessage, len(rawValues))
	for i, text := range rawValues {
		value, err := values.NamedArguments([]string{argument + "=" + text}, parameters)
		if err != nil {
			return err
		}
		encoded[i] = json.RawMessage(value[argument])
	}
	if given.isRange && encoded[0][0] == '"' { // 08 and 09 are not valid JSON, so 10 is a string too
		for i, text := range rawValues {
			if encoded[i][0] != '"' {
				encoded[i] = json.RawMessage(values.Quoted(text))
			}
		}
	}
	if r.Arguments, err = values.PositionalArguments(args[1:], parameters); err != nil {
		return err
	}
	if r.Named, err = values.NamedArguments(o.named, parameters); err != nil {
		return err
	}
	r.WorkspaceID, r.Name = workspace, o.name
	each := map[string]any{"argument": argument, "values": encoded, "atMost": o.maxConcurrent}
	identity := []any{r.Module, r.Arguments, r.Named, given.identity}
	if refresh != nil {
		each["refresh"], identity = refresh, append(identity, slices.Sorted(slices.Values(refresh.Tasks)))
	}
	if r.Name == "" {
		r.Name = r.Target + "-" + crontab.Fingerprint(identity...)
	}
	r.Options = map[string]any{"each": each}
	if o.flags.Changed("priority") {
		r.Options["priority"] = o.priority
	}
	if len(o.labels) > 0 {
		if r.Options["labels"], err = cli.ParseLabels(o.labels); err != nil {
			return err
		}
	}
	repeats, err := findRepeats(ctx, c, r, parameters, argument)
	if err != nil {
		return err
	}
	if o.dryRun {
		a.Logf("The backfill has %s, of which other backfills have run %d.",
			human.Count(len(encoded), "value"), repeats.count(encoded))
		return nil
	}
	if repeats.own != nil {
		each["values"] = repeats.existingValues(encoded, o.name == "")
	} else if !o.yes {
		if each["values"], err = repeats.selectValues(a, encoded, refresh != nil); err != nil {
			return err
		}
	}
	err = startBackfill(ctx, a, c, r)
	if errors.Is(err, errSucceeded) && refresh != nil {
		each["values"] = encoded
		if err = o.deleteForRefresh(ctx, a, c, r); err == nil {
			err = startBackfill(ctx, a, c, r)
		}
	}
	if err != nil || o.noWait {
		return WithArgumentHint(err, append(o.named, argument+"="), parameters)
	}
	return WatchBackfill(ctx, a, c, r)
}

var errSucceeded = errors.New("has already succeeded")

// startBackfill creates the backfill. If it already exists and has finished, its failed runs are
// rerun.
func startBackfill(ctx context.Context, a *cli.App, c *client.Client, r client.ScheduleRequest) error {
	submitCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err := c.CreateSchedule(submitCtx, r)
	if err == nil {
		a.Logf("Started backfill '%s'.", r.Name)
	}
	if !clierr.AlreadyExists(err) {
		return err
	}
	return ContinueBackfill(ctx, a, c, r)
}

// ContinueBackfill reruns the failed runs of an existing backfill, if it has finished.
func ContinueBackfill(ctx context.Context, a *cli.App, c *client.Client, r client.ScheduleRequest) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	progress, err := backfillProgress(ctx, c, r)
	if err != nil || progress.Done+len(progress.Failed) < progress.Total {
		return err
	}
	if len(progress.Failed) == 0 {
		return clierr.WithHint(fmt.Errorf("backfill %s %w", r.Name, errSucceeded),
			"--outdated runs what has changed since. To rerun all of it, delete it first: coflux schedules delete "+r.Name,
		)
	}
	if _, err = c.RunSchedule(ctx, r.WorkspaceID, r.Name); err == nil {
		a.Logf("Rerunning %s.", human.Count(len(progress.Failed), "failed run"))
	}
	return err
}

// backfillProgress fetches the progress of a backfill.
func backfillProgress(ctx context.Context, c *client.Client, r client.ScheduleRequest) (*client.Each, error) {
	doc, err := c.Schedules(ctx, r.WorkspaceID)
	if err != nil {
		return nil, fmt.Errorf("failed to get schedules: %w", err)
	}
	s, ok := doc.Value[r.Name]
	switch {
	case !ok:
		return nil, fmt.Errorf("backfill %s was deleted", r.Name)
	case s.Each == nil:
		return nil, fmt.Errorf("%s is not a backfill: choose another --name", r.Name)
	case s.Paused:
		return nil, clierr.WithHint(fmt.Errorf("backfill %s is %s", r.Name, FormatNextRun(s)), "to continue: coflux schedules resume "+r.Name)
	}
	return s.Each, nil
}

// WatchBackfill prints the progress of a backfill until it finishes.
func WatchBackfill(ctx context.Context, a *cli.App, c *client.Client, r client.ScheduleRequest) error {
	for last := ""; ; {
		progress, err := backfillProgress(ctx, c, r)
		if ctx.Err() != nil {
			a.Logf("interrupted: the backfill continues; 'coflux schedules pause %s' stops it", r.Name)
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		text := formatBackfill(progress)
		finished := !progress.MayGrow && progress.Done+len(progress.Failed) == progress.Total
		if finished {
			defer printBackfillWarnings(ctx, a, c, r)
		}
		switch {
		case a.JSON() && finished:
			return a.PrintJSONValue(progress)
		case a.JSON() || text == last:
		case a.StdoutTTY:
			fmt.Fprint(a.Stdout, "\r\x1b[K"+text)
		default:
			fmt.Fprintln(a.Stdout, text)
		}
		if last = text; !finished {
			_ = wait.Sleep(ctx, time.Second) // cancellation is handled above
			continue
		}
		if a.StdoutTTY {
			fmt.Fprintln(a.Stdout)
		}
		if len(progress.Failed) > 0 {
			return clierr.WithHint(clierr.Failed(fmt.Errorf("%s failed", human.Count(len(progress.Failed), "run"))), "'coflux schedules inspect "+r.Name+"' lists them. Once the cause is fixed, repeat the same command to rerun them")
		}
		return nil
	}
}

// printBackfillWarnings prints the distinct warnings of a backfill's successful runs, such as that a
// task was not refreshed, or that a run could not be resumed.
func printBackfillWarnings(ctx context.Context, a *cli.App, c *client.Client, r client.ScheduleRequest) {
	doc, err := c.ScheduleRuns(ctx, client.ScheduleRunsQuery{WorkspaceID: r.WorkspaceID, Name: r.Name, Limit: 1000})
	if err != nil {
		a.Logf("warning: cannot read the warnings of the runs: %v", err)
		return
	}
	const maxWarnings = 20
	seen := map[string]bool{}
	for _, entry := range doc.Value.Entries {
		if entry.Status != "completed" || seen[entry.Detail] || entry.Detail == "" {
			continue
		}
		if seen[entry.Detail] = true; len(seen) <= maxWarnings {
			a.Logf("warning: run %s: %s", entry.RunID, human.OneLine(entry.Detail))
		}
	}
	if len(seen) > maxWarnings {
		a.Logf("showing %d of %d warnings: 'coflux schedules inspect %s' lists every run", maxWarnings, len(seen), r.Name)
	}
}

// formatBackfill formats the progress of a backfill.
func formatBackfill(progress *client.Each) string {
	text := fmt.Sprintf("%d of %d done", progress.Done, progress.Total)
	if progress.Running > 0 {
		text += fmt.Sprintf(", %d running", progress.Running)
	}
	if len(progress.Failed) > 0 {
		text += fmt.Sprintf(", %d failed", len(progress.Failed))
	}
	return text
}
