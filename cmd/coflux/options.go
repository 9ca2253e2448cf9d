package main

import (
	"context"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// options holds the flags of a command and implements it.
type options interface {
	flagAdder
	run(ctx context.Context, a *app, args []string) error
}

type flagAdder interface{ AddFlags(*pflag.FlagSet) }

// runFunc is a command without flags.
type runFunc func(ctx context.Context, a *app, args []string) error

func (runFunc) AddFlags(*pflag.FlagSet) {}

func (f runFunc) run(ctx context.Context, a *app, args []string) error { return f(ctx, a, args) }

// withClient passes a client for the configured nodes to a command.
func withClient(run func(ctx context.Context, a *app, c *client.Client, args []string) error) runFunc {
	return func(ctx context.Context, a *app, args []string) error {
		c, err := a.client()
		if err != nil {
			return err
		}
		return run(ctx, a, c, args)
	}
}

// inWorkspace passes a client and the ID of the configured workspace to a command.
func inWorkspace(run func(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error) runFunc {
	return func(ctx context.Context, a *app, args []string) error {
		c, workspace, err := a.workspace(ctx)
		if err != nil {
			return err
		}
		return run(ctx, a, c, workspace, args)
	}
}

// clientCommand is withClient for a command with flags.
type clientCommand struct{ clientOptions }

type clientOptions interface {
	flagAdder
	run(ctx context.Context, a *app, c *client.Client, args []string) error
}

func (c clientCommand) run(ctx context.Context, a *app, args []string) error {
	return withClient(c.clientOptions.run)(ctx, a, args)
}

// workspaceCommand is inWorkspace for a command with flags.
type workspaceCommand struct{ workspaceOptions }

type workspaceOptions interface {
	flagAdder
	run(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error
}

func (c workspaceCommand) run(ctx context.Context, a *app, args []string) error {
	return inWorkspace(c.workspaceOptions.run)(ctx, a, args)
}
