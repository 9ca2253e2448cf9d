package machines

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const NodesDrainHelp = `The node finishes its running work and accepts no new work, except for calls made by its running
work that no other node can run. It still votes and serves clients. The drain persists across
restarts, until you run 'coflux nodes back'. A worker can be drained in the same way.

Durable workflows that are only waiting do not count as running, because they resume elsewhere when
the node stops.`

// NodesDrainOptions implements 'coflux nodes drain', which stops a node from taking new work.
type NodesDrainOptions struct{ wait bool }

func (o *NodesDrainOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.wait, "wait", false, "wait until nothing is running on the node")
}

func (o *NodesDrainOptions) Run(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	if err := c.DrainNode(ctx, args[0], false); err != nil {
		return fmt.Errorf("failed to drain node %s: %w", args[0], err)
	}
	for lastBusy := -1; ; {
		doc, err := c.Nodes(ctx)
		if err != nil {
			return fmt.Errorf("node %s is drained, but its running work could not be listed: %w", args[0], err)
		}
		name := doc.Value.NameOf(args[0])
		drain, drained := doc.Value.Drains[name]
		if !drained {
			return fmt.Errorf("the drain of %s was cancelled by someone else", name)
		}
		acceptsWork := func(n client.Node) bool {
			_, drained := doc.Value.Drains[n.Name]
			return n.State == "alive" && !drained
		}
		if lastBusy < 0 && !slices.ContainsFunc(doc.Value.Nodes, acceptsWork) {
			a.Logf("all nodes are now drained: new runs will wait, unless a worker takes them")
		}
		if drain.Busy != lastBusy {
			a.Note("%s accepts no new work until you run 'coflux nodes back %s'. %s", cli.Printable(name), cli.Printable(name), formatBusy(drain))
		}
		if lastBusy = drain.Busy; lastBusy == 0 || !o.wait {
			if a.JSON() {
				return a.PrintJSONValue(drain)
			}
			return nil
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func formatBusy(d client.Drain) string {
	if d.Busy == 0 {
		return "Nothing is running on it."
	}
	text := "It is still running " + human.Count(d.Busy, "execution")
	if len(d.Runs) > 0 {
		text += ", for example in runs " + strings.Join(d.Runs, ", ")
	}
	return text + "."
}

// UndrainNode ends a drain.
func UndrainNode(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	if err := c.DrainNode(ctx, args[0], true); err != nil {
		return fmt.Errorf("failed to cancel the drain of node %s: %w", args[0], err)
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]string{"back": args[0]})
	}
	a.Note("%s is no longer drained.", cli.Printable(args[0]))
	return nil
}
