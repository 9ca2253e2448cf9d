package state

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// confirmLowerLimits asks before --keep, --keep-runs or --keep-bytes falls below what a workspace has.
func confirmLowerLimits(ctx context.Context, a *cli.App, c *client.Client, change client.HistoryChange) error {
	if change.KeepMs == nil && change.KeepRuns == nil && change.KeepBytes == nil {
		return nil
	}
	history, err := c.History(ctx)
	if err != nil {
		return fmt.Errorf("failed to get the current limits: %w", err)
	}
	deletes := false
	for _, id := range slices.Sorted(maps.Keys(history.Value.Workspaces)) {
		if change.Workspace != "" && change.Workspace != id {
			continue
		}
		record := history.Value.Workspaces[id]
		flag, err := exceededLimit(ctx, a, c, id, record, change)
		if err != nil && !client.IsCode(err, client.CodeNotFound) { // an archived workspace cannot list its runs
			return fmt.Errorf("failed to count the runs of workspace %s: %w", record.Name, err)
		}
		if flag != "" {
			a.Logf("warning: workspace %s may have runs beyond the new %s", record.Name, flag)
			deletes = true
		}
	}
	if !deletes {
		return nil
	}
	return a.ConfirmAction("permanently delete those runs, with their values and logs")
}

// exceededLimit returns the flag of a limit that the change lowers and the workspace exceeds, or "".
func exceededLimit(
	ctx context.Context, a *cli.App, c *client.Client,
	workspace string, record *client.WorkspaceRecord, change client.HistoryChange,
) (string, error) {
	current := record.Keep
	if own := record.Workflows[change.Workflow]; own != nil {
		current.KeepMs = *cmp.Or(own.KeepMs, &current.KeepMs)
		current.KeepRuns = *cmp.Or(own.KeepRuns, &current.KeepRuns)
	}
	lowers := func(limit *int64, current int64) bool { return limit != nil && *limit < current }
	query := client.RunQuery{
		Statuses: []string{"completed", "failed", "cancelled"},
		Workflow: change.Workflow,
		Limit:    1,
		Count:    true,
	}
	if lowers(change.KeepBytes, current.KeepBytes) {
		page, err := c.Runs(ctx, workspace, query)
		hasUnknownSizes := page.Value.Total == nil || *page.Value.Total > record.Runs // not yet archived
		if err != nil || hasUnknownSizes || record.Bytes > *change.KeepBytes {
			return "--keep-bytes", err
		}
	}
	if lowers(change.KeepRuns, current.KeepRuns) {
		page, err := c.Runs(ctx, workspace, query)
		if err != nil || page.Value.Total == nil || int64(*page.Value.Total) > *change.KeepRuns {
			return "--keep-runs", err
		}
	}
	if lowers(change.KeepMs, current.KeepMs) {
		query.Until = a.Now().UnixMilli() - *change.KeepMs
		page, err := c.Runs(ctx, workspace, query)
		if err != nil || len(page.Value.Runs) > 0 {
			return "--keep", err
		}
	}
	return "", nil
}
