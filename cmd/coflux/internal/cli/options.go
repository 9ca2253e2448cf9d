package cli

import (
	"context"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// Options holds the flags of a command and implements it.
type Options interface {
	flagAdder
	Run(ctx context.Context, a *App, args []string) error
}

type flagAdder interface{ AddFlags(*pflag.FlagSet) }

// RunFunc is a command without flags.
type RunFunc func(ctx context.Context, a *App, args []string) error

func (RunFunc) AddFlags(*pflag.FlagSet) {}

func (f RunFunc) Run(ctx context.Context, a *App, args []string) error { return f(ctx, a, args) }

// WithClient passes a client for the configured nodes to a command.
func WithClient(run func(ctx context.Context, a *App, c *client.Client, args []string) error) RunFunc {
	return func(ctx context.Context, a *App, args []string) error {
		c, err := a.Client()
		if err != nil {
			return err
		}
		return run(ctx, a, c, args)
	}
}

// InWorkspace passes a client and the ID of the configured workspace to a command.
func InWorkspace(run func(ctx context.Context, a *App, c *client.Client, workspace string, args []string) error) RunFunc {
	return func(ctx context.Context, a *App, args []string) error {
		c, workspace, err := a.Workspace(ctx)
		if err != nil {
			return err
		}
		return run(ctx, a, c, workspace, args)
	}
}

// ClientCommand is WithClient for a command with flags.
type ClientCommand struct{ ClientOptions }

type ClientOptions interface {
	flagAdder
	Run(ctx context.Context, a *App, c *client.Client, args []string) error
}

func (c ClientCommand) Run(ctx context.Context, a *App, args []string) error {
	return WithClient(c.ClientOptions.Run)(ctx, a, args)
}

// WorkspaceCommand is InWorkspace for a command with flags.
type WorkspaceCommand struct{ WorkspaceOptions }

type WorkspaceOptions interface {
	flagAdder
	Run(ctx context.Context, a *App, c *client.Client, workspace string, args []string) error
}

func (c WorkspaceCommand) Run(ctx context.Context, a *App, args []string) error {
	return InWorkspace(c.WorkspaceOptions.Run)(ctx, a, args)
}
