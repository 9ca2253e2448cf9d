//go:build !linux && !darwin

package cli

import (
	"context"
	"errors"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

// Nodes supervise their processes with features of Linux or macOS. On other systems, coflux is only
// a client.

// UnsupportedHelp is the help text of a command that needs a node on this machine.
const UnsupportedHelp = "This command requires Linux or macOS. On Windows, run it in WSL. On this system, coflux is a client for nodes that run elsewhere: select one with --host."

// ReadLine is nil: on these systems, questions are printed with the command that answers them.
var ReadLine func() (string, error)

// UnsupportedOptions implements such a command by returning an error, regardless of its flags.
type UnsupportedOptions struct{}

func (o *UnsupportedOptions) AddFlags(f *pflag.FlagSet) { f.ParseErrorsAllowlist.UnknownFlags = true }

func (o *UnsupportedOptions) Run(context.Context, *App, []string) error {
	return clierr.WithHint(errors.New("this command requires Linux or macOS, because it runs Python the way a node does"),
		"on Windows, run it in WSL. Client commands, such as deploy, submit and runs, work on this system: select a node of the mesh with --host or COFLUX_HOST")
}
