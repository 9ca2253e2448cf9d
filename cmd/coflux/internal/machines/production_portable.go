//go:build !linux || portable

package machines

import (
	"context"
	"errors"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

// Workers must prove that a lost task's processes have ended, and benchmarks read the kernel's
// accounting. Only the Linux backend can do either.

const (
	WorkerHelp = "This command requires Linux: " + linuxOnlyHint + "."
	BenchHelp  = WorkerHelp

	linuxOnlyHint = "run it on a Linux machine, in a container or, on Windows, in WSL"
)

type (
	BenchOptions  struct{ linuxOnlyOptions }
	WorkerOptions struct {
		linuxOnlyOptions
		AgentRun bool
	}
)

var RunLaunchedWorker cli.RunFunc = linuxOnlyOptions{}.Run

// linuxOnlyOptions implements a command by returning an error, regardless of its flags.
type linuxOnlyOptions struct{}

func (linuxOnlyOptions) AddFlags(f *pflag.FlagSet) { f.ParseErrorsAllowlist.UnknownFlags = true }

func (linuxOnlyOptions) Run(context.Context, *cli.App, []string) error {
	return clierr.WithHint(errors.New("this command requires Linux"), linuxOnlyHint)
}
