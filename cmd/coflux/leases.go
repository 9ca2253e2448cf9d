package main

import (
	"context"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

const nodesLostHelp = `Work on a node that is out of contact goes on there, and its result counts when the node is back. For up to an hour, nothing is started
in its place. If you know that the machine is off, say so with this command: its unfinished work is then abandoned, and started again
elsewhere if its retries or its durable workflow ask for that. If the machine is still running, that work runs twice.

The command refuses a node that is in contact. Use the name that 'coflux nodes' shows.`

// declareNodeLost declares that a machine is off.
func declareNodeLost(ctx context.Context, a *app, c *client.Client, args []string) error {
	if err := c.LoseNode(ctx, args[0]); err != nil {
		return fmt.Errorf("failed to declare node %s lost: %w", args[0], err)
	}
	if a.json() {
		return a.printJSONValue(map[string]string{"lost": args[0]})
	}
	a.note("Node %s is declared lost: nothing waits for what it ran any longer.", args[0])
	return nil
}

const nodesLeaseHelp = `This holds for the whole mesh, for work that begins later and that is not started again after a loss. The default is an hour. Tasks
with @task(lease=...) keep their own time.`

// setLease changes the lease of the mesh.
func setLease(ctx context.Context, a *app, args []string) error {
	lease, err := time.ParseDuration(args[0])
	if err != nil {
		return fmt.Errorf("%q is not a duration: write 30m or 2h", args[0])
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	if err := c.SetLease(ctx, lease); err != nil {
		return fmt.Errorf("failed to change the lease: %w", err)
	}
	if a.json() {
		return a.printJSONValue(map[string]int64{"lease": lease.Milliseconds()})
	}
	a.note("Work that begins from now on may be out of contact for %s.", lease)
	return nil
}
