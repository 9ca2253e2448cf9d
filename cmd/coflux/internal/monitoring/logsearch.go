package monitoring

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// A search of many logs sends no further request after this many matching runs, or this much time.
const (
	maxFoundRuns      = 50
	maxSearchDuration = 30 * time.Second
)

// LogsHelp is the long help of 'coflux logs'.
const LogsHelp = `Without a run, --grep searches the logs of all runs that match the filters, newest first.

  coflux logs RUN --tail 100 --follow
  coflux logs --grep INV-84 --workflow invoice --since 30d
`

// checkArguments refuses flags that do not apply to one run, or to a search of many.
func (o *LogsOptions) checkArguments(hasRun bool) error {
	switch {
	case hasRun && (o.selection.IsSet() || o.before != ""):
		return errors.New("filters such as --workflow and --since select the runs to search: omit them, or the run")
	case hasRun:
		return nil
	case o.grep == "":
		return errors.New("specify a run, or search the logs of all runs with --grep")
	case o.follow || o.recursive || o.tail != 0 || o.from != "":
		return errors.New("--follow, --recursive, --tail and --from apply to a single run: specify one, or omit them")
	}
	return nil
}

// search prints the matching lines of many runs as they are found, and then how far it got.
func (o *LogsOptions) search(ctx context.Context, a *cli.App, workspace string, level int, p *logPrinter) error {
	query, err := o.selection.Query(a.Now())
	if err != nil {
		return err
	}
	query.Before = o.before
	all := client.LogSearchPage{Matches: []client.LogMatch{}}
	for start := time.Now(); len(all.Matches) < maxFoundRuns && time.Since(start) < maxSearchDuration; {
		doc, err := p.client.SearchLogs(ctx, workspace, query, o.grep, level)
		if err != nil {
			return fmt.Errorf("failed to search logs: %w", err)
		}
		page := doc.Value
		if !a.JSON() {
			if err := p.printMatches(ctx, page.Matches); err != nil {
				return err
			}
		}
		all.Matches = append(all.Matches, page.Matches...)
		all.Searched += page.Searched
		all.Reached = page.Reached
		all.Unresponsive = max(all.Unresponsive, page.Unresponsive)
		all.Cursor = page.Cursor
		if page.Cursor == nil {
			break
		}
		query.Before = *page.Cursor
	}
	if a.JSON() {
		return a.PrintJSONValue(all)
	}
	printSearchSummary(a, all)
	if all.Searched == 0 {
		runs.WarnAboutUnknownWorkflow(ctx, a, o.selection.Workflow)
	}
	return nil
}

func printSearchSummary(a *cli.App, all client.LogSearchPage) {
	found := 0
	for _, match := range all.Matches {
		if len(match.Logs) > 0 {
			found++
		}
	}
	summary := fmt.Sprintf("Found in %d of %s", found, human.Count(all.Searched, "run"))
	if all.Cursor == nil {
		a.Logf("%s.", summary)
	} else {
		reached := time.UnixMilli(all.Reached).Format(time.DateTime)
		a.Logf("%s, back to %s. To search older runs, add --before %s", summary, reached, *all.Cursor)
	}
	warnMissingLines(a, all.Unresponsive)
}

// printMatches prints each run as a heading above its lines.
func (p *logPrinter) printMatches(ctx context.Context, matches []client.LogMatch) error {
	for _, match := range matches {
		run := match.Run
		title := fmt.Sprintf("%s %s/%s(%s) %s", run.RunID, run.Module, run.Target, run.Arguments, run.Status)
		fmt.Fprintln(p.out, term.Line{term.Bold(cli.Printable(title))}.Render(0, p.color))
		for _, e := range match.Logs {
			text, err := runs.FormatLogEntry(ctx, p.client, e)
			if err != nil {
				return err
			}
			at := term.Line{term.Dim(time.UnixMilli(e.Timestamp).Format(time.DateTime))}.Render(0, p.color)
			if _, err := fmt.Fprintf(p.out, "  %s %s\n", at, p.formatText(text)); err != nil {
				return err
			}
		}
		if match.More {
			fmt.Fprintf(p.out, "  To search all of this log, run: coflux logs %s --grep PATTERN\n", run.RunID)
		}
	}
	return nil
}
