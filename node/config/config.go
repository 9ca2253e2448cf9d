package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/coflux-mesh/coflux/node/telemetry/support"
	"github.com/coflux-mesh/coflux/node/testnode"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/hashicorp/go-hclog"
)

// Config holds the settings of a node. Mesh-wide durations, such as leases, are replicated settings
// and are not part of it.
type Config struct {
	modules.Settings
	// SecondaryWorkspaces has the names and patterns of the workspaces that the node serves besides
	// Workspace. SecondaryRunAs is their user, or "" for the default.
	SecondaryWorkspaces []string
	SecondaryRunAs      string
	// Flags holds the value of each flag, and RecentLog the end of the node's log, for support
	// bundles. Both may be nil.
	Flags     map[string]string
	RecentLog *support.Log
	// DataDir holds the node's persistent data.
	DataDir string
	// BlobStores lists the locations that store blobs instead of the nodes, each
	// s3://BUCKET[/PREFIX]. Writes go to the first, and reads try them in order. The first must be
	// the same on all nodes.
	BlobStores []string
	// BlobArchive is where a copy of every blob is stored in addition to the nodes' copies:
	// s3://BUCKET[/PREFIX], or "" for none.
	BlobArchive string
	// DiskReserve is the disk space that values, files, archive files and log lines may not use,
	// such as 256MiB or 1GB.
	DiskReserve string
	// Bind is the listen address of all three ports. If empty, it is the address that routes to the
	// other nodes, or loopback; see BindAddress.
	Bind string
	// Advertise is the address at which others reach this node. If empty, it is Bind, or the result
	// of the advertiseAddress method.
	Advertise string
	// GossipPort (UDP and TCP), PeerPort and HTTPPort are the listen ports. Zero selects any free
	// port.
	GossipPort, PeerPort, HTTPPort int
	// Join lists gossip addresses (host:port) of nodes of the mesh. If it is not empty, the node
	// never creates a mesh on its own.
	Join []string
	// Secret is the mesh secret in hexadecimal, and SecretFile is a file that contains it. If
	// neither is set, see MeshSecrets.
	Secret, SecretFile string
	// JoinToken, or the token in JoinTokenFile, is used to fetch the secret if the node does not
	// have it; see Join.
	JoinToken, JoinTokenFile string
	// Voters is the target number of voters in the mesh. It seeds the replicated setting when the
	// mesh is created.
	Voters int
	// ArchiveAfter is how long finished runs stay in memory. Like Voters, it seeds a mesh-wide
	// setting.
	ArchiveAfter time.Duration
	// Temporary declares that the data of this node is disposable, so it needs no backup.
	Temporary bool
	// NewMesh lets this node create a mesh, if it has no state and finds none.
	NewMesh bool
	// BootstrapExpect is the number of nodes without state that create the mesh together. Zero
	// disables this.
	BootstrapExpect int
	// Insecure lets clients on other machines use plain HTTP without tokens.
	Insecure bool
	// TLSCert and TLSKey are the files with the certificate presented to clients and its key. They
	// are reloaded when they change. If empty, the mesh's certificate is used.
	TLSCert, TLSKey string
	// BehindProxy lists the addresses of proxies that use HTTPS with clients and plain HTTP with
	// this node.
	BehindProxy []string
	// AllowHosts lists host names that clients may use for this node, in addition to its addresses,
	// its name and loopback.
	AllowHosts []string
	// AllowOrigins lists patterns (api.ValidOrigin) of the origins whose web pages may access this
	// node.
	AllowOrigins []string
	// SuperTokenHash is the hex SHA-256 of the token that authorizes administrative requests. If
	// empty, they are refused.
	SuperTokenHash string
	// DrainTimeout is how long a stopping node waits for its executions. Zero means forever.
	DrainTimeout time.Duration
	LogLevel     string
	LogJSON      bool
	// Profile serves Go's profiles on the HTTP port.
	Profile bool
	// OnCreated is called when this node has created a mesh that other machines can join. May be
	// nil.
	OnCreated func(JoinInstructions)
	// OnSecured is called with the first token when the mesh starts to require tokens from clients.
	// May be nil.
	OnSecured func(url, token string)
	// OnStarted is called with the URL of the web UI once the node serves clients. May be nil.
	OnStarted func(url string)
	// Version is the program version reported to others.
	Version string

	// NewestSchema makes the node raise the schema number as soon as it leads, which rules out a
	// downgrade. For tests.
	NewestSchema bool
	// RepairGrace is how long the set of live nodes must be stable before missing copies are
	// created. Zero means the default. For tests.
	RepairGrace time.Duration
	// ReaderGrace is how long unreferenced blobs stay. Zero means the default. For tests.
	ReaderGrace time.Duration
	// SyncInterval is how often blobs are copied to the buckets. Zero means the default. For tests.
	SyncInterval time.Duration
	// StableFor is how long a node must be healthy before it may vote. Zero means the default. For
	// tests.
	StableFor time.Duration
	// TestClock is set only by ForTestNode.
	TestClock *testnode.Clock
}

