package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const auditHelp = `Each node notes every change that clients make through it, and every request that it refuses because the client may not
make it: when, who, from where, and what it was about. This command gathers it from all nodes, the oldest first.`

// auditOptions implements 'coflux audit', which shows the audit log.
type auditOptions struct {
	since string
	who   string
	limit int
}

func (o *auditOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.since, "since", "24h", "show what happened since `TIME`: 2d or 30m ago, 18:30, yesterday, 2026-12-24; 0s = all that is kept")
	f.StringVar(&o.who, "who", "", "show only what the token with this `NAME`, or id, was used for; anonymous stands for clients without one")
	f.IntVar(&o.limit, "limit", 1000, "show only the newest `N`, at most 10000")
}

func (o *auditOptions) run(ctx context.Context, a *app, c *client.Client, _ []string) error {
	var since time.Time
	if ms, err := human.ParseDuration(o.since); err != nil || ms > 0 {
		if since, err = human.ParseTime(o.since, a.now(), human.Past); err != nil {
			return fmt.Errorf("--since: %w", err)
		}
	}
	doc, err := c.Audit(ctx, since, o.who, o.limit)
	if err != nil {
		return fmt.Errorf("failed to get the audit log: %w", err)
	}
	if missing := doc.Value.Missing; len(missing) > 0 {
		a.say("incomplete: no answer from %s", strings.Join(missing, ", "))
	}
	if len(doc.Value.Entries) == o.limit {
		a.say("there may be more: these are the newest %d; --limit shows more", o.limit)
	}
	if a.json() {
		return a.printJSON(doc.Raw)
	}
	if len(doc.Value.Entries) == 0 {
		a.say("Nothing was noted.")
		return nil
	}
	return a.table(auditRows(doc.Value.Entries))
}

func auditRows(entries []client.AuditEntry) [][]string {
	rows := [][]string{{"Time", "Who", "From", "Node", "Request", "Outcome", "About"}}
	for _, e := range entries {
		var about []string
		for _, name := range slices.Sorted(maps.Keys(e.About)) {
			about = append(about, name+"="+e.About[name])
		}
		rows = append(rows, []string{human.FormatTime(e.Time), e.Who, e.From, e.Node, e.Request, e.Outcome, orDash(strings.Join(about, " "))})
	}
	return rows
}
