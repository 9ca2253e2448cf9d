package main

import (
	"context"
	"errors"
	"fmt"
)

const noPoolsMessage = "a mesh needs no pools to launch workers: each node runs work itself, and a machine started with 'coflux-node --join' or 'coflux worker' shares the load"

// explainPools explains to users coming from Coflux 0.11 why there are no pools.
func explainPools(_ context.Context, a *app, args []string) error {
	if len(args) > 0 { // an action was requested
		return errors.New(noPoolsMessage)
	}
	_, err := fmt.Fprintln(a.stdout, noPoolsMessage)
	return err
}
