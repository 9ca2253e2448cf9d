package node

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/wire"
)

// This file connects the workspaces that a node serves after its first (RULES.md 22).

func (n *Node) openSecondaries() error {
	if len(n.cfg.SecondaryWorkspaces) == 0 {
		n.modules.RemoveSecondaryFiles()
		return nil
	}
	n.modules.Secondaries = &modules.Secondaries{
		Primary:  n.modules,
		Patterns: n.cfg.SecondaryWorkspaces,
		RunAs:    n.cfg.SecondaryUser(),
		New:      n.newSecondary,
	}
	return n.modules.Secondaries.Open()
}

// newSecondary implements modules.Secondaries.New.
func (n *Node) newSecondary(
	lifetime context.Context, settings modules.Settings, workspace, dir string,
) (*modules.Modules, error) {
	mods := n.newModules(lifetime, settings, dir)
	mods.Log = n.log.With("workspace", settings.Workspace)
	pool, err := settings.Pool(dir, n.disk.Reserve, n.bootTag()+"/"+workspace, mods.Log, nil)
	if err != nil {
		return nil, err
	}
	pool.SetHashSeed(n.hashSeed())
	mods.Pool = pool
	cfg, err := n.agentConfig(mods)
	cfg.Open.WorkspaceID = workspace
	cfg.Runner = modules.OnDemandRunner(mods)
	cfg.Results = n.agent.Results
	cfg.BeforeFirstSession = func(ctx context.Context) {
		n.updateSupervisorPeers()
		n.awaitLeftoverResults(ctx)
	}
	cfg.Dial = n.router.Open
	mods.Agent = agent.New(cfg)
	return mods, err
}

func (n *Node) serveWake(ctx context.Context, workspace string) (any, error) {
	return struct{}{}, n.modules.Wake(ctx, workspace)
}

// wakeWorkspace gives an idle secondary workspace sessions, to which the leader can send a replay or a poll.
func (n *Node) wakeWorkspace(ctx context.Context, workspace string) {
	n.modules.AwaitSessions(ctx, workspace, func(ctx context.Context, node string) error {
		if node == n.members.Self {
			return n.modules.Wake(ctx, workspace)
		}
		return n.peers.PostJSON(ctx, node, pathWake, workspace, &struct{}{})
	})
}

// wakingPoller wakes the workspace of a trigger for a test, because a paused trigger does not keep it running.
type wakingPoller struct {
	base.Poller
	node *Node
}

func (p wakingPoller) TestPoll(ctx context.Context, t *state.Trigger) (wire.PollStatus, error) {
	p.node.wakeWorkspace(ctx, t.Workspace)
	return p.Poller.TestPoll(ctx, t)
}
