package node

import (
	"cmp"
	"context"
	"path/filepath"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/telemetry/machine"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// python holds the components of a node that run the executions of its first workspace. pool and agent
// are nil on a machine without Python.
type python struct {
	pool    *pyexec.Pool
	agent   *agent.Agent
	modules *modules.Modules
	agents  *modules.Agents // of all workspaces
	// deliverLeftovers starts to deliver the results from before a restart, once.
	deliverLeftovers func() (done <-chan struct{})
}

// bootTag returns the identifier that marks the processes started since this node booted.
func (n *Node) bootTag() string { id := n.dir.Identity(); return id.NodeID + "/" + id.Boot }

// hashSeed returns the PYTHONHASHSEED of the mesh, or 0 until the node has joined one.
func (n *Node) hashSeed() uint32 { return pyexec.DeriveHashSeed(n.host.ClusterID()) }

// newModules creates the component that serves the code of a workspace. Without Python, it only reads the
// manifests of other nodes.
func (n *Node) newModules(lifetime context.Context, settings modules.Settings, dir string) *modules.Modules {
	return &modules.Modules{
		Settings:      settings,
		Self:          n.dir.Identity().NodeID,
		Dir:           dir,
		Store:         n.store,
		Gossip:        n.gossip,
		Members:       n.members,
		Blobs:         n.blobs,
		Disk:          n.disk,
		Leader:        n.router,
		ResolveSecret: n.resolveSecret,
		Log:           n.log,
		Halt:          n.halt,
		Lifetime:      lifetime,
	}
}

// resolveSecret decrypts a secret as the leader does.
func (n *Node) resolveSecret(v *state.View, workspace, name string) wire.Secret {
	return leader.Config{Vault: n.keys.Vault}.ResolveSecret(v, workspace, name)
}

// openAgent creates the components that run Python. If the machine has no Python, a node with no
// modules of its own continues without it.
func (n *Node) openAgent() (err error) {
	n.modules = n.newModules(n.lifetimeCtx, n.cfg.Settings, n.dir.Path())
	n.agents.Primary = n.modules
	if n.cfg.TestClock != nil {
		return nil // each test has its own agent
	}
	pool, err := n.cfg.Pool(n.dir.Path(), n.disk.Reserve, n.bootTag(), n.log, func(execution string) { n.trace.Record(execution, "execute_written") })
	if err != nil && len(n.cfg.Repos)+len(n.cfg.SecondaryWorkspaces) == 0 {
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
	n.modules.Pool = pool
	results, err := agent.OpenResults(filepath.Join(n.dir.Path(), "results"), n.log)
	if err != nil {
		return err
	}
	n.deliverLeftovers = sync.OnceValue(func() <-chan struct{} {
		done := make(chan struct{})
		n.wg.Go(func() {
			defer close(done)
			results.Deliver(n.lifetimeCtx, n.blobs, n.reportLeftoverResult)
		})
		return done
	})
	cfg, err := n.agentConfig(n.modules)
	if err != nil {
		return err
	}
	cfg.Results = results
	cfg.ReceivedPath = config.ReceivedPath(n.dir.Identity().NodeID)
	n.agent = agent.New(cfg)
	n.modules.Agent = n.agent
	return n.openSecondaries()
}

// agentConfig returns the configuration of the agent that runs the executions of mods in its pool.
func (n *Node) agentConfig(mods *modules.Modules) (agent.Config, error) {
	id := n.dir.Identity()
	pool := mods.Pool
	session, gpus, err := mods.Session(id.NodeID, id.Boot)
	session.Schema = n.store.Formats().MaxSchema()
	return agent.Config{
		Open:               session,
		Runner:             pool,
		OnDrained:          pool.FlushIdle,
		UseHashSeed:        func(seed uint32) { pool.SetHashSeed(cmp.Or(seed, n.hashSeed())) },
		GPUs:               gpus,
		Getenv:             mods.Getenv,
		RunURL:             n.runURL,
		OutdatedWarning:    mods.OutdatedWarning,
		LoadCode:           mods.LoadCode,
		OnCodeRefused:      mods.Republish,
		Saturated:          new(machine.Saturation).Saturated,
		LowMemory:          new(confine.MemoryPressure).LowMemory,
		Pressure:           n.pressure,
		RecentStall:        n.stalls.DescribeRecent,
		OnShortage:         n.stalls.RecordStop,
		IsDiskFull:         n.isDiskFull,
		Values:             values.Store{Blobs: n.blobs, Inline: n.cfg.Threshold(), User: pool.User()},
		Lines:              n.logs,
		Points:             n.metrics,
		Log:                mods.Log.Named("agent"),
		Clock:              clock.Boot,
		Trace:              n.trace,
		Dial:               n.router.Open,
		Streams:            n.streams(),
		Announce:           n.updateSupervisorPeers,
		PauseSchedules:     n.cfg.PauseSchedules,
		NoLeaderPossible:   func() bool { return len(n.members.LivePeers()) == 0 && !n.host.IsSoleVoter() },
		BeforeFirstSession: n.awaitLeftoverResults,
	}, err
}

// awaitLeftoverResults waits until the results from before a restart are delivered. The first session of
// any workspace may end the sessions that they belong to.
func (n *Node) awaitLeftoverResults(ctx context.Context) {
	select {
	case <-n.deliverLeftovers():
	case <-ctx.Done():
	}
}

// reportLeftoverResult delivers a result left over from before a restart. A refusal by the leader
// is final.
func (n *Node) reportLeftoverResult(ctx context.Context, q core.Request) error {
	_, err := n.router.Decide(ctx, q)
	return err
}
