package main

import (
	"context"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/version"
)

// printVersion implements 'coflux version'.
func printVersion(_ context.Context, a *cli.App, _ []string) error {
	return a.Report(map[string]string{"version": version.String()}, "coflux version %s\n", version.String())
}
