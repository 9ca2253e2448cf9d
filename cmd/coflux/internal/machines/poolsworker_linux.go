//go:build !portable

package machines

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/pool"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// RunLaunchedWorker implements 'coflux pools worker'. Only the ticket configures the worker, because the
// job may have the files and the environment of the launcher's user.
func RunLaunchedWorker(ctx context.Context, a *cli.App, _ []string) error {
	ticket, err := pool.ParseTicket(a.Getenv(pool.TicketVar))
	if err != nil {
		return err
	}
	o, flags := &WorkerOptions{launch: &launchSettings{ticket, time.Now()}}, cli.NewFlagSet("worker")
	if seconds, err := strconv.ParseInt(a.Getenv(pool.StartedVar), 10, 64); err == nil && seconds <= time.Now().Unix() {
		o.launch.startedAt = time.Unix(seconds, 0)
	}
	o.AddFlags(flags)
	if err := flags.Parse(ticket.Args); err != nil {
		return err
	}
	a.Opts = cli.GlobalOptions{Host: ticket.Host, Secure: ticket.Secure, Token: ticket.Token, Project: ticket.Project, Workspace: ticket.WorkspaceID, WorkspaceSet: true} // until its name is known
	lookupEnv := a.Env
	a.File, a.Saved, a.Env = cli.FileSettings{}, cli.SavedContexts{}, func(name string) (string, bool) {
		if strings.HasPrefix(name, "COFLUX_WORKER_") {
			return "", false
		}
		return lookupEnv(name)
	}
	return o.Run(ctx, a, nil)
}

// launchSettings are those of a worker that a pool has started.
type launchSettings struct {
	ticket    pool.Ticket
	startedAt time.Time // of its job
}

// findWorkspace is like EnsureWorkspace for the workspace of the launch, which may have been renamed.
func (l *launchSettings) findWorkspace(ctx context.Context, a *cli.App) (*client.Client, string, error) {
	c, err := a.Client()
	if err != nil {
		return nil, "", err
	}
	doc, err := c.Workspaces(ctx)
	if a.Opts.Workspace = doc.Value[l.ticket.WorkspaceID].Name; err == nil && a.Opts.Workspace == "" {
		err = cli.NotFound("the workspace of this launch no longer exists")
	}
	return c, l.ticket.WorkspaceID, err
}
