package main

import (
	"context"

	"github.com/coflux-mesh/coflux/node/api/client"
)

const whyHelp = `Says what a run or one of its steps waits for, and what would free it: a limit and what uses it up, a tag or module that no node has, a
paused workspace, a time, an answer, or a free slot. It also names the streams that are read and written.

  coflux why RhT9xQz
  coflux why RhT9xQz:3`

// explainWait reports what a run waits for.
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
	if !doc.Value.Over || len(doc.Value.Causes) > 0 {
		return nil
	}
	if run, err := c.Run(ctx, workspace, e.run); err == nil && e.step <= 1 && !allDone(&run.Value) {
		a.note("%s is over, but steps that it has started go on: 'coflux runs inspect %s' shows them, 'coflux runs cancel %s' ends them.", args[0], e.run, e.run)
		return nil
	}
	a.note("%s is over and waits for nothing: 'coflux runs result %s' shows what came out.", args[0], args[0])
	return nil
}
