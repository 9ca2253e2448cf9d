package main

import (
	"context"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// reportQueued prints what a deploy, a rollback or a change of variables means for queued runs.
func (a *app) reportQueued(q *client.QueuedRuns) {
	if q == nil {
		return
	}
	if q.Moved > 0 {
		a.logf("%s will get this change too.", human.Count(q.Moved, "queued run"))
	}
	if q.Movable > 0 {
		a.logf("note: %s, queued or between retries, will keep older code or variables. To change that: coflux runs move --queued", human.Count(q.Movable, "run"))
	}
	for _, s := range q.Staying {
		a.logf("warning: %s cannot move, such as %s: %s", human.Count(s.Count, "queued run"), s.RunID, printable(s.Reason))
	}
}

// moveQueued implements 'coflux runs move --queued'.
func (o *runsMoveOptions) moveQueued(ctx context.Context, a *app, args []string) (err error) {
	req := client.ChangeRunsRequest{Action: "move"}
	if len(args) > 0 {
		if _, _, req.RunIDs, err = a.selectRuns(ctx, &o.runSelection, args, nil); err != nil {
			return err
		}
	}
	return (&bulkOptions{runSelection: o.runSelection, yes: o.yes}).changeAll(ctx, a, req, "moved")
}
