package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const AuditHelp = `Each node records every change that clients make through it, and every request that it refuses for
lack of permission: the time, the client, its address and the subject. This command collects the
records from all nodes, oldest first.`

// AuditOptions implements 'coflux audit', which shows the audit log.
type AuditOptions struct {
	since  string
	actor  string
	limit  int
	noRuns bool
}

func (o *AuditOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.since, "since", "24h", "show entries since `TIME`: 2d or 30m ago, 18:30, yesterday, 2026-12-24; 0s = all retained entries")
	f.StringVar(&o.actor, "who", "", "show only requests made with the token that has this `NAME` or ID; use anonymous for clients without a token")
	f.IntVar(&o.limit, "limit", 1000, "show only the newest `N` entries, at most 10000")
	f.BoolVar(&o.noRuns, "no-runs", false, "omit submissions, events, cancellations, reruns and moves")
}

func (o *AuditOptions) Run(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	var since time.Time
	if ms, err := human.ParseDuration(o.since); err != nil || ms > 0 {
		if since, err = human.ParseTime(o.since, a.Now(), human.Past); err != nil {
			return fmt.Errorf("--since: %w", err)
		}
	}
	doc, err := c.Audit(ctx, client.AuditQuery{Since: since, Actor: o.actor, Limit: o.limit, NoRuns: o.noRuns})
	if err != nil {
		return fmt.Errorf("failed to get the audit log: %w", err)
	}
	if missing := doc.Value.Missing; len(missing) > 0 {
		a.Logf("incomplete: no response from %s", strings.Join(missing, ", "))
	}
	if shown, total := len(doc.Value.Entries), doc.Value.Total; total > shown {
		a.Logf("showing the newest %d of %d entries; use --limit to show more, or --no-runs", shown, total)
	} else if total == 0 && shown == o.limit {
		a.Logf("there may be more entries: showing the newest %d; use --limit to show more, or --no-runs", o.limit)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	if len(doc.Value.Entries) == 0 {
		a.Logf("No entries found.")
		return nil
	}
	return a.Table(auditRows(doc.Value.Entries))
}

func auditRows(entries []client.AuditEntry) [][]string {
	rows := [][]string{{"Time", "Who", "From", "Node", "Request", "Outcome", "About"}}
	for _, e := range entries {
		var details []string
		for _, name := range slices.Sorted(maps.Keys(e.About)) {
			details = append(details, name+"="+e.About[name])
		}
		rows = append(rows, []string{human.FormatTime(e.Time), e.Who, e.From, e.Node, e.Request, e.Outcome, cli.OrDash(strings.Join(details, " "))})
	}
	return rows
}
