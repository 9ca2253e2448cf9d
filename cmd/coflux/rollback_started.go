package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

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
		return fmt.Sprintf("Run %s keeps a step on its version: %s", run, printable(reason))
	}
	return fmt.Sprintf("%d runs keep a step on their version, such as %s: %s", count, run, printable(reason))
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
func (a *app) moveStarted(ctx context.Context, c *client.Client, req client.MoveStartedRequest) (*client.MovedStarted, error) {
	total := &client.MovedStarted{Skipped: []client.SkippedRuns{}}
	progress := a.newProgress(0, "Replaying the durable workflows, to check that they can move.")
	defer progress.close()
	for {
		batch, err := c.MoveStarted(ctx, req)
		if err != nil {
			return nil, clierr.WithHint(fmt.Errorf("new runs use the current version, but moving the started runs has failed: %s", clierr.Message(err)),
				fmt.Sprintf("to continue, run 'coflux rollback %s --to %d --move-started'", req.Name, req.Version))
		}
		total.Replayed, total.Before, total.Started = total.Replayed+batch.Replayed, cmp.Or(total.Before, batch.Before), batch.Started
		for _, s := range batch.Skipped {
			if i := slices.IndexFunc(total.Skipped, func(known client.SkippedRuns) bool { return known.Code == s.Code }); i >= 0 {
				total.Skipped[i].Count += s.Count
			} else {
				total.Skipped = append(total.Skipped, s)
			}
		}
		if batch.Cursor == nil {
			return total, nil
		}
		req.Cursor, progress.total = *batch.Cursor, max(progress.total, batch.Remaining)
		progress.update(progress.total - batch.Remaining)
	}
}

// reportMoved prints the result of moveStarted, and returns an error if runs stay.
func (a *app) reportMoved(moved *client.MovedStarted) error {
	if moved.Before == nil {
		a.logf("There are no unfinished runs to move.")
		return nil
	}
	left, staying := client.StartedRuns{}, 0
	if moved.Started != nil {
		left = *moved.Started
	}
	for _, s := range left.Staying {
		staying += s.Count
		a.logf("warning: %s", describeStaying(s.Count, s.RunID, s.Reason))
	}
	unexplained := left.Movable
	for _, s := range moved.Skipped {
		unexplained -= s.Count
		a.logf("warning: %s", describeStaying(s.Count, s.RunID, s.Reason))
	}
	if unexplained > 0 {
		a.logf("warning: %s began a durable workflow on the old code in the meantime: repeat the command", human.Count(unexplained, "run"))
	}
	staying += left.Movable
	if count := countStarted(moved.Before) - staying; count > 0 {
		a.logf("%s will use the current code for further attempts and calls. To end the delays of retries: coflux failures retry --status retrying", human.Count(count, "unfinished run"))
	}
	if n := len(left.Changed); n > 0 {
		a.logf("warning: attempts in progress may still call %s on the old code, because the current code lacks them or declares them differently, such as %s",
			human.Count(n, "function"), printable(left.Changed[0]))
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
