package state

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

const OnceListHelp = `
A task or workflow with once= has a key for each effect. Its status says what the next call does:

  running     it waits for the first call
  succeeded   it gets the result of the first call
  failed      it runs, or resumes the failed workflow. With once_window=, the key may become unknown
  unknown     it fails, because the first call may or may not have had its effect
  refused     it runs with any arguments and a new idempotency key: the receiver has refused the last call
  undone      the same, because the effect of the last call was undone
  forgotten   it runs with any arguments and the same idempotency key
  closed      it fails, because a user has closed the key
  erased      it fails, because the run of the first call was deleted

--status held lists the keys for which calls are waiting after a restore: see 'coflux once missing'.

  coflux once list charge: --status unknown
`

// OnceListOptions implements 'coflux once list'.
type OnceListOptions struct{ query client.OnceKeysQuery }

func (o *OnceListOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.query.Status, "status", "", "list only keys with this `STATUS`")
	f.Int64Var(&o.query.Limit, "limit", 100, "list at most `N` keys, up to 1000")
	f.StringVar(&o.query.After, "after", "", "list only the keys after this `KEY`")
}

func (o *OnceListOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	if o.query.WorkspaceID = workspace; len(args) > 0 {
		o.query.Prefix = args[0]
	}
	doc, err := c.OnceKeys(ctx, o.query)
	switch {
	case err != nil:
		return err
	case a.JSON():
		return a.PrintJSON(doc.Raw)
	case len(doc.Value.Keys) == 0:
		fmt.Fprintln(a.Stdout, "No keys found.")
		return nil
	}
	if err := a.Table(onceKeyRows(doc.Value.Keys)); err != nil {
		return err
	}
	if doc.Value.Total > 0 {
		a.Logf("Showing %d of %d keys. To continue, pass the last one to --after.", len(doc.Value.Keys), doc.Value.Total)
	} else if doc.Value.Next != "" {
		a.Logf("There are more keys. To continue, pass the last one to --after.")
	}
	return nil
}

// InspectOnceKey shows the record of a key.
func InspectOnceKey(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	doc, err := c.OnceKey(ctx, workspace, args[0])
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	k, expires := doc.Value, ""
	if k.ExpiresAt != 0 {
		expires = human.FormatTime(k.ExpiresAt)
	}
	status := k.Status
	if k.WindowEndsAt != 0 {
		status += ", and unknown from " + human.FormatTime(k.WindowEndsAt) + " (once_window=)"
	}
	generation := ""
	if k.Generation > 0 {
		generation = fmt.Sprintf("%d, with the idempotency key %s", k.Generation, k.IdempotencyKey)
	}
	for _, field := range [][2]string{{"Key", k.Key}, {"Status", status}, {"Generation", generation}, {"Target", k.Target}, {"Step", k.StepID}, {"Result", k.Result},
		{"Changed", human.FormatTime(k.ChangedAt)}, {"Expires", expires}} {
		if field[1] != "" {
			fmt.Fprintf(a.Stdout, "%-12s%s\n", field[0]+":", cli.Printable(field[1]))
		}
	}
	return nil
}

func onceKeyRows(keys []client.OnceKey) [][]string {
	rows := [][]string{{"Key", "Status", "Changed", "Target", "Step"}}
	for _, k := range keys {
		rows = append(rows, []string{k.Key, k.Status, human.FormatTime(k.ChangedAt), cmp.Or(k.Target, "-"), cmp.Or(k.StepID, "-")})
	}
	return rows
}

// quoteOnceKey returns a key as the last argument of a shell command.
func quoteOnceKey(key string) string {
	if strings.HasPrefix(key, "-") {
		return "-- " + escape.ShellQuote(key)
	}
	return escape.ShellQuote(key)
}

// ExplainCancelledKey says how to keep a cancelled workflow with once= from resuming.
func ExplainCancelledKey(ctx context.Context, a *cli.App, c *client.Client, workspace, run string) {
	doc, _ := c.OnceKeys(ctx, client.OnceKeysQuery{WorkspaceID: workspace, RunID: run, Limit: 1000}) // only for advice
	for _, k := range doc.Value.Keys {
		if k.StepID == run+":1" {
			a.Logf("note: the next submission with the key %s resumes this run. To prevent that, once it has ended, run: coflux once record --closed %s", cli.Printable(k.Key), cli.Printable(quoteOnceKey(k.Key)))
		}
	}
}