// Default returns the configuration of a node started without flags.
func Default() Config {
	name, err := os.Hostname()
	if err != nil {
		name = "node"
	}
	return Config{
		Settings: modules.Settings{Name: name, Concurrency: modules.DefaultSlots(runtime.NumCPU()), Workspace: leader.DefaultWorkspace, Project: "default", Register: true, KillGrace: modules.DefaultKillGrace, Linger: modules.DefaultLinger},
		DataDir:  "coflux-data", DiskReserve: "256MiB", GossipPort: 7946, PeerPort: 7947, HTTPPort: 7777,
		Voters: 5, ArchiveAfter: 5 * time.Minute, DrainTimeout: 2 * time.Minute, LogLevel: "info", Version: "dev",
	}
}

// Validate returns a one-sentence error if the configuration is invalid.
func (c Config) Validate() error {
	if err := c.checkPorts(); err != nil {
		return err
	}
	for _, j := range c.Join {
		if host, port, err := net.SplitHostPort(j); err != nil || host == "" || port == "" {
			return fmt.Errorf("--join %q is not of the form host:port, for example --join 10.0.0.1:7946", j)
		}
	}
	if err := c.checkNetwork(); err != nil {
		return err
	}
	if err := c.Settings.Validate(); err != nil {
		return err
	}
	if err := c.checkSecondaries(); err != nil {
		return err
	}
	for _, o := range c.AllowOrigins {
		if !api.ValidOrigin(o) {
			return fmt.Errorf("--allow-origin %q is not a valid origin: specify scheme, host and port, for example https://flows.example.com or http://localhost:*", o)
		}
	}
	if c.SuperTokenHash != "" && !machines.ValidTokenHash(c.SuperTokenHash) {
		return errors.New("--super-token-hash is not a SHA-256 hash of 64 hex digits: generate one with 'printf %s TOKEN | sha256sum'")
	}
	if err := c.checkBuckets(); err != nil {
		return err
	}
	if reserve, err := bytesize.ParseBinary(c.DiskReserve); err != nil || reserve > 1<<50 {
		return fmt.Errorf("--disk-reserve %q is not a valid size: use a format like 256MiB or 1GB; 0 reserves nothing", c.DiskReserve)
	}
	switch {
	case c.DataDir == "":
		return errors.New("--data-dir is empty: specify a directory for the node's state")
	case c.ArchiveAfter < time.Second || c.ArchiveAfter > 365*24*time.Hour:
		return fmt.Errorf("--archive-after %v is out of range: use a duration from one second to one year", c.ArchiveAfter)
	case c.Voters < 1 || c.Voters > 9 || c.Voters%2 == 0:
		return fmt.Errorf("--voters %d is invalid: use 1, 3, 5, 7 or 9", c.Voters)
	case c.BootstrapExpect == 1:
		return errors.New("--bootstrap-expect is for several nodes that create a mesh together: use 2 to 9; for a single node, use --new-mesh")
	case c.BootstrapExpect < 0 || c.BootstrapExpect > 9:
		return fmt.Errorf("--bootstrap-expect %d is out of range: use 2 to 9, or 0 to disable it", c.BootstrapExpect)
	case c.BootstrapExpect > 0 && len(c.Join) == 0:
		return errors.New("--bootstrap-expect requires --join to find the other nodes")
	case c.BootstrapExpect > 0 && c.NewMesh:
		return errors.New("--bootstrap-expect and --new-mesh are mutually exclusive: the first creates a mesh together with other nodes, the second creates it alone")
	case c.NewMesh && (c.JoinToken != "" || c.JoinTokenFile != ""):
		return errors.New("--new-mesh and a join token are mutually exclusive: omit --new-mesh to join the mesh that the token is for")
	case c.DrainTimeout < 0:
		return fmt.Errorf("--drain-timeout %s is negative: use 0 for no limit, or a duration such as 30s", c.DrainTimeout)
	}
	return c.checkAccess()
}

