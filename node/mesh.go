package node

import (
	"bytes"
	"context"
	"errors"
	"net"
	"runtime/debug"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/storage/retention"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// mesh holds a node's components for discovery, consensus and requests to peers.
type mesh struct {
	gossip     *gossip.Gossip
	mux        *transport.Mux
	host       *consensus.Host
	coord      *leader.Coordinator
	peers      *peers.Client
	router     *peers.Router
	members    *members.Table
	removal    *members.Removal
	health     *members.FaultTolerance
	faults     *members.Faults
	joinServer *keys.JoinServer
	rotator    *keys.Rotator
	versions   *members.VersionGuard
	voterDisks *members.Disks
	stale      *peers.StaleReader
}

// openMesh opens gossip and Raft.
func (n *Node) openMesh() (err error) {
	id := n.dir.Identity()
	dialer := transport.Dialer{Network: transport.TCP(), Credentials: n.keys.Credentials}
	n.peers = peers.NewClient(dialer, n.members.SupportedPeerAddress)
	n.gossip, err = gossip.New(gossip.Config{
		NodeID:          id.NodeID,
		Name:            n.cfg.Name,
		Boot:            id.Boot,
		Version:         n.cfg.Version,
		Schema:          n.store.Formats().MaxSchema(),
		MinSchema:       state.Baseline,
		MemoryLimit:     debug.SetMemoryLimit(-1), // only reads it
		Label:           gossipLabel,
		SecretKeys:      keys.GossipKeys(n.keys.Secrets()),
		BindAddr:        n.cfg.BindAddress(),
		BindPort:        n.cfg.GossipPort,
		AdvertiseAddr:   n.cfg.Advertise,
		PeerPort:        port(n.peerLn),
		HTTPPort:        port(n.httpLn),
		Join:            n.cfg.Join,
		BootstrapExpect: n.cfg.BootstrapExpect,
		Known:           members.KnownAddresses(n.dir.Path()),
		HasState:        n.dir.HadState(),
		ClusterID:       id.ClusterID,
		Logger:          n.log,
		OnConflict:      n.onConflict,
		OnRefused:       n.onRefused,
		OnJoining:       func(c net.Conn) { n.joinServer.ServeConn(n.lifetimeCtx, c) },
		Fetch:           n.peers.FetchManifest,
	})
	if err != nil {
		return err
	}
	n.members.Gossip = n.gossip
	n.host, err = consensus.Open(consensus.Config{
		Dir:               n.dir,
		Machine:           consensus.StoreMachine(n.store),
		Mux:               n.mux,
		Network:           transport.TCP(),
		Logger:            n.log,
		Lookup:            n.members.PeerAddress,
		Members:           n.members.MemberInfos,
		Removed:           n.members.Removed,
		Leaving:           n.members.Leaving,
		SameNode:          n.members.SameNode,
		ReplaceID:         n.members.ReplaceID,
		Voters:            n.targetVoters,
		BeforeSecondVoter: func() { n.coord.BeforeAddVoter() },
		Fatal:             n.halt,
		BootstrapExpect:   n.cfg.BootstrapExpect,
		StableFor:         n.cfg.StableFor,
		VolatileLog:       n.cfg.TestClock != nil,
	})
	if err != nil {
		return err
	}
	n.members.Host = n.host
	n.stale = &peers.StaleReader{Host: n.host, Store: n.store}
	n.versions = &members.VersionGuard{Table: n.members, Halt: n.halt}
	n.voterDisks = &members.Disks{Table: n.members, Peers: n.peers, Load: n.load}
	return nil
}

// openLeader creates the components that run on the leader or send requests to it.
func (n *Node) openLeader() {
	id := n.dir.Identity()
	notifier := n.newNotifier()
	n.coord = leader.New(leader.Config{
		Host:               n.host,
		Store:              n.store,
		Log:                n.log.Named("leader"),
		Clock:              clock.Boot,
		Uptime:             clock.Monotonic,
		TestClock:          n.cfg.TestLogTime(),
		Trace:              n.trace,
		Self:               id.NodeID,
		CheckOlderNodes:    n.versions.CheckOlderNodes,
		InitialRequests:    n.initialRequests,
		Archive:            n.archive,
		OpenFailures:       n.runIndex.OpenFailures,
		Fence:              n.agents.FenceFrom,
		Disks:              n.voterDisks.Query,
		Notify:             notifier.Deliver,
		AuditUndo:          n.auditUndo,
		UnmarkedHandlers:   notifier.UnmarkedHandlers,
		TransferLeadership: n.host.TransferLeadershipTo,
		Vault:              n.keys.Vault,
		ValuesKeys:         func() []byte { return bytes.Join(n.keys.Secrets().Keys("values"), nil) },
		HashSeed:           n.hashSeed,
		Jobs: func() []func(context.Context) {
			return []func(context.Context){n.removal.Run, n.blobJobs.Collect, n.blobJobs.Sync, n.runRetention}
		},
	})
	n.members.Coord = n.coord
	n.router = &peers.Router{Host: n.host, Local: n.coord, Client: n.peers, Store: n.store, Log: n.log, LagError: n.lagError}
	n.versions.Router = n.router
	n.openBlobJobs()
	n.joinServer = keys.NewJoinServer(n.keys, n.router.Decide, n.log)
	n.rotator = &keys.Rotator{
		Ring:      n.keys,
		Self:      id.NodeID,
		Peers:     n.peers,
		Router:    n.router,
		Store:     n.store,
		LivePeers: n.members.LivePeers,
		Loopback:  config.IsLoopback(n.cfg.BindAddress()),
		Log:       n.log,
	}
	n.removal = &members.Removal{
		Table:        n.members,
		Router:       n.router,
		Peers:        n.peers,
		Local:        n.local,
		Blobs:        n.blobs.Mesh,
		Jobs:         n.blobJobs,
		Agents:       n.agents,
		DrainContext: n.drainContext,
		Halt:         n.halt,
		CopyLogs: func(ctx context.Context) error {
			return errors.Join(n.logs.HandOver(ctx, n.members.Leaving), n.metrics.HandOver(ctx, n.members.Leaving))
		},
	}
	n.faults = &members.Faults{Table: n.members, Peers: n.peers}
	n.health = &members.FaultTolerance{Table: n.members, Peers: n.peers, Load: n.load, Waiting: n.removal.Waiting}
}

// gossipLabel isolates the mesh from other programs that use memberlist. Other meshes are
// distinguished by their cluster ID.
const gossipLabel = "coflux"

// onConflict stops the newer of two processes that use the same node ID. The older one, which must
// keep running, does not always detect the conflict.
func (n *Node) onConflict(err error) {
	var c *gossip.ConflictError
	if errors.As(err, &c) && !c.IsNewerSelf() {
		n.log.Error("two nodes are using the same ID", "error", err)
		return
	}
	n.halt(err)
}

func (n *Node) onRefused(refusal error) {
	if err := keys.HandleRefusal(n.dir, refusal, n.log); err != nil {
		n.halt(err)
	}
}

func (n *Node) targetVoters() int {
	return int(n.store.View().Setting(state.SettingVoters, int64(n.cfg.Voters)))
}

// initialRequests returns the requests that each new leader submits first.
func (n *Node) initialRequests() []core.Request {
	n.keys.WarnUndecryptableSecrets(n.store.View(), n.log)
	diskLimit := retention.DefaultDiskLimit(n.store.View(), n.disk, len(n.cfg.BlobStores) > 0)
	return slices.Concat(
		n.members.PendingUpdates(),
		n.cfg.TestSchemaRequests(),
		n.firstTokenRequests(),
		diskLimit,
		modules.MigrateOptions(n.store.View()),
		[]core.Request{
			&membership.RaiseSchema{},
			&packs.EraseLeftovers{},
			&workspaces.CreateWorkspace{Project: n.cfg.Project, Name: n.cfg.Workspace, Ensure: true, Seed: true},
			&settings.PutSetting{Name: state.SettingVoters, Value: int64(n.cfg.Voters), Seed: true},
			&settings.PutSetting{Name: state.SettingArchiveAfter, Value: n.cfg.ArchiveAfter.Milliseconds(), Seed: true},
		},
	)
}

// useKeys switches the rest of the node to new mesh secrets.
func (n *Node) useKeys(s transport.Secrets) error {
	if err := n.gossip.UseKeys(keys.GossipKeys(s)); err != nil {
		return err
	}
	n.peers.Close()
	if l := n.coord.Leader(); l != nil {
		l.Agents.SendValuesKeys()
	}
	n.updateSupervisorPeers()
	return nil
}

// updateSupervisorPeers passes the supervisor the death reports (presigned messages) to send to
// other nodes if this node dies. They declare that no process of the current session is alive. A
// report names the session, because a delayed report must not end the next session.
func (n *Node) updateSupervisorPeers() {
	for _, mods := range n.agents.Workspaces() {
		var reports []supervisor.DeathReport
		for _, m := range n.gossip.Members() {
			if m.State == gossip.Alive && !m.Self {
				request := peers.SessionDeadRequest(m.ID, mods.Agent.Session(), n.cfg.Name)
				reports = append(reports, supervisor.DeathReport{Network: "tcp", Address: m.PeerAddr,
					Data: n.keys.Current().Presign(m.ID, request), ReplyPrefix: peers.SessionDeadResponsePrefix})
			}
		}
		mods.Pool.SetPeers(reports)
	}
}

// advertisedAddr returns the address that this node advertises to other nodes.
func (n *Node) advertisedAddr() string {
	self, _ := n.gossip.Lookup(n.dir.Identity().NodeID)
	return self.Addr
}

// load returns this node's current load.
func (n *Node) load() (l wire.Load) {
	for _, mods := range n.agents.Workspaces() {
		used, slots := mods.Agent.SlotUsage()
		l.Used += used
		l.Slots = max(l.Slots, slots)
	}
	l.Full, l.Divided, l.Copying = n.disk.CheckSpace(false) != nil, n.host.Diverged(), n.blobJobs.NeedsRepair()
	l.Append, _ = n.host.AppendLatency()
	l.SlowestAppend = n.host.SlowestAppend()
	l.Stopping = n.stopping.Load()
	l.Machine, l.Forecast = n.machine.Usage(), n.disk.Forecast()
	l.Pressure = string(n.pressure())
	l.Stalls = n.stalls.List()
	l.PausedTasks = n.agents.PausedTasks()
	l.TimeZones = timezones.Version()
	l.Wall, l.Faults = time.Now().UnixMilli(), n.faults.List()
	return l
}
