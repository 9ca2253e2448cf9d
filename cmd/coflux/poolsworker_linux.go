package main

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/pool"
)

// runLaunchedWorker implements 'coflux pools worker'. Only the ticket configures the worker, because the
// job may have the files and the environment of the launcher's user.
func runLaunchedWorker(ctx context.Context, a *app, _ []string) error {
	ticket, err := pool.ParseTicket(a.getenv(pool.TicketVar))
	if err != nil {
		return err
	}
	o, flags := &workerOptions{launch: &launchSettings{ticket, time.Now()}}, newFlagSet("worker")
	if seconds, err := strconv.ParseInt(a.getenv(pool.StartedVar), 10, 64); err == nil && seconds <= time.Now().Unix() {
		o.launch.startedAt = time.Unix(seconds, 0)
	}
	o.AddFlags(flags)
	if err := flags.Parse(ticket.Args); err != nil {
		return err
	}
	a.opts = globalOptions{host: ticket.Host, secure: ticket.Secure, token: ticket.Token, project: ticket.Project, workspace: ticket.Workspace, workspaceSet: true}
	lookupEnv := a.env
	a.file, a.saved, a.env = fileSettings{}, savedContexts{}, func(name string) (string, bool) {
		if strings.HasPrefix(name, "COFLUX_WORKER_") {
			return "", false
		}
		return lookupEnv(name)
	}
	return o.run(ctx, a, nil)
}

// launchSettings are those of a worker that a pool has started.
type launchSettings struct {
	ticket    pool.Ticket
	startedAt time.Time // of its job
}
