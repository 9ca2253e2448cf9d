package node

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/telemetry/prom"
	"github.com/coflux-mesh/coflux/node/telemetry/stalls"
	"github.com/coflux-mesh/coflux/node/telemetry/trace"
	"github.com/coflux-mesh/coflux/node/worker"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
	"github.com/hashicorp/go-hclog"
)

// Node is one running node.
//
//	clients ── HTTP port ── api ─┐                     ┌─ agent ── pyexec ── supervisor ── Python
//	                             ├─ router ── leader ──┤  (frames, also from other nodes)
//	nodes ──── peer port ── rpc ─┘             │       └─ modules: the code that is served
//	           (mux)  └───────── consensus ────┴── state     blobs, journals: files outside Raft
//	nodes ──── gossip port ───── gossip: members, addresses, manifests
type Node struct {
	cfg   config.Config
	log   hclog.Logger
	dir   *consensus.Dir
	store *state.Store
	keys  *keys.Ring
	trace *trace.Tracer

	workerReports worker.Reports
	stalls        *stalls.Monitor

	ports
	files
	mesh
	python

	lifetimeCtx context.Context // lifetime of the background work
	stop        context.CancelFunc
	stopping    atomic.Bool    // Stop was called
	wg          sync.WaitGroup // the background work
	fatal       chan error
	once        sync.Once // guards shutdown
	done        chan struct{}

	checkHTTPS sync.Once // sets hasHTTPS
	hasHTTPS   bool
}

// New prepares a node. It locks the data directory and binds the ports, but starts nothing.
func New(cfg config.Config, logger hclog.Logger) (_ *Node, err error) {
	if cfg, err = cfg.Complete(); err != nil {
		return nil, err
	}
	timezones.Refresh()
	n := &Node{cfg: cfg, log: logger, store: state.New(), trace: trace.New(cfg.Name), fatal: make(chan error, 1), done: make(chan struct{})}
	n.executions = prom.NewExecutions(n.store)
	n.agents = &modules.Agents{IsStopping: n.stopping.Load}
	n.lifetimeCtx, n.stop = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			n.stop()
			n.release()
		}
	}()
	secrets, err := cfg.MeshSecrets()
	if err != nil {
		return nil, err
	}
	if n.dir, err = consensus.OpenDir(cfg.DataDir); err != nil {
		return nil, err
	}
	if n.keys, err = keys.Open(n.dir.Path(), n.dir.Identity().NodeID, cfg.Hosts(), secrets); err != nil {
		return nil, err
	}
	n.keys.Changed = n.useKeys
	n.members = &members.Table{Self: n.dir.Identity().NodeID, Dir: n.dir.Path(), Store: n.store, Log: n.log}
	if err := n.listen(); err != nil {
		return nil, err
	}
	if err := n.killLeftoverProcesses(); err != nil {
		return nil, err
	}
	if err := n.openMesh(); err != nil {
		return nil, err
	}
	if err := n.openFiles(); err != nil {
		return nil, err
	}
	n.stalls = n.newStallMonitor()
	n.openLeader()
	if err := n.openAgent(); err != nil {
		return nil, err
	}
	n.openServers()
	if n.pool == nil {
		return n, nil
	}
	return n, n.modules.Open()
}

