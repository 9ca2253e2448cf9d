package monitoring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// maxMissingRanges is the number of ranges that one request can list.
const maxMissingRanges = 10_000

// printMissingTimes lists the times for which schedules have started no run.
func printMissingTimes(a *cli.App, failures client.Failures) error {
	rows := [][]string{{"Schedule", "Missing from", "To", "Times", "Reason"}}
	for _, m := range failures.Missing {
		reason := m.Reason
		if m.Merged {
			reason = "several older ranges, with runs between them"
		}
		rows = append(rows, []string{m.Schedule, m.From, m.To, strconv.Itoa(m.Count), reason})
	}
	if err := a.Table(rows); err != nil {
		return err
	}
	if len(failures.Missing) < failures.MissingCount {
		a.Logf("Showing the oldest %d of %d ranges: --limit shows more.", len(failures.Missing), failures.MissingCount)
	}
	a.Logf("To run missing times: coflux schedules backfill SCHEDULE --from TIME --to TIME")
	a.Logf("To leave them without a run: coflux failures dismiss missing SCHEDULE")
	return nil
}

// dismissMissing dismisses the missing times of the named schedules, or of all.
func (o *ChangeFailuresOptions) dismissMissing(ctx context.Context, a *cli.App, names []string) error {
	query, err := o.Query(a.Now())
	if err != nil {
		return err
	}
	if len(query.Statuses) > 0 || query.Search != "" || o.resume != "" {
		return errors.New("missing times can be selected only by schedule, --workflow, --since and --until")
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	doc, err := c.Failures(
		ctx,
		client.FailuresQuery{WorkspaceID: workspace, Workflow: query.Workflow, Limit: maxMissingRanges},
	)
	if err != nil {
		return fmt.Errorf("failed to list missing times: %w", err)
	}
	last := cmp.Or(query.Until, math.MaxInt64) - 1
	var selected []string
	lastOf := map[string]int64{} // so that a time that is skipped from now on stays listed
	for _, m := range doc.Value.Missing {
		isNamed := len(names) == 0 || slices.Contains(names, m.Schedule)
		if !isNamed || m.Last < query.Since || m.First > last {
			continue
		}
		if m.Merged && (m.First < query.Since || m.Last > last) {
			return fmt.Errorf(
				"the times of %s from %s to %s can be dismissed only together",
				cli.Printable(m.Schedule),
				m.From,
				m.To,
			)
		}
		if lastOf[m.Schedule] == 0 {
			selected = append(selected, m.Schedule)
		}
		lastOf[m.Schedule] = min(m.Last, last)
	}
	hasNone := func(name string) bool { return lastOf[name] == 0 }
	if len(selected) == 0 || slices.ContainsFunc(names, hasNone) {
		return clierr.WithHint(
			errors.New("no missing time matches"),
			"nothing was changed; 'coflux failures' lists them",
		)
	}
	subject := "the missing times of " + human.Count(len(selected), "schedule")
	if len(names) == 0 && !o.IsConfirmed() {
		if err := a.ConfirmAction("dismiss " + subject); err != nil {
			return err
		}
	}
	for _, name := range selected {
		req := client.DismissMissingRequest{
			WorkspaceID: workspace,
			Name:        name,
			First:       query.Since,
			Last:        lastOf[name],
		}
		if err := c.DismissMissing(ctx, req); err != nil {
			return fmt.Errorf("failed to dismiss the missing times of %s: %w", cli.Printable(name), err)
		}
	}
	return a.Report(map[string][]string{"dismissed": selected}, "Dismissed %s.\n", subject)
}
