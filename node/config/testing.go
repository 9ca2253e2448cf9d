package config

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/testnode"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

// testSlots is the maximum number of executions that a test can run concurrently.
const testSlots = 32

// ForTestNode returns the settings of a test node, and the token that its clients need.
//
// Unlike other nodes on loopback, it does not use the secret that the user's nodes share, so time
// skipping cannot affect the log time of another mesh. The token keeps other users of the machine
// from calling functions in the test's process.
func ForTestNode(dir, version string) (cfg Config, token string) {
	cfg, token = Default(), rand.Text()
	hash := sha256.Sum256([]byte(token))
	cfg.SuperTokenHash = hex.EncodeToString(hash[:])
	cfg.Secret = transport.SingleSecret(transport.NewSecret()).Text()
	cfg.Name, cfg.Version, cfg.Concurrency = "test", version, testSlots
	cfg.DataDir, cfg.DiskReserve, cfg.NewMesh = filepath.Join(dir, "data"), "0", true
	cfg.Bind, cfg.GossipPort, cfg.PeerPort, cfg.HTTPPort = "127.0.0.1", 0, 0, 0
	cfg.ArchiveAfter = 365 * 24 * time.Hour
	cfg.TestClock = testnode.NewClock()
	cfg.NewestSchema = true
	return cfg, token
}

// TestSchemaRequests returns the request that NewestSchema needs, or nil if it is not set.
func (c Config) TestSchemaRequests() []core.Request {
	if !c.NewestSchema {
		return nil
	}
	return []core.Request{membership.RaiseSchemaNow()}
}

// TestLogTime returns the log time of a test node, or nil for any other node.
func (c Config) TestLogTime() func() int64 {
	if c.TestClock == nil {
		return nil
	}
	return c.TestClock.Now
}
