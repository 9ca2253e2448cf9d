package workflows

import (
	"context"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// backfillFlags holds the flags that all spellings of a backfill share.
type backfillFlags struct {
	from, to, name                     string
	maxConcurrent, priority            int
	labels                             []string
	skipSucceeded, dryRun, noWait, yes bool
	refresh                            RefreshFlags
	flags                              *pflag.FlagSet
}

func (o *backfillFlags) addFlags(f *pflag.FlagSet, maxConcurrent int) {
	o.flags = f
	f.StringVar(&o.from, "from", "", "start the range at this `DATE`, such as 2026-03-01 or '2026-03-01 18:30'")
	f.StringVar(&o.to, "to", "", "end the range with this `DATE`; today's date means until now")
	f.IntVar(&o.maxConcurrent, "at-most", maxConcurrent,
		"allow at most `N` concurrent runs, up to 100; by default 1 for a schedule that forbids overlap, and otherwise 4",
	)
	f.IntVar(&o.priority, "priority", 0,
		"`PRIORITY` of the runs, from 0 (start after others) to 9 (start before others); defaults to that of "+
			"the schedule or workflow, or 5")
	f.StringVar(&o.name, "name", "", "name the backfill `NAME`; by default, the name is derived from what it runs")
	o.refresh.AddFlags(f)
	cli.AddLabelFlag(f, &o.labels, "each run")
	f.BoolVar(&o.dryRun, "dry-run", false, "only show what would run")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask, and also run what has or may have succeeded before")
	f.BoolVar(&o.noWait, "no-wait", false, "return immediately")
}

// given returns the value of a flag, or nil if the user has not set it.
func (o *backfillFlags) given(flag string, value int) *int {
	if !o.flags.Changed(flag) {
		return nil
	}
	return &value
}

// deleteForRefresh deletes a backfill that has succeeded, so that the same command can refresh its
// results again. It asks first.
func (o *backfillFlags) deleteForRefresh(
	ctx context.Context,
	a *cli.App,
	c *client.Client,
	r client.ScheduleRequest,
) error {
	if !o.yes {
		a.Logf("warning: backfill %s has already succeeded, and running it again repeats its side effects", r.Name)
		if err := a.ConfirmAction("refresh these results again"); err != nil {
			return err
		}
		o.yes = true
	}
	return c.DeleteSchedule(ctx, r.WorkspaceID, r.Name)
}
