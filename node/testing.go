package node

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"path/filepath"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/testnode"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/hashicorp/go-hclog"
)

// testSlots is the maximum number of executions that a test can run concurrently.
const testSlots = 32

// testNodeConfig returns the settings of a test node, and the token that its clients need.
//
// Unlike other nodes on loopback, it does not use the secret that the user's nodes share, so time
// skipping cannot affect the log time of another mesh. The token keeps other users of the machine
// from calling functions in the test's process.
func testNodeConfig(dir, version string) (cfg Config, token string) {
	cfg, token = Default(), rand.Text()
	hash := sha256.Sum256([]byte(token))
	cfg.SuperTokenHash = hex.EncodeToString(hash[:])
	cfg.Secret = transport.SingleSecret(transport.NewSecret()).Text()
	cfg.Name, cfg.Version, cfg.Concurrency = "test", version, testSlots
	cfg.DataDir, cfg.DiskReserve, cfg.NewMesh = filepath.Join(dir, "data"), "0", true
	cfg.Bind, cfg.GossipPort, cfg.PeerPort, cfg.HTTPPort = "127.0.0.1", 0, 0, 0
	cfg.ArchiveAfter, cfg.testClock = 365*24*time.Hour, testnode.NewClock()
	cfg.NewestSchema = true
	return cfg, token
}

// ServeTests runs a node for the pytest plugin until conn is closed. The node creates a new mesh in
// dir, which must be empty. It takes no settings, and listens on loopback.
//
// The node is not shut down: the caller removes dir and exits.
func ServeTests(ctx context.Context, dir, version string, conn io.ReadWriter, logger hclog.Logger) error {
	cfg, token := testNodeConfig(dir, version)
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
		Clock: cfg.testClock, Store: n.store, Coord: n.coord, Dir: dir, URL: n.URL(), Token: token,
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

// testSchemaRequests returns the request that NewestSchema needs, or nil if it is not set.
func (c Config) testSchemaRequests() []core.Request {
	if !c.NewestSchema {
		return nil
	}
	return []core.Request{membership.RaiseSchemaNow()}
}

// testLogTime returns the log time of a test node, or nil for any other node.
func (c Config) testLogTime() func() int64 {
	if c.testClock == nil {
		return nil
	}
	return c.testClock.Now
}
