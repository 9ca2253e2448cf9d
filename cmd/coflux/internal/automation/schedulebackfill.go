package automation

import (
	"context"
	"errors"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const ScheduleBackfillHelp = `
Starts one run for each scheduled time in the range, oldest first, with scheduled_time() set to that
time. It uses the schedule's current timing, calendar and arguments. --from and --to are inclusive,
and in the schedule's time zone. Times whose run is queued or in progress are left out.

The command shows how many runs it will start. It leaves out the times that have succeeded, unless you
pass --yes. With --refresh, or if all times have succeeded, it asks before it runs them again.

  coflux schedules backfill nightly --from 2026-03-01 --to 2026-03-07 --refresh
  coflux schedules backfill shop.flows/report --from 2026-01-01 --to 2026-03-31

As with 'coflux backfill', the backfill continues after this command exits. Repeat the command to
resume watching, or to rerun the failed runs once all have finished.
`

// ScheduleBackfillOptions implements 'coflux schedules backfill'.
type ScheduleBackfillOptions struct {
	request                 client.BackfillScheduleRequest
	maxConcurrent, priority int
	labels                  []string
	dryRun, noWait, yes     bool
	refresh                 workflows.RefreshFlags
	flags                   *pflag.FlagSet
}

func (o *ScheduleBackfillOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.request.From, "from", "", "start the range at this `DATE`, such as 2026-03-01 or '2026-03-01 18:30'")
	f.StringVar(&o.request.To, "to", "", "end the range with this `DATE`; today's date means until now")
	f.BoolVar(
		&o.request.SkipSucceeded,
		"skip-succeeded",
		false,
		"leave out the times whose latest run has succeeded, also with --refresh or --yes",
	)
	f.IntVar(&o.maxConcurrent, "at-most", 0, "allow at most `N` concurrent runs, up to 100; defaults to 1, or 4 if the schedule allows overlap")
	f.IntVar(&o.priority, "priority", 0, "`PRIORITY` of the runs, from 0 (start after others) to 9 (start before others); defaults to the schedule's priority")
	f.StringVar(&o.request.Backfill, "name", "", "name the backfill `NAME`; by default, the name is derived from the schedule and the range")
	o.refresh.AddFlags(f)
	cli.AddLabelFlag(f, &o.labels, "each run")
	f.BoolVar(&o.dryRun, "dry-run", false, "only show how many runs would start")
	f.BoolVarP(&o.yes, "yes", "y", false, "also run the times that have or may have succeeded")
	f.BoolVar(&o.noWait, "no-wait", false, "return immediately")
}

func (o *ScheduleBackfillOptions) Run(ctx context.Context, a *cli.App, args []string) (err error) {
	r := o.request
	if r.From == "" || r.To == "" {
		return errors.New("specify the range with --from and --to, as in --from 2026-03-01 --to 2026-03-07")
	}
	if o.flags.Changed("at-most") {
		r.AtMost = &o.maxConcurrent
	}
	if o.flags.Changed("priority") {
		r.Priority = &o.priority
	}
	if r.Refresh, err = o.refresh.Option(); err != nil {
		return err
	}
	if r.Labels, err = cli.ParseLabels(o.labels); err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	r.WorkspaceID, r.Name = workspace, args[0]
	send := func(dryRun bool) (client.ScheduleBackfill, error) {
		ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
		defer cancel()
		r.DryRun = dryRun
		return c.BackfillSchedule(ctx, r)
	}
	plan, err := send(true)
	if err != nil {
		return err
	}
	if !o.yes && r.Refresh == nil && !r.SkipSucceeded && plan.Succeeded > 0 {
		r.SkipSucceeded = true
		rest, err := send(true)
		if err != nil {
			return err
		}
		r.SkipSucceeded = rest.Runs > 0 || rest.Exists // otherwise the user means to repeat them
		if r.SkipSucceeded {
			plan = rest
		}
	}
	backfill := client.ScheduleRequest{WorkspaceID: workspace, Name: plan.Backfill}
	a.Logf("%s", plan.Summary)
	if plan.Warning != "" {
		a.Logf("warning: %s", plan.Warning)
	}
	switch {
	case o.dryRun:
	case plan.Exists:
		err = workflows.ContinueBackfill(ctx, a, c, backfill)
	case plan.Runs > 0:
		if err := o.confirm(a, plan); err != nil {
			return err
		}
		if plan, err = send(false); err == nil && (plan.Runs > 0 || plan.Exists) {
			a.Logf("Started backfill '%s'.", plan.Backfill)
		}
	}
	switch {
	case err != nil:
		return err
	case !o.dryRun && !o.noWait && (plan.Runs > 0 || plan.Exists):
		return workflows.WatchBackfill(ctx, a, c, backfill)
	case a.JSON():
		return a.PrintJSONValue(plan)
	}
	return nil
}

// confirm asks before a backfill repeats work that may have succeeded.
func (o *ScheduleBackfillOptions) confirm(a *cli.App, plan client.ScheduleBackfill) error {
	if plan.Warning == "" || o.yes {
		return nil
	}
	return a.ConfirmAction("run these times again")
}
