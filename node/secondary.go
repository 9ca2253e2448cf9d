package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/user"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// This file connects the workspaces that a node serves after its first (RULES.md 22).

// secondaryUserSuffix turns the name of the first workspace's user into the default for the others. A package
// can then set up that user without editing the operator's configuration.
const secondaryUserSuffix = "-secondary"

// secondaryUser returns the user that runs the secondary workspaces, or "" for the node's.
func (c Config) secondaryUser() string {
	if c.SecondaryRunAs != "" || c.RunAs == "" {
		return c.SecondaryRunAs
	}
	if _, err := user.Lookup(c.RunAs + secondaryUserSuffix); err == nil {
		return c.RunAs + secondaryUserSuffix
	}
	return c.RunAs
}

// checkSecondaries returns an error if the settings of the secondary workspaces are invalid or unsafe.
func (c Config) checkSecondaries() error {
	for _, pattern := range c.SecondaryWorkspaces {
		if !auth.ValidPattern(pattern) {
			return fmt.Errorf("--workspace %q is neither a workspace name nor a pattern such as 'pr/*'", pattern)
		}
	}
	switch {
	case len(c.SecondaryWorkspaces) == 0:
		return nil
	case len(c.Adapter) > 0:
		return errors.New(
			"--adapter cannot be combined with several workspaces: those after the first run only deployed code",
		)
	case c.RunAs == "" && (c.secured() || c.SecondaryRunAs != ""):
		return errors.New(
			"a node that requires tokens serves several workspaces only with --run-as, or the others could " +
				"read the secrets of the first: add --run-as USER --run-as OTHER_USER, or use the .deb or .rpm package",
		)
	case c.RunAs == "":
		return nil
	}
	first, firstErr := confine.FindUser(c.RunAs)
	other, err := confine.FindUser(c.secondaryUser())
	switch {
	case cmp.Or(firstErr, err) != nil:
		return fmt.Errorf("--run-as: %w", cmp.Or(firstErr, err))
	case other.UID == first.UID && c.secured():
		const format = "the workspaces after the first need another user than %s, or they could read the secrets of %s: " +
			"create one with 'useradd --system --create-home %s', or name one with a second --run-as"
		return fmt.Errorf(format, c.RunAs, c.Workspace, c.RunAs+secondaryUserSuffix)
	case other.UID != first.UID && (other.GID == first.GID || slices.Contains(other.Groups, first.GID)):
		const format = "user %s is in the primary group of user %s, so it could read the files of workspace %s: " +
			"give each user its own group"
		return fmt.Errorf(format, other.Name, first.Name, c.Workspace)
	}
	return nil
}

func (n *Node) openSecondaries() error {
	if len(n.cfg.SecondaryWorkspaces) == 0 {
		n.modules.RemoveSecondaryFiles()
		return nil
	}
	n.modules.Secondaries = &modules.Secondaries{
		Primary:  n.modules,
		Patterns: n.cfg.SecondaryWorkspaces,
		RunAs:    n.cfg.secondaryUser(),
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

// createSecondaries creates the secondary workspaces that have a name instead of a pattern, unless they were
// archived.
func (n *Node) createSecondaries(ctx context.Context) {
	for _, name := range n.cfg.SecondaryWorkspaces {
		request := &workspaces.CreateWorkspace{Project: n.cfg.Project, Name: name, Ensure: true, Seed: true}
		for !strings.HasSuffix(name, query.AllWorkspaces) {
			if _, err := n.router.Decide(ctx, request); err == nil || !clock.Sleep(ctx, initialAnnounceInterval) {
				break
			}
		}
	}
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

// workspaces returns the Modules of the workspaces that have an agent, beginning with the first.
func (n *Node) workspaces() []*modules.Modules {
	if n.agent == nil {
		return nil
	}
	return append([]*modules.Modules{n.modules}, n.modules.Secondaries.Running()...)
}

// agents controls the agents of all workspaces together. It implements members.Agents.
type agents struct{ *Node }

func (a agents) Drain(ctx context.Context, stopping bool) {
	a.modules.Secondaries.SetDraining(true)
	var wg sync.WaitGroup
	for _, mods := range a.workspaces() {
		if stopping {
			mods.MarkCleanShutdown()
		}
		wg.Go(func() { mods.Agent.Drain(ctx, stopping) })
	}
	wg.Wait()
}

func (a agents) Resume() {
	a.modules.Secondaries.SetDraining(a.stopping.Load())
	for _, mods := range a.workspaces() {
		mods.Agent.Resume()
	}
}

func (a agents) NumExecutions() (total int) {
	for _, mods := range a.workspaces() {
		total += mods.Agent.NumExecutions()
	}
	return total
}
