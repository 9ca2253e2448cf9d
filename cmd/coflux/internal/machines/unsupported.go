//go:build !linux && !darwin

package machines

import (
	"context"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

const DevHelp = cli.UnsupportedHelp

type (
	DevOptions           struct{ cli.UnsupportedOptions }
	BackupRestoreOptions struct{ cli.UnsupportedOptions }
)

func (o *BackupSaveOptions) saveOffline(ctx context.Context, a *cli.App, _ string) error {
	return (&cli.UnsupportedOptions{}).Run(ctx, a, nil)
}

var RunNode cli.RunFunc = (&cli.UnsupportedOptions{}).Run
