//go:build !linux

package machines

import (
	"context"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

const (
	WorkerHelp = cli.UnsupportedHelp
	DevHelp    = cli.UnsupportedHelp
	BenchHelp  = cli.UnsupportedHelp
)

type (
	DevOptions           struct{ cli.UnsupportedOptions }
	BenchOptions         struct{ cli.UnsupportedOptions }
	BackupRestoreOptions struct{ cli.UnsupportedOptions }
	WorkerOptions        struct {
		cli.UnsupportedOptions
		AgentRun bool
	}
)

func (o *BackupSaveOptions) saveOffline(ctx context.Context, a *cli.App, _ string) error {
	return (&cli.UnsupportedOptions{}).Run(ctx, a, nil)
}

var RunNode, RunLaunchedWorker cli.RunFunc = (&cli.UnsupportedOptions{}).Run, (&cli.UnsupportedOptions{}).Run
