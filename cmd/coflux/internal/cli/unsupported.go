//go:build !linux

package cli

import (
	"context"
	"errors"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

// Nodes and workers supervise their processes with Linux-specific features. On other systems,
// coflux is only a client.

// UnsupportedHelp is the help text of a Linux-only command.
const UnsupportedHelp = "This command requires Linux. On this system, coflux is a client for nodes that run elsewhere: select one with --host."

// ReadLine is nil: on these systems, questions are printed with the command that answers them.
var ReadLine func() (string, error)

// UnsupportedOptions implements a Linux-only command by returning an error, regardless of its
// flags.
type UnsupportedOptions struct{}

func (o *UnsupportedOptions) AddFlags(f *pflag.FlagSet) { f.ParseErrorsAllowlist.UnknownFlags = true }

func (o *UnsupportedOptions) Run(context.Context, *App, []string) error {
	return clierr.WithHint(errors.New("this command requires Linux, because it runs Python the way a node does"),
		"the other commands work on this system: select a node of the mesh with --host or COFLUX_HOST")
}
