//go:build linux || darwin

package machines

import (
	"context"
	"os"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/daemon"
	"github.com/coflux-mesh/coflux/cmd/internal/localmesh"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
)

// RunNode runs a node in this process, as coflux-node does, so that dev does not need a second
// binary.
func RunNode(_ context.Context, a *cli.App, args []string) error {
	localmesh.DieWithParent()
	if code := daemon.Main("coflux node", args, os.LookupEnv, output.Unwrap(a.Stdout), a.Stderr); code != 0 {
		return &cli.ExitError{Code: code}
	}
	return nil
}
