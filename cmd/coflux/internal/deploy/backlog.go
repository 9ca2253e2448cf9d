package deploy

import (
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// reportQueued prints what a deploy, a rollback or a change of variables means for queued runs.
func reportQueued(a *cli.App, q *client.QueuedRuns) {
	if q == nil {
		return
	}
	if q.Moved > 0 {
		a.Logf("%s will get this change too.", human.Count(q.Moved, "queued run"))
	}
	if q.Movable > 0 {
		a.Logf("note: %s, queued or between retries, will keep older code or variables. To change that: coflux runs move --queued", human.Count(q.Movable, "run"))
	}
	for _, s := range q.Staying {
		a.Logf("warning: %s cannot move, such as %s: %s", human.Count(s.Count, "queued run"), s.RunID, cli.Printable(s.Reason))
	}
}
