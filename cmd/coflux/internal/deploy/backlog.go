package deploy

import (
	"fmt"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// reportQueued prints what a deploy, a rollback or a change of variables means for queued runs.
func reportQueued(a *cli.App, q *client.QueuedRuns) {
	for _, line := range describeQueued(q) {
		a.Logf("%s", line)
	}
}

func describeQueued(q *client.QueuedRuns) (lines []string) {
	if q == nil {
		return nil
	}
	if q.Moved > 0 {
		lines = append(lines, human.Count(q.Moved, "queued run")+" will get this change too.")
	}
	if q.Movable > 0 {
		const format = "note: %s, queued or between retries, will keep older code or variables. " +
			"To change that: coflux runs move --queued"
		lines = append(lines, fmt.Sprintf(format, human.Count(q.Movable, "run")))
	}
	for _, s := range q.Staying {
		const format = "warning: %s cannot move, such as %s: %s"
		lines = append(lines, fmt.Sprintf(format, human.Count(s.Count, "queued run"), s.RunID, cli.Printable(s.Reason)))
	}
	return lines
}
