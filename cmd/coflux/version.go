package main

import (
	"context"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
)

// printVersion implements 'coflux version'.
func printVersion(_ context.Context, a *app, _ []string) error {
	return a.report(map[string]string{"version": version.String()}, "coflux version %s\n", version.String())
}
