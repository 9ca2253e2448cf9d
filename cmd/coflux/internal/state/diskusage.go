package state

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

const (
	diskUsageTimeout = 30 * time.Second
	// maxListedWorkflows is the number of workflows whose disk usage is shown for each workspace.
	maxListedWorkflows = 10
)

func FormatBytes(n int64) string { return bytesize.Format(float64(n)) }

// diskUsage returns the disk usage of finished runs, or nil if the mesh cannot report it.
func diskUsage(ctx context.Context, a *cli.App, c *client.Client) *client.DiskUsage {
	ctx, cancel := context.WithTimeout(ctx, diskUsageTimeout)
	defer cancel()
	doc, err := c.DiskUsage(ctx)
	switch {
	case err == nil:
		return &doc.Value
	case ctx.Err() != nil:
		a.Logf("note: disk usage has not been measured yet: try again in a few minutes")
	default:
		a.Logf("note: disk usage is not available: %s", clierr.Message(err))
	}
	return nil
}

func printDiskUsage(a *cli.App, usage *client.DiskUsage) error {
	limit := "; there is no limit (see --keep-disk)"
	if usage.KeepDisk > 0 {
		limit = " of at most " + FormatBytes(usage.KeepDisk)
	}
	fmt.Fprintf(a.Stdout, "\nFinished runs use %s%s. Unfinished runs, states and events need another %s.\n", FormatBytes(usage.Bytes), limit, FormatBytes(usage.InUseBytes))
	PrintUploadedFiles(a, usage.UploadedFileBytes)
	if usage.UploadedValueBytes > 0 {
		fmt.Fprintf(a.Stdout, "Uploaded values that no run keeps use %s, until two hours after their upload.\n", FormatBytes(usage.UploadedValueBytes))
	}
	defer WarnCollectionDelay(a, usage.Delay)
	row := func(name string, s client.DiskSizes) []string {
		return []string{name, strconv.Itoa(s.Runs), FormatBytes(s.Bytes), FormatBytes(s.ValueBytes), FormatBytes(s.FileBytes), FormatBytes(s.LogBytes), FormatBytes(s.RecordBytes)}
	}
	workspaces := [][]string{{"Disk usage", "Runs", "Total", "Values", "Files and assets", "Logs", "Records"}}
	for _, w := range usage.Workspaces {
		workspaces = append(workspaces, row(w.Name, w.DiskSizes))
		for i, workflow := range w.Workflows {
			if i == maxListedWorkflows {
				workspaces = append(workspaces, []string{fmt.Sprintf("  ... and %d more (-o json)", len(w.Workflows)-i), "", "", "", "", "", ""})
				break
			}
			workspaces = append(workspaces, row("  "+cmp.Or(workflow.Workflow, "(cached results)"), workflow.DiskSizes))
		}
	}
	runs := [][]string{{"Largest runs", "Workspace", "Workflow", "Size", "Finished"}}
	for _, run := range usage.LargestRuns {
		finished := "in use"
		if !run.InUse {
			finished = human.FormatTime(run.FinishedAt)
		}
		runs = append(runs, []string{run.RunID, run.Workspace, run.Workflow, FormatBytes(run.Bytes), finished})
	}
	for _, rows := range [][][]string{workspaces, runs} {
		if len(rows) == 1 {
			continue
		}
		fmt.Fprintln(a.Stdout)
		if err := a.Table(rows); err != nil {
			return err
		}
	}
	return nil
}

func PrintUploadedFiles(a *cli.App, bytes int64) {
	if bytes > 0 {
		fmt.Fprintf(a.Stdout, "Uploaded files that no run keeps use %s, until a day after their upload. 'coflux history prune' removes them.\n", FormatBytes(bytes))
	}
}

// PruneUploads implements 'coflux history prune'.
func PruneUploads(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.ReleaseUploads(ctx); err != nil {
		return err
	}
	return a.Report(map[string]bool{"changed": true}, "Uploaded files will be removed in about six minutes, unless a run uses them by then.\n")
}

func WarnCollectionDelay(a *cli.App, reason string) {
	if reason != "" {
		a.Logf("warning: freeing disk space is delayed: %s", reason)
	}
}

// printRetentionPreview shows what new limits remove.
func printRetentionPreview(a *cli.App, p client.RetentionPreview) {
	out := a.Stdout
	if a.JSON() {
		out = a.Stderr
	}
	if p.ExpiredRuns+p.DeletedRuns == 0 {
		fmt.Fprintf(out, "Finished runs use %s. The change removes nothing now.\n", FormatBytes(p.Bytes))
		return
	}
	fmt.Fprintf(out, "Finished runs use %s. The change removes %s:\n",
		FormatBytes(p.Bytes), FormatBytes(p.FreedBytes))
	if p.ExpiredRuns > 0 {
		fmt.Fprintf(out, "  the large values, files and assets of %s, finished by %s\n", human.Count(p.ExpiredRuns, "run"), human.FormatTime(p.ExpiredUntil))
	}
	if p.DeletedRuns > 0 {
		fmt.Fprintf(out, "  %s with values and logs, finished by %s\n", human.Count(p.DeletedRuns, "whole run"), human.FormatTime(p.DeletedUntil))
		fmt.Fprintln(out, "A run that has just finished is deleted once it has been archived.")
	}
	if p.OpenFailures != nil && *p.OpenFailures > 0 {
		fmt.Fprintf(out, "That includes %s.\n", human.Count(*p.OpenFailures, "open failure"))
	}
	if p.OverriddenRuns > 0 {
		runs := human.Count(p.OverriddenRuns, "run")
		fmt.Fprintf(out, "The disk limit overrides the workflows' own limits for %s.\n", runs)
	}
}
