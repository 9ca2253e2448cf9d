package main

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/pool"
	"github.com/coflux-mesh/coflux/node/api/client"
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
	a.opts = globalOptions{host: ticket.Host, secure: ticket.Secure, token: ticket.Token, project: ticket.Project, workspace: ticket.WorkspaceID, workspaceSet: true} // until its name is known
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

// findWorkspace is like ensureWorkspace for the workspace of the launch, which may have been renamed.
func (l *launchSettings) findWorkspace(ctx context.Context, a *app) (*client.Client, string, error) {
	c, err := a.client()
	if err != nil {
		return nil, "", err
	}
	doc, err := c.Workspaces(ctx)
	if a.opts.workspace = doc.Value[l.ticket.WorkspaceID].Name; err == nil && a.opts.workspace == "" {
		err = notFound("the workspace of this launch no longer exists")
	}
	return c, l.ticket.WorkspaceID, err
}
