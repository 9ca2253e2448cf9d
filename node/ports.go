package node

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"syscall"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/overview"
	"github.com/coflux-mesh/coflux/node/telemetry/prom"
)

// ports holds a node's listeners and servers, except for gossip, which opens its own port.
type ports struct {
	peerLn, httpLn net.Listener
	rpc, http      *http.Server
	api            *api.Server
	overview       *overview.Nodes
	executions     *prom.Executions // for Prometheus
}

// listen binds the peer and HTTP ports; gossip binds its own port when it starts.
func (n *Node) listen() (err error) {
	bind := n.cfg.BindAddress()
	addrFor := func(port int) string { return net.JoinHostPort(bind, strconv.Itoa(port)) }
	if n.peerLn, err = transport.TCP().Listen(addrFor(n.cfg.PeerPort)); err != nil {
		return fmt.Errorf("cannot open the peer port: %w; %s", err, listenErrorHint(err, "--peer-port"))
	}
	if n.httpLn, err = net.Listen("tcp", addrFor(n.cfg.HTTPPort)); err != nil {
		return fmt.Errorf("cannot open the HTTP port: %w; %s", err, listenErrorHint(err, "--http-port"))
	}
	n.mux = transport.NewMux(n.peerLn, n.keys.Credentials, n.log)
	return nil
}

// listenErrorHint returns advice for a port that cannot be opened.
func listenErrorHint(err error, flag string) string {
	if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EACCES) {
		return "choose another port with " + flag
	}
	return "use --bind with an address of this machine"
}

func port(ln net.Listener) int { return ln.Addr().(*net.TCPAddr).Port }

// GossipAddress returns the address for --join on other nodes.
func (n *Node) GossipAddress() string {
	return net.JoinHostPort(n.cfg.BindAddress(), strconv.Itoa(n.gossip.BoundPort()))
}

// HTTPAddress returns the listen address of the HTTP API.
func (n *Node) HTTPAddress() string { return n.httpLn.Addr().String() }

func (n *Node) serve(s *http.Server, ln net.Listener) {
	n.wg.Go(func() {
		if err := s.Serve(ln); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			n.halt(fmt.Errorf("serving on %s failed: %w", ln.Addr(), err))
		}
	})
}

// openServers creates the servers for clients and for other nodes.
func (n *Node) openServers() {
	n.overview = newOverview(n)
	n.api = newAPI(n)
	log := n.log.Named("rpc")
	n.rpc = peers.NewServer(
		n.members.Self,
		log,
		peers.LeaderRoutes(n.coord, n.router, log),
		peers.ServeBlobs(n.local, n.blobJobs, n.pickles.OpenAlias),
		peers.ServeLogs(n.logs, peers.PathLogs, peers.PathStoreLogs),
		peers.ServeLogs(n.metrics, peers.PathMetrics, peers.PathStoreMetrics),
		n.rotator.Routes(),
		n.removal.Routes(),
		n.health.Routes(),
		members.ServeLoad(n.load),
		n.routes(),
		n.overview.Routes(),
		n.logUsage.Routes(),
		peers.ServeAliases(n.pickles),
		peers.ServeManifests(n.gossip),
	)
}
