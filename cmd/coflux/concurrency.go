package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/suggest"
)

const concurrencySetHelp = `Sets how many executions that need a name may run at once in the workspace, or how many may start in a time. It counts instead of what
the code says, at once and until it is cleared. With 0, nothing starts that needs the name; what runs goes on.

  coflux concurrency set warehouse 5
  coflux concurrency set api 10/m              # ten starts in any minute; also 100/15m, with s, m, h or d
  coflux concurrency set customer:42 1
  coflux concurrency set 'customer:{id}' 2     # all customers that have no limit of their own

Tasks say which names they need: @task(concurrency={"warehouse": 3}, rate={"api": "10/m"}).`

// listLimits lists the limits of the workspace.
func listLimits(ctx context.Context, a *app, c *client.Client, id string, _ []string) error {
	doc, err := c.Concurrency(ctx, id)
	if err != nil {
		return err
	}
	rows := [][]string{{"Name", "Limit", "Running", "Waiting", "In the code", "Set"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		l, set := doc.Value[name], "-"
		limit := formatLimit(l.Limit, l.Rate)
		if strings.Contains(name, "{") {
			limit += " each"
		}
		if l.Set != nil {
			set = formatLimit(l.Set.Limit, l.Set.Rate)
			if l.Set.SetBy != nil {
				set += " by " + *l.Set.SetBy
			}
		}
		var declared []string
		for _, d := range l.Declared {
			declared = append(declared, fmt.Sprintf("%s (%s/%s)", formatLimit(d.Limit, d.Rate), d.Module, d.Target))
		}
		if len(declared) == 0 {
			declared = []string{"-"}
		}
		rows = append(rows, []string{printable(name), limit, strconv.Itoa(len(l.Running)), strconv.Itoa(l.Waiting), strings.Join(declared, ", "), set})
	}
	return a.printList(doc.Raw, rows, `No limits found. Tasks declare them: @task(concurrency={"warehouse": 3}).`)
}

// formatLimit is how many may run at once, and start in a time.
func formatLimit(limit *int, rate *string) string {
	var parts []string
	if limit != nil {
		parts = append(parts, strconv.Itoa(*limit))
	}
	if rate != nil {
		parts = append(parts, *rate)
	}
	if len(parts) == 0 {
		return "-"
	}
	return strings.Join(parts, " and ")
}

// setLimit sets a limit.
func setLimit(ctx context.Context, a *app, args []string) error {
	limit, err := strconv.Atoi(args[1])
	isRate := strings.Contains(args[1], "/") // the node validates rates
	if !isRate && (err != nil || limit < 0) {
		return fmt.Errorf("the limit is a whole number from 0 or a rate such as 10/m, not %q", args[1])
	}
	c, id, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if isRate {
		if err := c.SetRate(ctx, id, args[0], args[1]); err != nil {
			return err
		}
		a.warnUnneeded(ctx, c, id, args[0])
		return a.report(map[string]any{"name": args[0], "rate": args[1]}, "The rate of executions that need '%s' is now %s in workspace '%s'.\n", printable(args[0]), args[1], printable(a.opts.workspace))
	}
	if err := c.SetConcurrency(ctx, id, args[0], limit); err != nil {
		return err
	}
	a.warnUnneeded(ctx, c, id, args[0])
	return a.report(map[string]any{"name": args[0], "limit": limit}, "At most %d executions that need '%s' now run at once in workspace '%s'.\n", limit, printable(args[0]), printable(a.opts.workspace))
}

// warnUnneeded warns if no task needs the limit called name, since the name may be misspelled.
func (a *app) warnUnneeded(ctx context.Context, c *client.Client, workspace, name string) {
	doc, err := c.Concurrency(ctx, workspace)
	if err != nil {
		return // the limit was set anyway
	}
	closest, minDistance := "", 3 // edit distance
	for _, known := range slices.Sorted(maps.Keys(doc.Value)) {
		prefix, _, perCall := strings.Cut(known, "{")
		distance := suggest.Distance(name, known)
		switch {
		case len(doc.Value[known].Declared) == 0:
		case known == name || perCall && strings.HasPrefix(name, prefix):
			return
		case distance < minDistance:
			closest, minDistance = known, distance
		}
	}
	text := "no task that is served needs '" + printable(name) + "'"
	if closest != "" {
		text += "; did you mean '" + printable(closest) + "'? 'coflux concurrency clear " + printable(name) + "' takes this one back"
	}
	a.say("%s", text)
}

// clearLimit takes back what was set.
func clearLimit(ctx context.Context, a *app, c *client.Client, id string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.ClearConcurrency(ctx, id, args[0]); err != nil {
		return err
	}
	return a.report(map[string]any{"name": args[0]}, "The limit of '%s' in workspace '%s' is again as the code declares it.\n", printable(args[0]), printable(a.opts.workspace))
}
