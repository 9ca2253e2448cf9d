package state

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const OnceRecordHelp = `
Use it for effects that the mesh does not know about, as after a restore, or for those from before a
function had once=. A later call with the key gets the value instead of running. With --closed, it
raises OnceError instead. It replaces what a user has recorded before, but refuses a key whose call is
running, or has succeeded with another result. The audit log records the keys.

  coflux once record charge:A-17 --value ch_81
  coflux once record --closed order:A-18
  coflux once record --file charges.csv

The file is CSV, with a key and optionally its value in each row, or with a header that has a column
"key" and optionally a column "value". Titles above the header and a final total are skipped. Values
use the same syntax as for submit, and are null by default.

The command asks before it records keys that match no once= option of the workspace's code, because
no call would use them.
`

// OnceRecordOptions implements 'coflux once record'.
type OnceRecordOptions struct {
	value, file string
	closed, yes bool
	flags       *pflag.FlagSet
}

func (o *OnceRecordOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.value, "value", "", "give later calls this `VALUE` as their result, instead of null")
	f.BoolVar(&o.closed, "closed", false, "close the keys, so that later calls fail without running")
	f.StringVar(&o.file, "file", "", "read the keys and their values from this CSV `FILE`, or - for stdin")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt before recording keys that match no once= option")
}

func (o *OnceRecordOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	value, err := o.defaultValue(args)
	if err != nil {
		return err
	}
	text := ""
	if len(args) == 0 {
		if text, err = a.ReadInput(o.file); err != nil {
			return err
		}
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	summary, err := c.OnceSummary(ctx, client.OnceSummaryQuery{WorkspaceID: workspace})
	if err != nil && !errors.As(err, new(*client.Error)) { // a refusal prevents only the warnings
		return err
	}
	templates := parseOnceTemplates(summary.Value.Templates)
	var keys []client.RecordedOnceKey
	if len(args) > 0 {
		keys = []client.RecordedOnceKey{{Key: args[0], Value: value}}
	} else if keys, err = o.parseFile(a, text, value, templates); err != nil {
		return err
	}
	if warning := templates.describeMismatches(keys); warning != "" {
		a.Logf("warning: %s", warning)
		if !o.yes {
			if err := a.ConfirmAction("record " + human.Count(len(keys), "key") + " anyway"); err != nil {
				return err
			}
		}
	}
	processed, skipped, err := c.RecordOnceKeys(ctx, workspace, keys, o.closed)
	if err != nil {
		if processed > 0 {
			a.Logf("Processed %d of %d keys. It is safe to repeat the command.", processed, len(keys))
		}
		return err
	}
	status := "succeeded"
	if o.closed {
		status = "closed"
	}
	for _, key := range slices.Sorted(maps.Keys(skipped)) {
		if skipped[key] == "running" {
			a.Logf("%s is in use by a call. Wait for it or cancel its run, and then repeat the command.", cli.Printable(key))
		} else {
			a.Logf("%s has succeeded, and keeps the result of its call. If that effect was undone, first run: coflux once forget --undone %s", cli.Printable(key), cli.Printable(quoteOnceKey(key)))
		}
	}
	recorded := processed - len(skipped)
	if err := a.Report(map[string]any{"count": recorded, "skipped": skipped}, "Recorded %s as %s.\n", human.Count(recorded, "key"), status); err != nil || len(skipped) == 0 {
		return err
	}
	return clierr.Failed(fmt.Errorf("%s could not be recorded", human.Count(len(skipped), "key")))
}

// defaultValue validates the command line, and returns the JSON of --value, or "" without it.
func (o *OnceRecordOptions) defaultValue(args []string) (string, error) {
	switch {
	case o.flags.Changed("file") == (len(args) > 0):
		return "", errors.New("pass either a KEY or --file")
	case !o.flags.Changed("value"):
		return "", nil
	case o.closed:
		return "", errors.New("--value cannot be combined with --closed: a closed key has no result")
	}
	if err := values.RefusePlaceholder(o.value); err != nil {
		return "", err
	}
	value, err := parseOnceValue(o.value)
	if err != nil {
		return "", fmt.Errorf("--value is not valid JSON: %w", err)
	}
	return value, nil
}

// parseFile returns the keys in the text of --file, and reports the rows that it skips.
func (o *OnceRecordOptions) parseFile(a *cli.App, text, value string, templates onceTemplates) ([]client.RecordedOnceKey, error) {
	keys, skipped, err := onceFile{fallback: value, closed: o.closed, templates: templates}.parse(text)
	if err != nil {
		return nil, clierr.WithHint(fmt.Errorf("%s: %w", o.file, err), `write one key in each row, or a key and its value, as in: charge:A-17,"{""id"": ""ch_81""}"`)
	}
	for _, row := range skipped {
		a.Logf("note: skipped line %d as a title or a total: %.80q", row.line, strings.Join(row.cells, " "))
	}
	return keys, nil
}
