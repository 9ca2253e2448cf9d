package state

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/durations"
)

const OnceForgetHelp = `
The next call with the key runs, even if an earlier one has had its effect. The audit log records who
has forgotten the key.

Pass --undone if the last call has had no effect, or if you have undone it, as by a refund. The next
call then gets a new idempotency key. Without it, the call gets the same one, so a receiver that
remembers that key repeats its first response, and has no new effect.

With --prefix or --older-than, the command shows the matching keys and asks for confirmation. It
skips the keys whose calls are running or have an unknown outcome. Forget the latter one at a time.

  coflux once forget --undone charge:A-17
  coflux once forget --prefix reminder: --older-than 30d
`

const OnceLifetimeHelp = `
A key expires this long after its call has ended, and a call with it then runs again. The default is
400d, and the minimum 1d. A key with an unknown outcome is kept for at least 400 days.

The lifetime also applies to the existing keys. If some of them would expire now, the command shows
them and asks for confirmation.

  coflux once lifetime 90d
`

// OnceForgetOptions implements 'coflux once forget'.
type OnceForgetOptions struct {
	prefix, olderThan string
	yes, dryRun       bool
	undone            bool
	generation        int
	flags             *pflag.FlagSet
}

func (o *OnceForgetOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.BoolVar(&o.undone, "undone", false, "the effect was undone or did not happen: give the next call a new idempotency key")
	f.IntVar(&o.generation, "generation", 0, "with --undone, fail if a later generation than `N` has begun")
	f.StringVar(&o.prefix, "prefix", "", "forget the keys that start with this `PREFIX`")
	f.StringVar(&o.olderThan, "older-than", "", "forget the keys whose calls ended at least this `DURATION` ago, such as 90d")
	f.BoolVar(&o.dryRun, "dry-run", false, "show which keys the flags select, and change nothing")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt; required to forget by prefix or age without a terminal")
}

// validate checks the command line, and returns the query of its flags.
func (o *OnceForgetOptions) validate(args []string) (query client.OnceSummaryQuery, err error) {
	hasPrefix, hasAge := o.flags.Changed("prefix"), o.flags.Changed("older-than")
	hasGeneration := o.flags.Changed("generation")
	switch query.Prefix = o.prefix; {
	case len(args) == 0 && !hasPrefix && !hasAge:
		err = errors.New("pass a KEY, or select keys with --prefix or --older-than")
	case len(args) > 0 && (hasPrefix || hasAge || o.dryRun):
		err = errors.New("a KEY cannot be combined with --prefix, --older-than or --dry-run")
	case o.undone && len(args) == 0:
		err = errors.New("--undone takes one KEY, and cannot be combined with --prefix or --older-than")
	case hasGeneration && !o.undone:
		err = errors.New("--generation needs --undone")
	case hasGeneration && o.generation < 1:
		err = errors.New("--generation counts from 1")
	case hasPrefix && o.prefix == "": // such as an unset "$PREFIX"
		err = errors.New("--prefix is empty")
	case hasAge:
		query.OlderThanMS, err = human.ParseDuration(o.olderThan)
	}
	return query, err
}

func (o *OnceForgetOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	query, err := o.validate(args)
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	if o.undone {
		return undoOnceKey(ctx, a, c, workspace, args[0], o.generation)
	} else if len(args) > 0 {
		return forgetOnceKey(ctx, a, c, workspace, args[0])
	}
	query.WorkspaceID = workspace
	doc, err := c.OnceSummary(ctx, query)
	if err != nil {
		return err
	}
	selected, count, verb := doc.Value, doc.Value.Count, "Forgot"
	if selected.Running+selected.Unknown > 0 {
		a.Logf("Skipping %s and %s with an unknown outcome.", human.Count(selected.Running, "running key"), human.Count(selected.Unknown, "key"))
	}
	if selected.Unknown > 0 {
		a.Logf("In 'coflux once list', a key with an unknown outcome has the status unknown or failed. To forget one, check that its call had no effect, and run 'coflux once forget --undone KEY'.")
	}
	if err := previewOnceKeys(a, selected, !o.yes && !o.dryRun); err != nil {
		return err
	}
	if o.dryRun {
		verb = "Would forget"
	} else if count > 0 {
		if count, err = c.ForgetOnceKeys(ctx, workspace, o.prefix, selected.Before); err != nil {
			if count > 0 {
				a.Logf("Forgot at least %s. Repeat the command to forget the rest.", human.Count(count, "key"))
			}
			return err
		}
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]any{"count": count, "running": selected.Running, "unknown": selected.Unknown, "dryRun": o.dryRun})
	}
	fmt.Fprintf(a.Stdout, "%s %s.\n", verb, human.Count(count, "key"))
	return nil
}

