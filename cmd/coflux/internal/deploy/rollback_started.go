package deploy

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// describeStarted returns what is left on the versions that a rollback to a version has passed.
func describeStarted(name string, restored int, s *client.StartedRuns) (lines []string) {
	if s == nil {
		return nil
	}
	if s.Movable > 0 {
		lines = append(lines, fmt.Sprintf("%s will keep using %s, even for retries. To give them the current code: coflux rollback %s --to %d --move-started",
			human.Count(s.Movable, "unfinished run"), formatVersions(s.Versions), name, restored))
	}
	for _, staying := range s.Staying {
		lines = append(lines, describeStaying(staying.Count, staying.RunID, staying.Reason))
	}
	return lines
}

func describeStaying(count int, run, reason string) string {
	if count == 1 {
		return fmt.Sprintf("Run %s keeps a step on its version: %s", run, cli.Printable(reason))
	}
	return fmt.Sprintf("%d runs keep a step on their version, such as %s: %s", count, run, cli.Printable(reason))
}

func formatVersions(versions []int) string {
	var numbers []string
	for _, version := range versions {
		numbers = append(numbers, strconv.Itoa(version))
	}
	last := len(numbers) - 1
	if last == 0 {
		return "version " + numbers[0]
	}
	return "versions " + strings.Join(numbers[:last], ", ") + " and " + numbers[last]
}

// moveStarted implements --move-started. It returns the replies as one.
func moveStarted(ctx context.Context, a *cli.App, c *client.Client, req client.MoveStartedRequest) (*client.MovedStarted, error) {
	total := &client.MovedStarted{Skipped: []client.SkippedRuns{}}
	progress := control.NewProgress(a, 0, "Replaying the durable workflows, to check that they can move.")
	defer progress.Close()
	for {
		batch, err := c.MoveStarted(ctx, req)
		if err != nil {
			return nil, clierr.WithHint(fmt.Errorf("new runs use the current version, but moving the started runs has failed: %s", clierr.Message(err)),
				fmt.Sprintf("to continue, run 'coflux rollback %s --to %d --move-started'", req.Name, req.Version))
		}
		total.Add(batch)
		if batch.Cursor == nil {
			return total, nil
		}
		req.Cursor, progress.Total = *batch.Cursor, max(progress.Total, batch.Remaining)
		progress.Update(progress.Total - batch.Remaining)
	}
}

// reportMoved prints the result of moveStarted, and returns an error if runs stay.
func reportMoved(a *cli.App, moved *client.MovedStarted) error {
	if moved.Before == nil {
		a.Logf("There are no unfinished runs to move.")
		return nil
	}
	left, staying := client.StartedRuns{}, 0
	if moved.Started != nil {
		left = *moved.Started
	}
	for _, s := range left.Staying {
		staying += s.Count
		a.Logf("warning: %s", describeStaying(s.Count, s.RunID, s.Reason))
	}
	unexplained := left.Movable
	for _, s := range moved.Skipped {
		unexplained -= s.Count
		a.Logf("warning: %s", describeStaying(s.Count, s.RunID, s.Reason))
	}
	if unexplained > 0 {
		a.Logf("warning: %s began a durable workflow on the old code in the meantime: repeat the command", human.Count(unexplained, "run"))
	}
	staying += left.Movable
	if count := countStarted(moved.Before) - staying; count > 0 {
		a.Logf("%s will use the current code for further attempts and calls. To end the delays of retries: coflux failures retry --status retrying", human.Count(count, "unfinished run"))
	}
	if n := len(left.Changed); n > 0 {
		a.Logf("warning: attempts in progress may still call %s on the old code, because the current code lacks them or declares them differently, such as %s",
			human.Count(n, "function"), cli.Printable(left.Changed[0]))
	}
	if staying == 0 {
		return nil
	}
	return clierr.WithHint(clierr.Failed(fmt.Errorf("%s could not be moved completely", human.Count(staying, "run"))),
		"'coflux runs list --status retrying' lists those that are failing. Check their effects, and then rerun or cancel them")
}

func countStarted(s *client.StartedRuns) int {
	count := s.Movable + s.Moving
	for _, staying := range s.Staying {
		count += staying.Count
	}
	return count
}
