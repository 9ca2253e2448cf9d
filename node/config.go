package node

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
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/dustin/go-humanize"
	"github.com/hashicorp/go-hclog"
)

// Config has the settings of a node. Durations of the whole mesh, such as leases, are replicated settings and not here.
type Config struct {
	modules.Settings
	// DataDir holds everything that outlives the process.
	DataDir string
	// BlobStores are where blobs are kept instead of on the nodes, each s3://BUCKET[/PREFIX]: the first is written, and they are read in
	// order. All nodes have to have the same first one.
	BlobStores []string
	// BlobArchive is where copies of all blobs are kept beside those of the nodes: s3://BUCKET[/PREFIX]; "" = nowhere.
	BlobArchive string
	// DiskReserve is how much of its disk stays free of values, files, archive files and log lines: 256MiB, 1GB.
	DiskReserve string
	// Bind is the address of all three ports; empty = the one that routes to the other nodes, or loopback: see BindAddress.
	Bind string
	// Advertise is where others reach this node; empty = Bind, or see advertised.
	Advertise string
	// GossipPort (UDP and TCP), PeerPort and HTTPPort; 0 = any free one.
	GossipPort, PeerPort, HTTPPort int
	// Join are gossip addresses host:port of nodes of the mesh. With any, the node never creates a mesh by itself.
	Join []string
	// Secret is the secret of the mesh in hexadecimal digits, SecretFile a file that holds it. Without both, see MeshSecrets.
	Secret, SecretFile string
	// JoinToken, or JoinTokenFile that holds it, gets the secret for a node that does not know it: see Join.
	JoinToken, JoinTokenFile string
	// Voters aimed at, of the whole mesh: seeds the replicated setting when the mesh is created.
	Voters int
	// ArchiveAfter is how long finished runs stay in memory, of the whole mesh: likewise.
	ArchiveAfter time.Duration
	// NewMesh lets this node create a mesh, if it has no state and finds none.
	NewMesh bool
	// BootstrapExpect is the number of nodes without state that create the mesh together; 0 = this is not wanted.
	BootstrapExpect int
	// Insecure lets clients beyond loopback speak plain HTTP without tokens.
	Insecure bool
	// TLSCert and TLSKey are files with the certificate for clients and its key, read again when they change; empty = that of the mesh.
	TLSCert, TLSKey string
	// BehindProxy are the addresses of proxies that speak HTTPS with clients and plain HTTP with this node.
	BehindProxy []string
	// AllowHosts are more names by which clients may call this node, beside its addresses, its name and loopback.
	AllowHosts []string
	// AllowOrigins are patterns of origins (api.ValidOrigin) whose web pages may use this node.
	AllowOrigins []string
	// SuperTokenHash is the SHA-256, in hex, of the token that allows administrative requests; empty: they are refused.
	SuperTokenHash string
	// DrainTimeout is how long a stopping node waits for its executions; 0 = for ever.
	DrainTimeout time.Duration
	LogLevel     string
	LogJSON      bool
	// Profile serves Go's profiles on the HTTP port.
	Profile bool
	// Created is called when this node has created a mesh that other machines can join. May be nil.
	Created func(Invitation)
	// Secured is called with the first token when clients of this mesh begin to need one. May be nil.
	Secured func(url, token string)
	// Started is called with the address of the page when the node answers clients. May be nil.
	Started func(url string)
	// Version of the program, shown to others.
	Version string

	// repairGrace is how long the live nodes must have stayed the same before missing copies are made. 0 = the usual time. For tests.
	repairGrace time.Duration
	// syncEvery is how often blobs are copied to the buckets. 0 = the usual time. For tests.
	syncEvery time.Duration
	// stableFor is how long a node must be healthy before it may vote; 0 = the usual. For tests.
	stableFor time.Duration
}

// Default gives the configuration of a node that is started without flags.
func Default() Config {
	name, err := os.Hostname()
	if err != nil {
		name = "node"
	}
	return Config{
		Settings: modules.Settings{Name: name, Concurrency: min(runtime.NumCPU()+4, 32), Workspace: leader.DefaultWorkspace, Project: "default", Register: true, KillGrace: modules.DefaultKillGrace, Linger: modules.DefaultLinger},
		DataDir:  "coflux-data", DiskReserve: "256MiB", GossipPort: 7946, PeerPort: 7947, HTTPPort: 7777,
		Voters: 5, ArchiveAfter: 5 * time.Minute, DrainTimeout: 2 * time.Minute, LogLevel: "info", Version: "dev",
	}
}

