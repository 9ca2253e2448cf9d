package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

const failuresDismissHelp = `
A dismissed run keeps its status. Dismissing it does not dismiss its unknown outcomes. For a step with
restart=False, check its effect, and then pass the step. Its outcome stays unknown, so no retry of the
workflow repeats it. A key of once= cannot be dismissed: record or forget it.

  coflux failures dismiss --until 7d
  coflux failures dismiss RUN:3
`

// printUnknownEffects lists the unknown outcomes, each with the commands that resolve it.
func (a *app) printUnknownEffects(unknown *client.UnknownEffects) {
	heading := human.Count(unknown.Total, "unknown outcome")
	if unknown.InFailedRuns > 0 {
		heading += fmt.Sprintf(" (%d in runs that are counted as failures)", unknown.InFailedRuns)
	}
	fmt.Fprintf(a.stdout, "%s. Find out what has happened, and run one command for each:\n", heading)
	for _, e := range unknown.Effects {
		fmt.Fprintf(a.stdout, "\n%s  %s\n", human.FormatTime(e.At), printable(health.DescribeUnknownEffect(e)))
		for _, remedy := range e.Remedies {
			fmt.Fprintf(a.stdout, "  %-22s%s\n", printable(remedy.When)+":", printable(remedy.Command))
		}
	}
	if len(unknown.Effects) < unknown.Total {
		a.logf("Showing the oldest %d of %d unknown outcomes: --limit shows more.", len(unknown.Effects), unknown.Total)
	}
}

// dismissSteps dismisses the unknown outcomes of steps with restart=False.
func (o *changeFailuresOptions) dismissSteps(ctx context.Context, a *app, steps []string) error {
	if o.isSet() || o.all || o.resume != "" {
		return errIDAndSelection
	}
	for _, step := range steps {
		if !isStepID(step) {
			return fmt.Errorf("%q is not a step ID: dismiss steps separately from runs and groups", step)
		}
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	for i, step := range steps {
		if err := c.DismissOutcome(ctx, workspace, step); err != nil {
			return fmt.Errorf("failed to dismiss %s (%d of %d dismissed): %w", printable(step), i, len(steps), err)
		}
	}
	return a.report(map[string][]string{"dismissed": steps}, "%s dismissed.\n", human.Count(len(steps), "unknown outcome"))
}

// checkNoUnknownOutcome returns an error if a bulk rerun must skip a run. Nodes up to 0.5.0 report
// no unknown outcomes.
func checkNoUnknownOutcome(ctx context.Context, c *client.Client, workspace, run string) error {
	doc, err := c.StepObservations(ctx, workspace, run, "1")
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Status == http.StatusNotFound {
		return nil // the node lacks the route, or else the rerun reports the missing run
	}
	if err != nil || !doc.Value.UnknownOutcome {
		return err
	}
	return errors.New("a call that must not repeat has an unknown outcome: resolve it as 'coflux failures' shows, or rerun this run by its ID")
}

func isStepID(id string) bool { return strings.Contains(id, ":") }
