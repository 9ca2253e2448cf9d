package monitoring

import (
	"context"
	"fmt"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

const FailuresDismissHelp = `
A dismissed run keeps its status. Dismissing it does not dismiss its unknown outcomes. For a step with
restart=False, check its effect, and then pass the step. Its outcome stays unknown, so no retry of the
workflow repeats it. A key of once= cannot be dismissed: use 'coflux failures resolve'.

  coflux failures dismiss --until 7d
  coflux failures dismiss RUN:3

The word missing, followed by any names of schedules, selects missing times instead of runs:

  coflux failures dismiss missing etl/nightly --until 2027-01-04
`

// printUnknownEffects lists the unknown outcomes, each with the commands that resolve it.
func printUnknownEffects(a *cli.App, unknown *client.UnknownEffects) {
	heading := human.Count(unknown.Total, "unknown outcome")
	if unknown.InFailedRuns > 0 {
		heading += fmt.Sprintf(" (%d in runs that are counted as failures)", unknown.InFailedRuns)
	}
	fmt.Fprintf(a.Stdout, "%s. Find out what has happened, and run one command for each:\n", heading)
	for _, e := range unknown.Effects {
		fmt.Fprintf(a.Stdout, "\n%s  %s\n", human.FormatTime(e.At), cli.Printable(health.DescribeUnknownEffect(e)))
		if e.Conflict != "" {
			fmt.Fprintf(a.Stdout, "  %s\n", cli.Printable(e.Conflict))
		}
		for _, remedy := range e.Remedies {
			fmt.Fprintf(a.Stdout, "  %-22s%s\n", cli.Printable(remedy.When)+":", cli.Printable(remedy.Command))
		}
	}
	if len(unknown.Effects) < unknown.Total {
		a.Logf("Showing the oldest %d of %d unknown outcomes: --limit shows more.", len(unknown.Effects), unknown.Total)
	}
}

// dismissSteps dismisses the unknown outcomes of steps with restart=False.
func (o *ChangeFailuresOptions) dismissSteps(ctx context.Context, a *cli.App, steps []string) error {
	if o.IsSet() || o.all || o.resume != "" {
		return control.ErrIDAndSelection
	}
	for _, step := range steps {
		if !control.IsStepID(step) {
			return fmt.Errorf("%q is not a step ID: dismiss steps separately from runs and groups", step)
		}
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	for i, step := range steps {
		if err := c.DismissOutcome(ctx, workspace, step); err != nil {
			return fmt.Errorf("failed to dismiss %s (%d of %d dismissed): %w", cli.Printable(step), i, len(steps), err)
		}
	}
	return a.Report(map[string][]string{"dismissed": steps}, "%s dismissed.\n", human.Count(len(steps), "unknown outcome"))
}
