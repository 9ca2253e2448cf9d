package machines

import (
	"context"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const NodesLostHelp = `Work on a disconnected node keeps running, and its result is accepted when the node
reconnects. For up to an hour, no replacement is started. If you know that the machine is off, use
this command to declare it lost: its unfinished work is then abandoned, and restarted elsewhere if
its retry policy or its durable workflow requires that. If the machine is in fact still running,
that work runs twice.

A node that is still reachable cannot be declared lost. Use the name that 'coflux nodes' shows.`

// DeclareNodeLost declares that a machine is off.
func DeclareNodeLost(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	if err := c.LoseNode(ctx, args[0]); err != nil {
		return fmt.Errorf("failed to declare node %s lost: %w", args[0], err)
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]string{"lost": args[0]})
	}
	a.Note("Node %s is declared lost: the mesh no longer waits for its work.", args[0])
	return nil
}

const NodesLeaseHelp = `The lease is a mesh-wide setting. It applies to work that starts after the change and is not retried
when lost. The default is an hour. Tasks with @task(lease=...) keep their own lease.`

// SetLease changes the lease of the mesh.
func SetLease(ctx context.Context, a *cli.App, args []string) error {
	var lease time.Duration
	if err := (*human.DurationFlag)(&lease).Set(args[0]); err != nil {
		return fmt.Errorf("%q is not a valid duration: use a value such as 30m or 2h", args[0])
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	if err := c.SetLease(ctx, lease); err != nil {
		return fmt.Errorf("failed to change the lease: %w", err)
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]int64{"lease": lease.Milliseconds()})
	}
	a.Note("New executions may run for %s without contact with the leader.", lease)
	return nil
}
