package main

import (
	"context"

	"github.com/coflux-mesh/coflux/node/api/client"
)

const whyHelp = `Explains what a run or one of its steps is waiting for, and what would unblock it: a limit and what
is consuming it, a tag or module that no node provides, a paused workspace, a start time, an answer to a question, or a
free slot. It also lists the streams that are being read and written.

  coflux why RhT9xQz
  coflux why RhT9xQz:3`

// explainWait reports what a run is waiting for.
func explainWait(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error {
	e, err := a.resolveExecution(ctx, c, workspace, args[0])
	if err != nil {
		return err
	}
	doc, err := c.Why(ctx, workspace, e.run, max(e.step, 1))
	if err != nil {
		return err
	}
	if a.json() {
		return a.printJSON(doc.Raw)
	}
	for _, cause := range doc.Value.Causes {
		a.note("%s", cause.Sentence)
	}
	if doc.Value.Truncated {
		a.logf("Not every step was examined: 'coflux runs inspect %s' lists them, and 'coflux why %[1]s:STEP' explains one.", e.run)
	}
	if !doc.Value.Over || len(doc.Value.Causes) > 0 {
		return nil
	}
	if run, err := c.Run(ctx, workspace, e.run); err == nil && e.step <= 1 && !allDone(&run.Value) {
		a.note("%s has finished, but steps that it started are still running: 'coflux runs inspect %s' shows them, 'coflux runs cancel %s' cancels them.", args[0], e.run, e.run)
		return nil
	}
	a.note("%s has finished and is not waiting for anything: 'coflux runs result %s' shows its result or its error.", args[0], args[0])
	return nil
}
