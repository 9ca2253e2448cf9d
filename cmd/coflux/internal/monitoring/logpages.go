package monitoring

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

const (
	// maxTail bounds the lines that --tail keeps in memory.
	maxTail = 100_000
	// tailPageSize is the maximum number of lines that a node returns per request.
	tailPageSize = 1000
	// searchProgressInterval is how long a search runs before it reports its progress.
	searchProgressInterval = 5 * time.Second
)

// textStyle reports whether to use color, and returns the function that formats log text.
func (o *LogsOptions) textStyle(a *cli.App) (color bool, formatText func(string) string, err error) {
	plain := func(s string) string { return cli.Printable(escape.Plain(s)) }
	switch {
	case o.color == "always", o.color == "" && a.Styled():
		return true, escape.Colored, nil
	case o.color == "never", o.color == "" && a.StdoutTTY:
		return false, plain, nil
	case o.color == "":
		return false, cli.Printable, nil
	}
	return false, nil, fmt.Errorf("invalid --color '%s': use always or never", o.color)
}

// nextLogs fetches the next lines and advances q past them. The page is empty only at the end of
// the log: a slow search continues, and reports its position to progress, if that is not nil.
func nextLogs(ctx context.Context, c *client.Client, q *client.LogQuery, progress io.Writer) (client.LogPage, error) {
	for {
		page, err := c.Logs(ctx, *q)
		if err != nil {
			return client.LogPage{}, fmt.Errorf("failed to get logs: %w", err)
		}
		if page.Value.Cursor != nil {
			q.After = *page.Value.Cursor
		} else if page.Value.Later != "" {
			q.After = page.Value.Later
		}
		if len(page.Value.Logs) > 0 || !page.Value.More {
			return page.Value, nil
		}
		printSearchProgress(progress, "up to", page.Value)
	}
}

func printSearchProgress(w io.Writer, direction string, page client.LogPage) {
	if w != nil && page.Reached > 0 {
		fmt.Fprintf(w, "still searching: no further matches %s %s\n", direction, time.UnixMilli(page.Reached).Format(time.DateTime))
	}
}

// printOnce prints the existing lines. JSON output is limited to one page.
func (o *LogsOptions) printOnce(ctx context.Context, a *cli.App, c *client.Client, q client.LogQuery, p *logPrinter) error {
	unresponsive := 0
	for printed := false; ; printed = true {
		page, err := nextLogs(ctx, c, &q, a.Stderr)
		unresponsive = max(unresponsive, page.Silent)
		switch {
		case err != nil:
			return err
		case a.JSON():
			cursor := ""
			if page.Cursor != nil {
				cursor = *page.Cursor
			}
			return printLogDocument(a, page.Logs, cursor)
		case len(page.Logs) == 0 && !printed && page.Silent > 0:
			fmt.Fprintln(a.Stderr, "no lines found, but some nodes did not respond and may have matching lines: 'coflux nodes' shows them")
			return nil
		case len(page.Logs) == 0:
			warnMissingLines(a, unresponsive)
			return nil
		}
		if err := p.print(ctx, page.Logs); err != nil {
			return err
		}
		if page.Cursor == nil {
			warnMissingLines(a, unresponsive)
			return nil
		}
	}
}

// warnMissingLines warns that a log may have more lines than were printed.
func warnMissingLines(a *cli.App, unresponsive int) {
	if unresponsive > 0 {
		fmt.Fprintf(a.Stderr, "%s did not respond and may have more lines: 'coflux nodes' shows them\n", human.Count(unresponsive, "node"))
	}
}

// printTail prints the newest lines and then, with --follow, new lines as they arrive.
func (o *LogsOptions) printTail(ctx context.Context, a *cli.App, c *client.Client, q client.LogQuery, p *logPrinter) error {
	var lines []client.LogEntry // newest first
	nextCursor, unresponsive := "", 0
	for backward := q; ; {
		backward.Last = min(tailPageSize, o.tail-len(lines))
		page, err := c.Logs(ctx, backward)
		if err != nil {
			return fmt.Errorf("failed to get logs: %w", err)
		}
		slices.Reverse(page.Value.Logs)
		lines = append(lines, page.Value.Logs...)
		unresponsive = max(unresponsive, page.Value.Silent)
		if nextCursor == "" {
			nextCursor = page.Value.Later
		}
		if backward.Before = page.Value.Earlier; backward.Before == "" || len(lines) >= o.tail {
			break
		}
		if len(page.Value.Logs) == 0 {
			printSearchProgress(a.Stderr, "back to", page.Value)
		}
	}
	slices.Reverse(lines)
	show := func(page client.LogPage) error { return p.print(ctx, page.Logs) }
	switch {
	case a.JSON() && !o.follow:
		return printLogDocument(a, lines, nextCursor)
	case a.JSON():
		show = func(page client.LogPage) error { return printCompact(a.Stdout, page.Logs) }
	}
	if err := show(client.LogPage{Logs: lines}); err != nil {
		return err
	}
	if warnMissingLines(a, unresponsive); !o.follow {
		return nil
	}
	q.After = nextCursor
	if err := c.FollowLogs(ctx, q, show); ctx.Err() == nil {
		return err
	}
	return nil
}

func printLogDocument(a *cli.App, entries []client.LogEntry, cursor string) error {
	out := logDocument{Logs: []logLine{}, Cursor: cursor}
	for _, e := range entries {
		l, err := jsonLine(e)
		if err != nil {
			return err
		}
		out.Logs = append(out.Logs, l)
	}
	return a.PrintJSONValue(out)
}
