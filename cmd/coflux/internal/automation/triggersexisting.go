package automation

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// A deploy waits up to existingTimeout for the polls that count existing items, and checks for them
// every existingInterval.
const (
	existingTimeout  = 10 * time.Second
	existingInterval = 100 * time.Millisecond
)

// TriggersResumeOptions implements 'coflux triggers resume'.
type TriggersResumeOptions struct{ existing *bool }

func (o *TriggersResumeOptions) AddFlags(f *pflag.FlagSet) {
	const usage = "the `CHOICE` for the rows or emails that existed at the trigger's first poll: run or skip"
	f.Func("existing", usage, func(choice string) error {
		if choice != "run" && choice != "skip" {
			return errors.New("use run or skip")
		}
		o.existing = new(choice == "run")
		return nil
	})
}

func (o *TriggersResumeOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if o.existing == nil {
		return ChangeTriggers("resume", "Resumed")(ctx, a, args)
	}
	for _, arg := range args {
		if err := chooseExisting(ctx, a, arg, *o.existing); err != nil {
			return err
		}
	}
	return nil
}

func chooseExisting(ctx context.Context, a *cli.App, arg string, run bool) error {
	c, workspace, name, err := resolveTrigger(ctx, a, arg)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.ChooseExisting(ctx, workspace, name, run); err != nil {
		return err
	}
	effect := "skips"
	if run {
		effect = "starts runs for"
	}
	doc := map[string]string{"name": name}
	return a.Report(doc, "Trigger '%s' %s its existing items.\n", cli.Printable(name), effect)
}

// awaitExisting returns the triggers after a deploy, once it is known which have existing items that
// wait. That takes a poll of each new trigger, and of each whose new code may have existing=.
func awaitExisting(
	ctx context.Context,
	c *client.Client,
	workspace string,
	before, after map[string]client.Trigger,
) map[string]client.Trigger {
	ctx, cancel := context.WithTimeout(ctx, existingTimeout)
	defer cancel()
	previousPolls := map[string]int64{}
	for name, t := range after {
		_, existed := before[name]
		switch {
		case t.Paused:
		case t.Unpolled && !existed:
			previousPolls[name] = 0
		case t.Existing != nil && existed && c.ChangeTrigger(ctx, "look", workspace, name) == nil:
			previousPolls[name] = polledAt(t)
		}
	}
	isPending := func(name string) bool { return polledAt(after[name]) <= previousPolls[name] }
	names := slices.Collect(maps.Keys(previousPolls))
	for slices.ContainsFunc(names, isPending) && wait.Sleep(ctx, existingInterval) == nil {
		if doc, err := c.Triggers(ctx, workspace, ""); err == nil {
			after = doc.Value
		}
	}
	return after
}

func polledAt(t client.Trigger) int64 {
	if t.Looked == nil {
		return 0
	}
	return t.Looked.At
}