// Validate returns an error with one sentence if the configuration cannot be used.
func (c Config) Validate() error {
	if err := c.checkPorts(); err != nil {
		return err
	}
	for _, j := range c.Join {
		if host, port, err := net.SplitHostPort(j); err != nil || host == "" || port == "" {
			return fmt.Errorf("--join %q is not of the form host:port, for example --join 10.0.0.1:7946", j)
		}
	}
	if err := c.Settings.Validate(); err != nil {
		return err
	}
	for _, o := range c.AllowOrigins {
		if !api.ValidOrigin(o) {
			return fmt.Errorf("--allow-origin %q is no origin of web pages: write scheme, host and port, for example https://flows.example.com or http://localhost:*", o)
		}
	}
	if c.SuperTokenHash != "" && !api.ValidTokenHash(c.SuperTokenHash) {
		return errors.New("--super-token-hash is no SHA-256 in hex, 64 digits: make one with 'printf %s TOKEN | sha256sum'")
	}
	if err := c.checkBuckets(); err != nil {
		return err
	}
	if reserve, err := humanize.ParseBytes(c.DiskReserve); err != nil || reserve > 1<<50 {
		return fmt.Errorf("--disk-reserve %q is no size: write it like 256MiB or 1GB; 0 keeps nothing", c.DiskReserve)
	}
	switch {
	case c.DataDir == "":
		return errors.New("--data-dir is empty: name a directory for the node's state")
	case c.ArchiveAfter < time.Second || c.ArchiveAfter > 365*24*time.Hour:
		return fmt.Errorf("--archive-after %v is not possible: give a second to a year", c.ArchiveAfter)
	case c.Voters < 1 || c.Voters > 9 || c.Voters%2 == 0:
		return fmt.Errorf("--voters %d is not possible: give 1, 3, 5, 7 or 9", c.Voters)
	case c.BootstrapExpect == 1:
		return errors.New("--bootstrap-expect is for several nodes that create a mesh together: give 2 to 9; one node alone does it with --new-mesh")
	case c.BootstrapExpect < 0 || c.BootstrapExpect > 9:
		return fmt.Errorf("--bootstrap-expect %d is not possible: give 2 to 9, or 0 to leave it out", c.BootstrapExpect)
	case c.BootstrapExpect > 0 && len(c.Join) == 0:
		return errors.New("--bootstrap-expect needs --join, to find the others")
	case c.BootstrapExpect > 0 && c.NewMesh:
		return errors.New("--bootstrap-expect and --new-mesh exclude each other: the first creates a mesh together with other nodes, the second alone")
	case c.NewMesh && (c.JoinToken != "" || c.JoinTokenFile != ""):
		return errors.New("--new-mesh and a join token exclude each other: leave --new-mesh out to join the mesh that the token is for")
	case c.DrainTimeout < 0:
		return fmt.Errorf("--drain-timeout %s is negative: give 0 for no limit, or a duration such as 30s", c.DrainTimeout)
	}
	return c.checkAccess()
}

func (c Config) checkPorts() error {
	for _, p := range []struct {
		flag string
		port int
	}{{"--gossip-port", c.GossipPort}, {"--peer-port", c.PeerPort}, {"--http-port", c.HTTPPort}} {
		if p.port < 0 || p.port > 65535 {
			return fmt.Errorf("%s %d is no port: give a number from 1 to 65535, or 0 for any free one", p.flag, p.port)
		}
	}
	ports := []int{c.GossipPort, c.PeerPort, c.HTTPPort}
	for i, p := range ports {
		if p != 0 && slices.Contains(ports[i+1:], p) {
			return fmt.Errorf("port %d is given twice: --gossip-port, --peer-port and --http-port must differ", p)
		}
	}
	return nil
}

// Loopback tells whether an address can only be reached from its own machine.
func Loopback(host string) bool {
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// BindAddress is where the node listens: Bind, or else the address that routes to a peer that is not on loopback, or else loopback.
func (c Config) BindAddress() string {
	address, _ := c.route() // checkRoute has seen the error
	return address
}

// route finds the address for BindAddress. It fails if the peers are on other machines and none can be reached, for example because the
// network is not up yet.
func (c Config) route() (string, error) {
	if c.Bind != "" {
		return c.Bind, nil
	}
	ip, err := c.towardsPeers()
	if ip != nil {
		return ip.String(), nil
	}
	return "127.0.0.1", err
}

// towardsPeers is the address that this machine uses towards a peer on another one, nil if there is none. The peers are those of Join, or else the
// members that an earlier start has seen.
func (c Config) towardsPeers() (ip net.IP, failed error) {
	peers := c.Join
	if len(peers) == 0 {
		peers = members.Known(c.DataDir)
	}
	return towards(peers, source, places)
}

// complete checks the configuration and the network, and adds the address that others are told.
func (c Config) complete() (_ Config, err error) {
	if err := errors.Join(c.Validate(), c.checkRoute()); err != nil {
		return c, err
	}
	c.Advertise, err = c.advertised()
	return c, err
}

// checkRoute refuses to listen on loopback if the mesh is elsewhere: the other nodes would look for this one on their own machines.
func (c Config) checkRoute() error {
	if _, err := c.route(); err != nil {
		return fmt.Errorf("no network leads to the other nodes of the mesh, so this node does not know on which address to listen: start it again when the network is up, or name the address with --bind: %w", err)
	}
	return nil
}

// createsAlone tells whether the node creates a mesh by itself when it has no state (RULES.md 10).
func (c Config) createsAlone() bool {
	return c.NewMesh || c.BootstrapExpect == 0 && len(c.Join) == 0 && Loopback(c.BindAddress())
}

// checkBuckets refuses places that name none, and one that is named twice: it would be written and given up at once.
func (c Config) checkBuckets() error {
	seen := map[string]bool{}
	check := func(flag, place string) error {
		if _, _, err := s3.Split(place); err != nil {
			return fmt.Errorf("%s: %w", flag, err)
		}
		if place = strings.TrimRight(place, "/"); seen[place] {
			return fmt.Errorf("%s names %s, which was named before: name each place once", flag, place)
		}
		seen[place] = true
		return nil
	}
	for _, place := range c.BlobStores {
		if err := check("--blob-store", place); err != nil {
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
		NewMesh: c.NewMesh, BootstrapExpect: c.BootstrapExpect, Loopback: Loopback(c.BindAddress())}
}

// MeshSecrets gives the secrets of the node's mesh.
func (c Config) MeshSecrets() (transport.Secrets, error) { return c.secretSettings().Secrets() }

// Join gets the secret of the mesh for a node that was given a join token, and keeps it in the data directory. It does nothing for a node
// that has it.
func Join(ctx context.Context, cfg Config, log hclog.Logger) error {
	return cfg.secretSettings().AskToJoin(ctx, log)
}
