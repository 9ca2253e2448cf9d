package state

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

const OnceMissingHelp = `
A mesh that was restored or recovered lacks the keys of once= that were used after its state was
saved. For each workspace, the command shows since when, lists the runs that were unfinished then, and
explains what to do. Runs leave the list when they are archived.
`

const OnceReleaseHelp = `
After a restore or recovery, calls with once= are held, because they may have had their effects
already. Release a key if the receiver's records show that nothing has happened. Its calls then run,
including those that are made later. 'coflux once missing' explains the whole procedure.

--all ends the hold in the workspace, also for calls that have yet to be made and for new runs. Use it
once you have entered every effect with 'coflux once record'.

  coflux once release charge:A-17 charge:A-18
  coflux once release --file keys.txt
  coflux once release --all
`

// ShowMissingOnceKeys implements 'coflux once missing'.
func ShowMissingOnceKeys(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	doc, err := c.OnceGaps(ctx, 0)
	switch {
	case err != nil:
		return err
	case a.JSON():
		return a.PrintJSON(doc.Raw)
	case len(doc.Value.Gaps) == 0:
		fmt.Fprintln(a.Stdout, "No keys are missing, and no calls are held.")
	}
	fmt.Fprint(a.Stdout, health.DescribeOnceGaps(doc.Value.Gaps))
	return nil
}

// OnceReleaseOptions implements 'coflux once release'.
type OnceReleaseOptions struct {
	file     string
	all, yes bool
}

func (o *OnceReleaseOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.file, "file", "", "release the keys in this `FILE`, one per line; - reads stdin")
	f.BoolVar(&o.all, "all", false, "release all calls of the workspace, and hold no more")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt; required for --all without a terminal")
}

// keys returns the keys that the command line names.
func (o *OnceReleaseOptions) keys(a *cli.App, args []string) (keys []string, err error) {
	if o.all == (len(args) > 0 || o.file != "") || len(args) > 0 && o.file != "" {
		return nil, errors.New("pass either keys, --file or --all; 'coflux once list --status held' shows the held keys")
	}
	if o.file == "" {
		return args, nil
	}
	text, err := a.ReadInput(o.file)
	for line := range strings.Lines(strings.ReplaceAll(text, "\r", "\n")) {
		if key := strings.TrimSpace(line); key != "" {
			keys = append(keys, key)
		}
	}
	return keys, err
}

func (o *OnceReleaseOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	keys, err := o.keys(a, args)
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	doc, err := c.OnceGaps(ctx, 1)
	if err != nil {
		return err
	}
	calls, message := 0, "No calls are held in this workspace."
	switch i := slices.IndexFunc(doc.Value.Gaps, func(g client.OnceGap) bool { return g.WorkspaceID == workspace }); {
	case i < 0:
	case o.all:
		if gap := doc.Value.Gaps[i]; !o.yes {
			a.Logf("Every effect since %s that you have not recorded may be repeated, also by calls that have yet to be made.", human.FormatTime(gap.Since))
			if err := a.ConfirmAction("release " + human.Count(gap.HeldCalls, "held call") + " and end the hold"); err != nil {
				return err
			}
		}
		calls, err = c.ReleaseAllOnceKeys(ctx, workspace)
		message = fmt.Sprintf("Released %s. The hold has ended in this workspace.", human.Count(calls, "held call"))
	default:
		calls, err = c.ReleaseOnceKeys(ctx, workspace, keys)
		message = fmt.Sprintf("Released %s, with %s.", human.Count(len(keys), "key"), human.Count(calls, "held call"))
	}
	if err != nil {
		if calls > 0 {
			a.Logf("Released %s before the error. It is safe to repeat the command.", human.Count(calls, "held call"))
		}
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]int{"calls": calls})
	}
	fmt.Fprintln(a.Stdout, message)
	return nil
}