// Start runs the node. When it returns, the node serves requests, even if there is no quorum yet.
func (n *Node) Start(ctx context.Context) error {
	lifetime, isMember := n.lifetimeCtx, n.dir.HadState()
	n.mux.Start()
	n.serve(n.rpc, n.mux.HTTP())
	n.versions.StartedAt = time.Now()
	if err := n.gossip.Start(ctx); err != nil {
		return err
	}
	if err := n.host.Start(); err != nil {
		return err
	}
	if err := n.createMesh(lifetime); err != nil {
		return err
	}
	n.coord.Start()
	n.logs.Start()
	n.metrics.Start()
	background := []func(context.Context){
		func(ctx context.Context) { n.members.Announce(ctx, n.updateSupervisorPeers) },
		n.versions.Run, n.faults.Run, n.removal.Watch, n.blobJobs.Repair, n.pickles.Sweep,
		func(ctx context.Context) {
			if err := n.archive.Index(ctx, n.router.LinearizableView); err != nil {
				n.log.Warn("searches will repeatedly reread archive files", "reason", err)
			}
		},
		n.machine.Watch, n.disk.Watch, n.stalls.Run, n.preallocateLog, n.restoreAudit,
		func(ctx context.Context) { n.logs.EraseDeletedRuns(ctx, n.store) },
		func(ctx context.Context) { n.metrics.EraseDeletedRuns(ctx, n.store) },
		func(ctx context.Context) { n.logs.PruneDeletedRuns(ctx, n.router.LinearizableView) },
		func(ctx context.Context) { n.metrics.PruneDeletedRuns(ctx, n.router.LinearizableView) },
	}
	if n.cfg.IsInsecure() {
		background = append(background, n.refuseInsecure)
	}
	for _, work := range background {
		n.wg.Go(func() { work(lifetime) })
	}
	if n.pool != nil {
		n.modules.Announce()
	}
	clientLn, err := n.clientListener()
	if err != nil {
		return err
	}
	n.http = n.api.HTTPServer()
	n.http.Handler = keys.BehindProxy(n.cfg.BehindProxy, n.http.Handler)
	n.serve(n.http, clientLn)
	if n.pool != nil {
		n.pool.SetHashSeed(n.hashSeed()) // if the seed is already known, this avoids restarting fork servers
		if err := n.modules.Start(ctx, lifetime, isMember); err != nil {
			return err
		}
		n.wg.Go(func() { n.modules.Follow(lifetime) })
	}
	if secondaries := n.modules.Secondaries; secondaries != nil {
		n.wg.Go(func() { secondaries.Create(lifetime) })
		n.wg.Go(func() { secondaries.Run(lifetime) })
	}
	n.log.Info("node is up", "name", n.cfg.Name, "id", n.dir.Identity().NodeID, "http", n.httpLn.Addr(), "peer", n.peerLn.Addr(),
		"gossip", n.GossipAddress(), "announced", n.advertisedAddr(), "version", n.cfg.Version)
	if n.cfg.OnStarted != nil {
		n.cfg.OnStarted(n.URL())
	}
	return nil
}

// Wait blocks until the node has stopped. It returns nil after Stop, and otherwise the error that
// made the node stop itself.
func (n *Node) Wait() error {
	select {
	case err := <-n.fatal:
		n.shutdown(context.Background())
		return err
	case <-n.done:
		return nil
	}
}

// halt stops the node with an error.
func (n *Node) halt(err error) {
	select {
	case n.fatal <- err:
	default:
	}
}

// Stop drains the node, transfers leadership, leaves gossip and shuts down. The node remains a
// member (RULES.md 9). Both ctx and DrainTimeout bound the drain.
func (n *Node) Stop(ctx context.Context) error {
	n.stopping.Store(true)
	drainCtx, cancel := n.drainContext(ctx)
	n.agents.Drain(drainCtx, true)
	cancel()
	if _, _, isLeader := n.host.Leader(); isLeader {
		transferCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		if err := n.host.TransferLeadership(transferCtx); err != nil {
			n.log.Debug("failed to transfer leadership", "error", err)
		}
		cancel()
	}
	n.shutdown(ctx)
	return nil
}

// shutdown stops all components in the reverse order of Start.
func (n *Node) shutdown(ctx context.Context) {
	n.once.Do(func() {
		n.stop()
		if n.http != nil {
			n.api.Stop()
			n.http.Close()
		}
		if n.agent != nil {
			if err := n.modules.Stop(ctx); err != nil {
				n.log.Warn("Python processes did not exit", "error", err)
			}
		}
		n.modules.Secondaries.Wait()
		n.logs.Stop()
		n.metrics.Stop()
		n.coord.Stop()
		n.gossip.Leave(500 * time.Millisecond)
		n.rpc.Close()
		n.host.Stop()
		n.gossip.Stop()
		n.mux.Stop()
		n.router.Wait()
		n.removal.Wait()
		n.modules.Wait()
		n.wg.Wait()
		n.release()
		close(n.done)
	})
}

// release frees the resources that New acquired.
func (n *Node) release() {
	for _, ln := range []net.Listener{n.peerLn, n.httpLn} {
		if ln != nil {
			ln.Close()
		}
	}
	if n.host != nil {
		n.host.Stop()
	}
	if n.peers != nil {
		n.peers.Close()
	}
	for _, j := range []*journal.Journal{n.logJournal, n.metricJournal} {
		if j != nil {
			j.Stop()
		}
	}
	n.audit.Close()
	if n.local != nil {
		n.local.Close()
	}
	if n.dir != nil {
		n.dir.Close()
	}
}

// drainContext returns a context that bounds how long a drain waits for running executions.
func (n *Node) drainContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if n.cfg.DrainTimeout > 0 {
		return context.WithTimeout(ctx, n.cfg.DrainTimeout)
	}
	return context.WithCancel(ctx)
}
