package runs

import (
	"context"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// resolveExecution resolves a reference to a run, a step or an attempt: RUN, RUN:STEP or
// RUN:STEP:ATTEMPT. STEP is a number, or the name of a task that the run called exactly once.
func resolveExecution(ctx context.Context, a *cli.App, c *client.Client, workspace, arg string) (Execution, error) {
	e, err := ParseExecution(arg)
	if err != nil || e.Task == "" {
		return e, err
	}
	doc, err := c.Run(ctx, workspace, e.Run)
	if err != nil {
		return e, fmt.Errorf("failed to get run: %w", err)
	}
	return e, e.ResolveStep(&doc.Value)
}

// ResolveRunOrStep is resolveExecution for commands that do not accept an attempt.
func ResolveRunOrStep(ctx context.Context, a *cli.App, c *client.Client, workspace, arg string) (Execution, error) {
	e, err := resolveExecution(ctx, a, c, workspace, arg)
	if err == nil && e.Attempt != 0 {
		err = fmt.Errorf("%q is an attempt: use RUN or RUN:STEP", arg)
	}
	return e, err
}

// ResolveStep replaces the task name in e with the number of the matching step.
func (e *Execution) ResolveStep(doc *client.Run) error {
	if e.Task == "" {
		return nil
	}
	var found, names []string
	for _, id := range runview.SortedSteps(doc) {
		step := doc.Steps[id]
		if names = append(names, step.Target); step.Target == e.Task {
			found = append(found, id)
			e.Step = step.StepNumber
		}
	}
	switch shown := min(len(found), 5); len(found) {
	case 1:
		e.Task = ""
		return nil
	case 0:
		return cli.DidYouMean(cli.NotFound(fmt.Sprintf("run %s has no step %s", e.Run, e.Task)), e.Task, names, fmt.Sprintf("'coflux runs inspect %s' shows its steps", e.Run))
	default:
		return clierr.WithHint(fmt.Errorf("run %s has %d steps named %s", e.Run, len(found), e.Task), "specify one by its number: "+strings.Join(found[:shown], ", ")+strings.Repeat(", ...", min(1, len(found)-shown)))
	}
}