// forgetOnceKey forgets the call of a key, but keeps its generation.
func forgetOnceKey(ctx context.Context, a *cli.App, c *client.Client, workspace, key string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	before, _ := c.OnceKey(ctx, workspace, key) // the next request reports the same errors
	if err := c.ForgetOnceKey(ctx, workspace, key); err != nil {
		return err
	}
	if before.Value.Status == "succeeded" {
		a.Logf("warning: the call of this key had succeeded. The next call gets the same idempotency key, so its receiver may report success without a new effect. "+
			"If the effect was undone, as by a refund, also run: coflux once forget --undone %s", cli.Printable(quoteOnceKey(key)))
	}
	return a.Report(map[string]string{"key": key}, "Forgot the key %s. The next call with it runs.\n", cli.Printable(key))
}

// undoOnceKey starts a new generation of a key.
func undoOnceKey(ctx context.Context, a *cli.App, c *client.Client, workspace, key string, generation int) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	undone, err := c.UndoOnceKey(ctx, workspace, key, generation)
	if err != nil {
		return err
	}
	for line := range strings.Lines(undone.Warning) {
		a.Logf("warning: %s", cli.Printable(strings.TrimSpace(line)))
	}
	return a.Report(undone, "The next call with the key %s runs in generation %d, with a new idempotency key.\n", cli.Printable(key), undone.Generation)
}

// previewOnceKeys lists the keys that are about to be forgotten on stderr, if there are any.
func previewOnceKeys(a *cli.App, selected client.OnceSummary, confirm bool) error {
	if selected.Count == 0 {
		return nil
	}
	stderrApp := *a
	stderrApp.Stdout = a.Stderr
	if err := stderrApp.Table(onceKeyRows(selected.Sample)); err != nil {
		return err
	}
	if len(selected.Sample) < selected.Count {
		a.Logf("Showing %d of %d keys. 'coflux once list' shows the others.", len(selected.Sample), selected.Count)
	}
	if !confirm {
		return nil
	}
	a.Logf("A call with a forgotten key runs again, and repeats its effect.")
	return a.ConfirmAction("forget " + human.Count(selected.Count, "key"))
}

// OnceLifetimeOptions implements 'coflux once lifetime'.
type OnceLifetimeOptions struct{ yes bool }

func (o *OnceLifetimeOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt; required without a terminal if keys would expire now")
}

func (o *OnceLifetimeOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	if len(args) > 0 {
		if err := o.set(ctx, a, c, workspace, args[0]); err != nil {
			return err
		}
	}
	doc, err := c.OnceSummary(ctx, client.OnceSummaryQuery{WorkspaceID: workspace})
	if err != nil {
		return err
	}
	lifetime, keys := doc.Value.LifetimeMS, doc.Value.Count+doc.Value.Running+doc.Value.Unknown
	if a.JSON() {
		return a.PrintJSONValue(map[string]any{"lifetimeMs": lifetime, "keys": keys})
	}
	fmt.Fprintf(a.Stdout, "Keys are kept for %s after their calls have ended. The workspace has %s.\n", durations.Format(lifetime), human.Count(keys, "key"))
	return nil
}

func (o *OnceLifetimeOptions) set(ctx context.Context, a *cli.App, c *client.Client, workspace, text string) error {
	lifetime, err := human.ParseDuration(text)
	if err != nil {
		return err
	}
	if lifetime < (24 * time.Hour).Milliseconds() { // the node would refuse it only after the confirmation
		return fmt.Errorf("%s is too short: use a lifetime from 1d, such as 90d", text)
	}
	expiring, err := c.OnceSummary(ctx, client.OnceSummaryQuery{WorkspaceID: workspace, OlderThanMS: lifetime})
	if err != nil {
		return err
	}
	if err := previewOnceKeys(a, expiring.Value, !o.yes); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	return c.SetOnceLifetime(ctx, workspace, lifetime)
}
