package node

import (
	"context"
	"io"

	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/testnode"
	"github.com/hashicorp/go-hclog"
)

// ServeTests runs a node for the pytest plugin until conn is closed. The node creates a new mesh in
// dir, which must be empty. It takes no settings, and listens on loopback.
//
// The node is not shut down: the caller removes dir and exits.
func ServeTests(ctx context.Context, dir, version string, conn io.ReadWriter, logger hclog.Logger) error {
	cfg, token := config.ForTestNode(dir, version)
	n, err := New(cfg, logger)
	if err != nil {
		return err
	}
	if err := n.Start(ctx); err != nil {
		return err
	}
	id := n.dir.Identity()
	session, _, err := cfg.Session(id.NodeID, id.Boot)
	if err != nil {
		return err
	}
	session.Schema = n.store.Formats().MaxSchema()
	return testnode.Serve(ctx, testnode.Config{
		Clock: cfg.TestClock, Store: n.store, Coord: n.coord, Dir: dir, URL: n.URL(), Token: token,
		Agent: agent.Config{
			Open:    session,
			Values:  values.Store{Blobs: n.blobs},
			Lines:   n.logs,
			Points:  n.metrics,
			Log:     n.log.Named("agent"),
			Clock:   clock.Boot,
			Trace:   n.trace,
			Dial:    n.router.Open,
			Streams: n.streams(),
		},
	}, conn)
}
