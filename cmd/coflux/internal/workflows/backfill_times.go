package workflows

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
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

This is 'coflux backfill --from --to' for a schedule that you name. The backfill continues after the
command exits. Repeat it to resume watching, or to rerun the failed runs once all have finished.
`

// ScheduleBackfillOptions implements 'coflux schedules backfill'.
type ScheduleBackfillOptions struct{ backfillFlags }

func (o *ScheduleBackfillOptions) AddFlags(f *pflag.FlagSet) {
	o.addFlags(f, 0)
	f.BoolVar(&o.skipSucceeded, "skip-succeeded", false,
		"leave out the times whose latest run has succeeded, also with --refresh or --yes")
}

func (o *ScheduleBackfillOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	return o.runTimes(ctx, a, args[0])
}

// scheduleOf returns the name of the only schedule of a workflow.
func scheduleOf(ctx context.Context, a *cli.App, module, target string) (string, error) {
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return "", err
	}
	doc, err := c.Schedules(ctx, workspace)
	if err != nil {
		return "", fmt.Errorf("failed to get schedules: %w", err)
	}
	maps.DeleteFunc(doc.Value, func(_ string, s client.Schedule) bool {
		return s.Each != nil || s.Module != module || s.Target != target
	})
	switch names := slices.Sorted(maps.Keys(doc.Value)); len(names) {
	case 0:
		return "", clierr.WithHint(fmt.Errorf("%s has no schedule, so it has no past times", target),
			"pass the days as an argument with --each NAME=FIRST..LAST, or add --outdated")
	case 1:
		return names[0], nil
	default:
		return "", clierr.WithHint(fmt.Errorf("%s has %d schedules", target, len(names)),
			"name one, as in 'coflux schedules backfill "+names[0]+"'")
	}
}

// runTimes runs a schedule for its past times.
func (o *backfillFlags) runTimes(ctx context.Context, a *cli.App, schedule string) (err error) {
	if o.from == "" || o.to == "" {
		return errors.New("specify the range with --from and --to, as in --from 2026-03-01 --to 2026-03-07")
	}
	r := client.BackfillScheduleRequest{
		From:          o.from,
		To:            o.to,
		SkipSucceeded: o.skipSucceeded,
		Backfill:      o.name,
		AtMost:        o.given("at-most", o.maxConcurrent),
		Priority:      o.given("priority", o.priority),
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
	r.WorkspaceID = workspace
	r.Name = schedule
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
		err = ContinueBackfill(ctx, a, c, backfill)
		if errors.Is(err, errSucceeded) && r.Refresh != nil {
			if err := o.deleteForRefresh(ctx, a, c, backfill); err != nil {
				return err
			}
			return o.runTimes(ctx, a, schedule)
		}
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
		return WatchBackfill(ctx, a, c, backfill)
	case a.JSON():
		return a.PrintJSONValue(plan)
	}
	return nil
}

// confirm asks before a backfill repeats work that may have succeeded.
func (o *backfillFlags) confirm(a *cli.App, plan client.ScheduleBackfill) error {
	if plan.Warning == "" || o.yes {
		return nil
	}
	return a.ConfirmAction("run these times again")
}
