package machines

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// SessionsListOptions implements "sessions list", which lists the agents of a workspace.
type SessionsListOptions struct{ watch bool }

func (o *SessionsListOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.watch, "watch", false, "on a terminal, keep updating the list until Ctrl-C")
}

func (o *SessionsListOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	return a.ShowTable(ctx, o.watch, "No active sessions.", func() ([][]string, []byte, error) {
		doc, err := c.Sessions(ctx, workspace)
		if err != nil {
			return nil, nil, fmt.Errorf("failed to get sessions: %w", err)
		}
		return sessionRows(doc.Value), doc.Raw, nil
	})
}

// maxShownTargets is the maximum number of targets listed in a row.
const maxShownTargets = 4

func sessionRows(sessions map[string]client.Session) [][]string {
	rows := [][]string{{"Session", "Pool", "Targets", "Provides", "Load"}}
	for _, id := range slices.Sorted(maps.Keys(sessions)) {
		s := sessions[id]
		pool := "-"
		if s.PoolName != nil {
			pool = *s.PoolName
		}
		var targets []string
		for _, module := range slices.Sorted(maps.Keys(s.Targets)) {
			for _, name := range s.Targets[module] {
				targets = append(targets, module+"/"+name)
			}
		}
		load := fmt.Sprintf("%d/%d", s.Executing, s.Concurrency)
		if !s.Connected {
			load += " (disconnected)"
		}
		if more := len(targets) - maxShownTargets; more > 0 {
			targets = append(targets[:maxShownTargets], fmt.Sprintf("%d more (-o json)", more))
		}
		rows = append(rows, []string{id, pool, cli.OrDash(strings.Join(targets, ", ")), cli.FormatTags(s.Provides), load})
	}
	return rows
}
