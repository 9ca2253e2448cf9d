package node

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/telemetry/machine"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// python holds the components of a node that run executions. pool and agent are nil on a machine
// without Python.
type python struct {
	pool    *pyexec.Pool
	agent   *agent.Agent
	modules *modules.Modules
}

// bootTag returns the identifier that marks the processes started since this node booted.
func (n *Node) bootTag() string { id := n.dir.Identity(); return id.NodeID + "/" + id.Boot }

// hashSeed returns the PYTHONHASHSEED of the mesh, or 0 until the node has joined one.
func (n *Node) hashSeed() uint32 { return pyexec.DeriveHashSeed(n.host.ClusterID()) }

// newModules creates the component that serves code. Without Python, it only reads the manifests of
// other nodes.
func (n *Node) newModules() *modules.Modules {
	return &modules.Modules{
		Settings:      n.cfg.Settings,
		Self:          n.dir.Identity().NodeID,
		Dir:           n.dir.Path(),
		Store:         n.store,
		Gossip:        n.gossip,
		Members:       n.members,
		Pool:          n.pool,
		Agent:         n.agent,
		Blobs:         n.blobs,
		Disk:          n.disk,
		Leader:        n.router,
		ResolveSecret: n.resolveSecret,
		Log:           n.log,
		Halt:          n.halt,
		Lifetime:      n.lifetimeCtx,
	}
}

// resolveSecret decrypts a secret as the leader does.
func (n *Node) resolveSecret(v *state.View, workspace, name string) wire.Secret {
	return leader.Config{Vault: n.keys.Vault}.ResolveSecret(v, workspace, name)
}

// openAgent creates the components that run Python. If the machine has no Python, a node with no
// modules of its own continues without it.
func (n *Node) openAgent() (err error) {
	if n.cfg.testClock != nil {
		return nil // each test has its own agent
	}
	pool, err := n.cfg.Pool(n.dir.Path(), n.disk.Reserve, n.bootTag(), n.log, func(execution string) { n.trace.Record(execution, "execute_written") })
	if err != nil && len(n.cfg.Repos) == 0 {
		level := hclog.Info
		if n.cfg.Python != "" || n.cfg.RunAs != "" || len(n.cfg.Adapter) > 0 { // these settings imply Python
			level = hclog.Warn
		}
		n.log.Log(level, "this node will not run deployed code", "reason", err)
		return nil
	}
	if err != nil {
		return err
	}
	n.pool = pool
	id := n.dir.Identity()
	session, gpus, err := n.cfg.Session(id.NodeID, id.Boot)
	if err != nil {
		return err
	}
	session.Schema = n.store.Formats().MaxSchema()
	results, err := agent.OpenResults(filepath.Join(n.dir.Path(), "results"), n.log)
	if err != nil {
		return err
	}
	n.agent = agent.New(agent.Config{
		Open:               session,
		Runner:             n.pool,
		OnDrained:          n.pool.FlushIdle,
		UseHashSeed:        func(seed uint32) { n.pool.SetHashSeed(cmp.Or(seed, n.hashSeed())) },
		GPUs:               gpus,
		RunURL:             n.runURL,
		OutdatedWarning:    func(module string) string { return n.modules.OutdatedWarning(module) },
		LoadCode:           func(ctx context.Context, code string) (func(), error) { return n.modules.LoadCode(ctx, code) },
		OnCodeRefused:      func() { n.modules.Republish() },
		Saturated:          new(machine.Saturation).Saturated,
		LowMemory:          new(confine.MemoryPressure).LowMemory,
		Pressure:           n.pressure,
		RecentStall:        n.stalls.DescribeRecent,
		OnShortage:         n.stalls.RecordStop,
		IsDiskFull:         n.isDiskFull,
		Values:             values.Store{Blobs: n.blobs, Inline: n.cfg.Threshold(), User: n.pool.User()},
		Lines:              n.logs,
		Points:             n.metrics,
		Log:                n.log.Named("agent"),
		Clock:              clock.Boot,
		Trace:              n.trace,
		Dial:               n.router.Open,
		Streams:            n.streams(),
		Announce:           n.updateSupervisorPeers,
		Results:            results,
		ReceivedPath:       receivedPath(id.NodeID),
		PauseSchedules:     n.cfg.PauseSchedules,
		NoLeaderPossible:   func() bool { return len(n.members.LivePeers()) == 0 && !n.host.IsSoleVoter() },
		BeforeFirstSession: func(ctx context.Context) { results.Deliver(ctx, n.blobs, n.reportLeftoverResult) },
	})
	return nil
}

// reportLeftoverResult delivers a result left over from before a restart. A refusal by the leader
// is final.
func (n *Node) reportLeftoverResult(ctx context.Context, q core.Request) error {
	_, err := n.router.Decide(ctx, q)
	return err
}

func (n *Node) fenceFrom(at time.Duration) {
	if n.agent != nil {
		n.agent.FenceFrom(at)
	}
}
