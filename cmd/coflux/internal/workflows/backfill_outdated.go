package workflows

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// maxPeriodsShown is the number of periods that a plan lists for each workflow and status.
const maxPeriodsShown = 8

// runOutdated implements 'coflux backfill --outdated'.
func (o *BackfillOptions) runOutdated(ctx context.Context, a *cli.App, module, target string) (err error) {
	if refresh, err := o.refresh.Option(); err != nil || refresh != nil {
		return clierr.WithHint(errors.New("--outdated cannot refresh results"),
			"refresh them first, with --each or with --from and --to. Then --outdated runs what has used them")
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	r := client.BackfillPeriodsRequest{
		WorkspaceID: workspace,
		Module:      module,
		Target:      target,
		Outdated:    true,
		From:        o.from,
		To:          o.to,
		Name:        o.name,
		AtMost:      o.given("at-most", o.maxConcurrent),
		Priority:    o.given("priority", o.priority),
	}
	if r.Labels, err = cli.ParseLabels(o.labels); err != nil {
		return err
	}
	send := func(dryRun bool) (client.BackfillPlan, error) {
		ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
		defer cancel()
		r.DryRun = dryRun
		return c.BackfillPeriods(ctx, r)
	}
	plan, err := send(true)
	if err != nil {
		return err
	}
	printPlan(a, plan)
	if plan.Total > 0 && !o.dryRun {
		if !o.yes {
			if err := a.ConfirmAction("run " + human.Count(plan.Total, "period")); err != nil {
				return err
			}
		}
		if plan, err = send(false); err != nil {
			return err
		}
		a.Logf("Started backfill '%s'.", plan.Name)
	}
	isRunning := plan.Total > 0 || plan.Exists
	needsRange := func(l client.LeftOutPeriods) bool { return l.Code == "needs_range" }
	switch {
	case isRunning && !o.dryRun && !o.noWait:
		return WatchBackfill(ctx, a, c, client.ScheduleRequest{WorkspaceID: workspace, Name: plan.Name})
	case !isRunning && !o.dryRun && slices.ContainsFunc(plan.LeftOut, needsRange):
		return clierr.WithHint(errors.New("only the code has changed, which affects all of the past"),
			"choose the periods to run again with --from DATE, --to DATE or both")
	case a.JSON():
		return a.PrintJSONValue(plan)
	}
	return nil
}

func printPlan(a *cli.App, plan client.BackfillPlan) {
	switch {
	case plan.Exists:
		a.Logf("Backfill '%s' has not finished.", plan.Name)
	case plan.Total == 0:
		a.Logf("There is nothing to run.")
	default:
		a.Logf("The backfill runs %s, %d at a time, in this order:", human.Count(plan.Total, "period"), plan.AtMost)
	}
	for _, w := range plan.Workflows {
		a.Logf("  %s/%s", w.Module, w.Target)
		for _, status := range []string{"outdated", "failed", "missing"} {
			if labels := labelsWithStatus(w.Periods, status); len(labels) > 0 {
				a.Logf("    %s", formatLabels(status, labels))
			}
		}
		if w.Conditional > 0 {
			a.Logf("    %s, if their inputs change", human.Count(w.Conditional, "other period"))
		}
		if len(w.Uncached) > 0 {
			a.Logf("    steps without a cache, which run each time: %s", strings.Join(w.Uncached, ", "))
		}
	}
	for _, l := range plan.LeftOut {
		a.Logf("Leaving out %s: %s.", human.Count(l.Count, "period"), l.Reason)
	}
}

func labelsWithStatus(periods []client.PlannedPeriod, status string) (labels []string) {
	for _, p := range periods {
		if p.Status == status {
			labels = append(labels, human.OneLine(p.Label))
		}
	}
	return labels
}

func formatLabels(status string, labels []string) string {
	text := strings.Join(labels[:min(len(labels), maxPeriodsShown)], ", ")
	if len(labels) > maxPeriodsShown {
		text += fmt.Sprintf(" and %d more, up to %s", len(labels)-maxPeriodsShown, labels[len(labels)-1])
	}
	return strings.TrimSuffix(fmt.Sprintf("%d %s: %s", len(labels), status, text), ": ")
}
