package main

import (
	"context"
	"errors"
	"fmt"
)

const noPools = "a mesh needs no pools to launch workers: each node runs work itself, and a machine started with 'coflux-node --join' or 'coflux worker' shares the load"

// explainPools explains to users coming from Coflux 0.11 why there are no pools.
func explainPools(_ context.Context, a *app, args []string) error {
	if len(args) > 0 { // an action was requested
		return errors.New(noPools)
	}
	_, err := fmt.Fprintln(a.stdout, noPools)
	return err
}
