package runs

import (
	"context"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const WhyHelp = `Explains what a run or one of its steps is waiting for, and what would unblock it: a limit and what
is consuming it, a tag or module that no node provides, a paused workspace, a start time, an answer to a question, or a
free slot. It also lists the streams that are being read and written.

  coflux why RhT9xQz
  coflux why RhT9xQz:3`

// ExplainWait reports what a run is waiting for.
func ExplainWait(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	e, err := resolveExecution(ctx, a, c, workspace, args[0])
	if err != nil {
		return err
	}
	doc, err := c.Why(ctx, workspace, e.Run, max(e.Step, 1))
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	for _, cause := range doc.Value.Causes {
		a.Note("%s", cause.Sentence)
	}
	if doc.Value.Truncated {
		a.Logf("Not every step was examined: 'coflux runs inspect %s' lists them, and 'coflux why %[1]s:STEP' explains one.", e.Run)
	}
	if !doc.Value.Over || len(doc.Value.Causes) > 0 {
		return nil
	}
	if run, err := c.Run(ctx, workspace, e.Run); err == nil && e.Step <= 1 && !AllDone(&run.Value) {
		a.Note("%s has finished, but steps that it started are still running: 'coflux runs inspect %s' shows them, 'coflux runs cancel %s' cancels them.", args[0], e.Run, e.Run)
		return nil
	}
	a.Note("%s has finished and is not waiting for anything: 'coflux runs result %s' shows its result or its error.", args[0], args[0])
	return nil
}
