package state

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/suggest"
)

const ConcurrencySetHelp = `Sets how many executions that use a named limit may run concurrently in the workspace, or how many
may start per period. The value overrides the one in the code, immediately and until it is cleared.
With 0, no execution that uses the limit starts; running executions continue.

  coflux concurrency set warehouse 5
  coflux concurrency set api 10/m              # ten starts in any minute; also 100/15m, with s, m, h or d
  coflux concurrency set customer:42 1
  coflux concurrency set 'customer:{id}' 2     # all customers without their own limit

Tasks declare the limits they use: @task(concurrency={"warehouse": 3}, rate={"api": "10/m"}).`

// ListLimits lists the limits of the workspace.
func ListLimits(ctx context.Context, a *cli.App, c *client.Client, id string, _ []string) error {
	doc, err := c.Concurrency(ctx, id)
	if err != nil {
		return err
	}
	rows := [][]string{{"Name", "Limit", "Running", "Waiting", "In the code", "Set"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		l, override := doc.Value[name], "-"
		limit := formatLimit(l.Limit, l.Rate)
		if strings.Contains(name, "{") {
			limit += " each"
		}
		if l.Set != nil {
			override = formatLimit(l.Set.Limit, l.Set.Rate)
			if l.Set.SetBy != nil {
				override += " by " + *l.Set.SetBy
			}
		}
		waiting := strconv.Itoa(l.Waiting)
		var declared []string
		if p := l.Project; p != nil {
			declared = append(
				declared,
				fmt.Sprintf("%s (pyproject.toml of %s)", formatLimit(p.Limit, p.Rate), p.Deployment),
			)
		}
		for _, d := range l.Declared {
			declared = append(declared, fmt.Sprintf("%s (%s/%s)", formatLimit(d.Limit, d.Rate), d.Module, d.Target))
		}
		if len(declared) == 0 {
			declared = []string{"-"}
		}
		rows = append(rows, []string{cli.Printable(name), limit, strconv.Itoa(len(l.Running)), waiting, strings.Join(declared, ", "), override})
	}
	return a.PrintList(doc.Raw, rows, `No limits found. Tasks declare them: @task(concurrency={"warehouse": 3}).`)
}

// formatLimit formats a concurrency limit and a rate limit.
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

// SetLimit sets a limit.
func SetLimit(ctx context.Context, a *cli.App, args []string) error {
	limit, err := strconv.Atoi(args[1])
	isRate := strings.Contains(args[1], "/") // the node validates rates
	if !isRate && (err != nil || limit < 0) {
		return fmt.Errorf("the limit must be a non-negative integer or a rate such as 10/m, not %q", args[1])
	}
	c, id, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if isRate {
		if err := c.SetRate(ctx, id, args[0], args[1]); err != nil {
			return err
		}
		warnIfUnused(ctx, a, c, id, args[0])
		return a.Report(map[string]any{"name": args[0], "rate": args[1]}, "The rate limit for executions that use '%s' is now %s in workspace '%s'.\n", cli.Printable(args[0]), args[1], cli.Printable(a.Opts.Workspace))
	}
	if err := c.SetConcurrency(ctx, id, args[0], limit); err != nil {
		return err
	}
	warnIfUnused(ctx, a, c, id, args[0])
	return a.Report(map[string]any{"name": args[0], "limit": limit}, "At most %d executions that use '%s' can now run concurrently in workspace '%s'.\n", limit, cli.Printable(args[0]), cli.Printable(a.Opts.Workspace))
}

// warnIfUnused warns if no task uses the limit called name, since the name may be misspelled.
func warnIfUnused(ctx context.Context, a *cli.App, c *client.Client, workspace, name string) {
	doc, err := c.Concurrency(ctx, workspace)
	if err != nil {
		return // the limit was set anyway
	}
	if strings.HasPrefix(name, deploy.QueueLimitPrefix) { // a queue need not declare a limit
		manifests, _ := c.Manifests(ctx, workspace)
		for queue := range manifests.Value["celery"]["record-cancellation"].CeleryQueues {
			doc.Value[deploy.QueueLimitPrefix+queue] = client.Limit{Declared: make([]client.DeclaredLimit, 1)}
		}
	}
	closest, minDistance := "", 3 // edit distance
	for _, limitName := range slices.Sorted(maps.Keys(doc.Value)) {
		prefix, _, perCall := strings.Cut(limitName, "{")
		distance := suggest.Distance(name, limitName)
		switch {
		case len(doc.Value[limitName].Declared) == 0:
		case limitName == name || perCall && strings.HasPrefix(name, prefix):
			return
		case distance < minDistance:
			closest, minDistance = limitName, distance
		}
	}
	text := "no available task uses '" + cli.Printable(name) + "'"
	if closest != "" {
		text += "; did you mean '" + cli.Printable(closest) + "'? 'coflux concurrency clear " + cli.Printable(name) + "' removes this limit"
	}
	a.Logf("%s", text)
}

// ClearLimit removes a limit override.
func ClearLimit(ctx context.Context, a *cli.App, c *client.Client, id string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.ClearConcurrency(ctx, id, args[0]); err != nil {
		return err
	}
	return a.Report(map[string]any{"name": args[0]}, "The limit '%s' in workspace '%s' was reset to the value declared in the code.\n", cli.Printable(args[0]), cli.Printable(a.Opts.Workspace))
}
