//go:build !linux

package main

import (
	"context"
	"errors"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

// Nodes and workers supervise their processes with Linux-specific features. On other systems,
// coflux is only a client.

const (
	unsupportedHelp = "This command requires Linux. On this system, coflux is a client for nodes that run elsewhere: select one with --host."
	workerHelp      = unsupportedHelp
	devHelp         = unsupportedHelp
	benchHelp       = unsupportedHelp
)

// readLine is nil: on these systems, questions are printed with the command that answers them.
var readLine func() (string, error)

func supervisorMain() bool { return false }

// unsupportedOptions implements a Linux-only command by returning an error, regardless of its
// flags.
type unsupportedOptions struct{}

func (o *unsupportedOptions) AddFlags(f *pflag.FlagSet) { f.ParseErrorsAllowlist.UnknownFlags = true }

func (o *unsupportedOptions) run(context.Context, *app, []string) error {
	return clierr.WithHint(errors.New("this command requires Linux, because it runs Python the way a node does"),
		"the other commands work on this system: select a node of the mesh with --host or COFLUX_HOST")
}

type (
	devOptions               struct{ unsupportedOptions }
	benchOptions             struct{ unsupportedOptions }
	manifestsDiscoverOptions struct{ unsupportedOptions }
	manifestsRegisterOptions struct{ unsupportedOptions }
	backupRestoreOptions     struct{ unsupportedOptions }
	workerOptions            struct {
		unsupportedOptions
		agentRun bool
	}
)

func (o *backupSaveOptions) saveOffline(ctx context.Context, a *app, _ string) error {
	return (&unsupportedOptions{}).run(ctx, a, nil)
}

func (*editionPreview) addFunctions(context.Context, *app, string, string, []string) error {
	return errors.New("importing the modules requires Linux")
}

var runNode, runLaunchedWorker runFunc = (&unsupportedOptions{}).run, (&unsupportedOptions{}).run