func (c Config) checkPorts() error {
	for _, p := range []struct {
		flag string
		port int
	}{{"--gossip-port", c.GossipPort}, {"--peer-port", c.PeerPort}, {"--http-port", c.HTTPPort}} {
		if p.port < 0 || p.port > 65535 {
			return fmt.Errorf("%s %d is not a valid port: use a number from 1 to 65535, or 0 for any free port", p.flag, p.port)
		}
	}
	ports := []int{c.GossipPort, c.PeerPort, c.HTTPPort}
	for i, p := range ports {
		if p != 0 && slices.Contains(ports[i+1:], p) {
			return fmt.Errorf("port %d is used twice: --gossip-port, --peer-port and --http-port must differ", p)
		}
	}
	return nil
}

// IsLoopback reports whether host is reachable only from its own machine.
func IsLoopback(host string) bool {
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// BindAddress returns the node's listen address: Bind if set, otherwise the address that routes to
// a non-loopback peer, otherwise loopback.
func (c Config) BindAddress() string {
	address, _ := c.resolveBindAddress() // checkRoute has reported the error
	return address
}

// resolveBindAddress computes BindAddress. It fails if the peers are on other machines and none is
// reachable, for example because the network is not up yet.
func (c Config) resolveBindAddress() (string, error) {
	if c.Bind != "" {
		return c.Bind, nil
	}
	ip, err := c.peerSourceIP()
	if ip != nil {
		return ip.String(), nil
	}
	return "127.0.0.1", err
}

// peerSourceIP returns this machine's source address toward a peer on another machine, or nil if
// there is none. The peers are those in Join, or else the members known from an earlier start.
func (c Config) peerSourceIP() (ip net.IP, err error) {
	peers := c.Join
	if len(peers) == 0 {
		peers = members.KnownAddresses(c.DataDir)
	}
	return sourceIPForPeers(peers, sourceIP, localAddrs)
}

// Complete validates the configuration and the network, and fills in the advertised address.
func (c Config) Complete() (_ Config, err error) {
	if err := errors.Join(c.Validate(), c.checkRoute()); err != nil {
		return c, err
	}
	c.Advertise, err = c.advertiseAddress()
	return c, err
}

// checkRoute refuses to listen on loopback if the mesh is on other machines, because the other
// nodes would then try to reach this one on their own loopback.
func (c Config) checkRoute() error {
	if _, err := c.resolveBindAddress(); err != nil {
		return fmt.Errorf("no route to the other nodes of the mesh, so this node cannot determine which address to listen on: restart it when the network is up, or specify the address with --bind: %w", err)
	}
	return nil
}

// SelfBootstraps reports whether the node creates a mesh on its own when it has no state
// (node/RULES.md 10).
func (c Config) SelfBootstraps() bool {
	return c.NewMesh || c.BootstrapExpect == 0 && len(c.Join) == 0 && IsLoopback(c.BindAddress())
}

// checkBuckets refuses invalid bucket locations and duplicates. A location listed twice would be
// written to and retired at the same time.
func (c Config) checkBuckets() error {
	seen := map[string]bool{}
	check := func(flag, location string) error {
		if _, _, err := s3.Split(location); err != nil {
			return fmt.Errorf("%s: %w", flag, err)
		}
		if location = strings.TrimRight(location, "/"); seen[location] {
			return fmt.Errorf("%s repeats %s: specify each location only once", flag, location)
		}
		seen[location] = true
		return nil
	}
	for _, location := range c.BlobStores {
		if err := check("--blob-store", location); err != nil {
			return err
		}
	}
	if c.BlobArchive == "" {
		return nil
	}
	return check("--blob-archive", c.BlobArchive)
}

func (c Config) secretSettings() keys.Settings {
	return keys.Settings{DataDir: c.DataDir, Secret: c.Secret, SecretFile: c.SecretFile, JoinToken: c.JoinToken, JoinTokenFile: c.JoinTokenFile, Join: c.Join,
		NewMesh: c.NewMesh, BootstrapExpect: c.BootstrapExpect, Loopback: IsLoopback(c.BindAddress())}
}

// MeshSecrets returns the secrets of the node's mesh.
func (c Config) MeshSecrets() (transport.Secrets, error) { return c.secretSettings().Secrets() }

// Join fetches the mesh secret for a node that has a join token, and stores it in the data
// directory. It does nothing if the node already has the secret.
func Join(ctx context.Context, cfg Config, log hclog.Logger) error {
	return cfg.secretSettings().RequestJoin(ctx, log)
}

// JoinInstructions holds what users need to access a newly created mesh.
type JoinInstructions struct {
	JoinToken string
	// AdminToken is "" if clients need none.
	AdminToken string
	// JoinAddress is for --join, and URL for browsers and clients.
	JoinAddress, URL string
	// Uses is how many machines may join with the token, and TTL is how long it is valid.
	Uses int
	TTL  time.Duration
}
