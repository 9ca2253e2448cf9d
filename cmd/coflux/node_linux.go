package main

import (
	"context"
	"os"

	"github.com/coflux-mesh/coflux/cmd/internal/daemon"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
)

// runNode runs a node in this process, as coflux-node does, so that dev does not need a second
// binary.
func runNode(_ context.Context, a *app, args []string) error {
	if code := daemon.Main("coflux node", args, os.LookupEnv, output.Unwrap(a.stdout), a.stderr); code != 0 {
		return &exitError{code}
	}
	return nil
}
