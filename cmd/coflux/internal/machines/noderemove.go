package machines

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const NodesRemoveHelp = `Permanently removes a node from the mesh, whether or not it is still running. NODE is its name or
ID.

The mesh first prepares for the removal: another node, if available, becomes a voter in its place,
running work finishes, and data is copied to other nodes. The command shows what it is waiting for,
and exits when the node has been removed. If you interrupt it, the removal continues; repeat the
command to see the progress. Once removed, a running node stops automatically. Until then, --cancel
keeps it in the mesh.

Removing an unresponsive node declares that its machine is off: its running work counts as lost.`

// removalPollInterval is how often the progress of a removal is polled.
const removalPollInterval = 500 * time.Millisecond

// NodesRemoveOptions implements 'coflux nodes remove'.
type NodesRemoveOptions struct{ destroyed, cancel bool }

func (o *NodesRemoveOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.destroyed, "destroyed", false, "do not wait for data that only this node had, because its disk is lost")
	f.BoolVar(&o.cancel, "cancel", false, "cancel the removal and keep the node")
}

func (o *NodesRemoveOptions) Run(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	if o.cancel {
		return o.cancelRemoval(ctx, a, c, args[0])
	}
	c.Learn(ctx) // the node being queried may be the one that is removed
	node, started, lastReason := args[0], false, ""
	for {
		var doc client.Document[client.Removal]
		var err error
		if started {
			doc, err = c.RemovalOf(ctx, node)
		} else {
			doc, err = c.RemoveNode(ctx, node, o.destroyed)
		}
		var apiErr *client.Error
		switch {
		case err == nil && doc.Value.Stays:
			return fmt.Errorf("the removal of node %s was cancelled: it stays in the mesh", args[0])
		case err == nil && doc.Value.Removed:
			if a.JSON() {
				return a.PrintJSON(doc.Raw)
			}
			a.Note("Removed node '%s'. The mesh %s.", doc.Value.Name, doc.Value.Standing)
			printOrphanedSchedules(ctx, a, c, doc.Value.Name)
			return nil
		case err == nil:
			node, started = doc.Value.ID, true
			if w := doc.Value.WaitsFor; w != "" && stripDigits(w) != lastReason {
				a.Logf("%s is being removed, waiting: %s", doc.Value.Name, w)
				lastReason = stripDigits(w)
			}
		case ctx.Err() != nil && started:
			return clierr.Failed(errors.New("interrupted: the removal continues; repeat the command to see its progress, or pass --cancel to keep the node"))
		case !started || errors.As(err, &apiErr) && apiErr.Status < http.StatusInternalServerError:
			return fmt.Errorf("failed to remove node %s: %w", args[0], err)
		}
		select {
		case <-time.After(removalPollInterval):
		case <-ctx.Done():
		}
	}
}

// printOrphanedSchedules lists the schedules that can run only on the named node, and that now wait
// for a new node with that name.
func printOrphanedSchedules(ctx context.Context, a *cli.App, c *client.Client, node string) {
	workspaces, err := c.Workspaces(ctx)
	if err != nil {
		return // the node was removed regardless
	}
	var names []string
	for id, w := range workspaces.Value {
		if schedules, err := c.Schedules(ctx, id); err == nil && w.State != "archived" {
			for name, s := range schedules.Value {
				if tags := s.Requires["node"]; len(tags) == 1 && matchesNodeTag(tags[0], node) {
					names = append(names, name)
				}
			}
		}
	}
	if slices.Sort(names); len(names) > 0 {
		fmt.Fprintf(a.Stdout, "These schedules run only on a node named %s, and will wait for a new node with that name: %s. To move one, use 'coflux schedules update NAME --requires node:OTHER'.\n",
			cli.Printable(node), cli.Printable(strings.Join(names, ", ")))
	}
}

// matchesNodeTag reports whether the named node has the tag node:TAG. Tags replace dots and other
// characters with dashes, and have at most 30 characters.
func matchesNodeTag(tag, node string) bool {
	alphanumeric := func(name string) string {
		return strings.Map(func(r rune) rune {
			if r < 128 && (unicode.IsLetter(r) || unicode.IsDigit(r)) {
				return r
			}
			return -1
		}, name)
	}
	return alphanumeric(tag) == alphanumeric(node) || len(tag) == 30 && strings.HasPrefix(alphanumeric(node), alphanumeric(tag))
}

// cancelRemoval cancels the removal of a node.
func (o *NodesRemoveOptions) cancelRemoval(ctx context.Context, a *cli.App, c *client.Client, node string) error {
	if o.destroyed {
		return errors.New("--cancel and --destroyed cannot be used together: a node that has lost its data cannot stay in the mesh")
	}
	doc, err := c.KeepNode(ctx, node)
	if err != nil {
		return fmt.Errorf("failed to cancel the removal of node %s: %w", node, err)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	_, err = fmt.Fprintf(a.Stdout, "Node '%s' stays in the mesh and accepts work.\n", cli.Printable(doc.Value.Name))
	return err
}

// stripDigits removes the digits from text, so that a message in which only a count changes is not
// printed again.
func stripDigits(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, text)
}
