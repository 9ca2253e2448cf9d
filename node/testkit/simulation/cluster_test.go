package simulation

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/memnet"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/storage/streams"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// program is the implementation of a target.
type program func(p *simProcess, arg string) (string, error)

// simCluster is a mesh in virtual time: real Raft over an in-memory network, real leaders and
// agents, and Go functions as processes. There is no gossip, HTTP or Python. It runs in a synctest
// bubble.
type simCluster struct {
	t              testing.TB
	startedAt      time.Time
	raftNet        *memnet.Net
	simNet         *simNet
	effects        *effects
	processReports chan string // messages from processes, for tests that need them
	programs       map[string]program
	sources        map[string]*state.Source // trigger sources, by program
	slots          int
	size           int   // the number of nodes
	shortLease     int64 // the short lease in milliseconds, 0 = the default
	suspendedFor   atomic.Int64
	stickyLeader   atomic.Bool // agents stay with their leader even if another one is known
	encodeFrames   bool        // streams encode and decode their frames
	wg             sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	nodes        []*simNode // the latest process of each node
	pipes        map[*simPipe]bool
	boots        int
	inputAnswers sync.Map // answers to inputs, by execution and input
}

// simDisk is the part of a node that outlives its process.
type simDisk struct {
	name  string
	id    string
	dir   *consensus.Dir
	log   *raft.InmemStore
	snaps raft.SnapshotStore
	skew  atomic.Int64 // nanoseconds by which the wall clock is ahead
}

// simNode is one process of a node.
type simNode struct {
	*simDisk
	c      *simCluster
	addr   string
	mux    *transport.Mux
	host   *consensus.Host
	sim    *simHost
	store  *state.Store
	coord  *leader.Coordinator
	agent  *agent.Agent
	runner *simRunner
	exited chan struct{} // closed when the process has ended
	up     bool          // guarded by c.mu
}

func newSimCluster(t testing.TB, slots int) *simCluster {
	faulttest.NoRetry(t)
	return &simCluster{t: t, startedAt: time.Now(), raftNet: memnet.New(), simNet: newSimNet(), effects: &effects{},
		programs: map[string]program{}, slots: slots, pipes: map[*simPipe]bool{}}
}

// clock returns the time since boot, including time spent suspended, which a monotonic clock would
// omit.
func (c *simCluster) clock() time.Duration {
	return time.Since(c.startedAt) + time.Duration(c.suspendedFor.Load())
}

// bootstrap creates a mesh of n voters named n0, n1, and so on, all of which run executions.
func (c *simCluster) bootstrap(n int) {
	c.t.Helper()
	c.add(n)
	if err := c.nodes[0].host.Bootstrap(); err != nil {
		c.t.Fatal(err)
	}
	c.waitAllReady()
}

// all returns the latest process of each node.
func (c *simCluster) all() []*simNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

// live returns the running nodes.
func (c *simCluster) live() (out []*simNode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		if n != nil && n.up {
			out = append(out, n)
		}
	}
	return out
}

func (c *simCluster) lookup(id string) (string, bool) {
	for _, n := range c.live() {
		if n.id == id {
			return n.addr, true
		}
	}
	return "", false
}

func (c *simCluster) members() (out []consensus.MemberInfo) {
	for _, n := range c.live() {
		out = append(out, consensus.MemberInfo{ID: n.id, ClusterID: n.host.ClusterID(), HasState: n.host.HasState()})
	}
	return out
}

// restart starts a new process for a node that was killed.
func (c *simCluster) restart(n *simNode) *simNode {
	for i, o := range c.all() {
		if o.simDisk == n.simDisk {
			return c.start(n.simDisk, i)
		}
	}
	return nil
}

// start starts a process on a disk, as the i-th node.
func (c *simCluster) start(disk *simDisk, i int) *simNode {
	c.t.Helper()
	n := &simNode{simDisk: disk, c: c}
	network := c.raftNet.Host(n.name)
	ln, err := network.Listen("")
	if err != nil {
		c.t.Fatal(err)
	}
	log := simLogger(n.name)
	n.exited, n.store, n.mux = make(chan struct{}), state.New(), transport.NewMux(ln, testkit.Credentials(c.t, n.id), log)
	n.host, err = consensus.Open(consensus.Config{
		Dir: n.dir, Machine: consensus.StoreMachine(n.store), Mux: n.mux, Network: network, Logger: hclog.NewNullLogger(),
		Lookup: c.lookup, Members: c.members, Removed: func(string) bool { return false },
		Leaving: func(string) bool { return false }, SameNode: func(string, string) bool { return true }, ReplaceID: func(string, string) {}, Voters: func() int { return c.size }, BeforeSecondVoter: func() { n.coord.BeforeAddVoter() },
		Fatal: func(err error) { panic(err) }, StableFor: 10 * time.Millisecond, Store: n.log, Snapshots: n.snaps,
		Clock: func() time.Time { return time.Now().Add(time.Duration(n.skew.Load())) },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	if err := n.host.Start(); err != nil {
		c.t.Fatal(err)
	}
	n.mux.Start()
	n.sim = newSimHost(n)
	n.coord = leader.New(leader.Config{Host: n.sim, Store: n.store, Log: log.Named("leader"), Clock: c.clock, Uptime: func() time.Duration { return time.Since(c.startedAt) },
		Self: n.id, InitialRequests: c.initialRequests, Fence: func(at time.Duration) { n.agent.FenceFrom(at) }, ValuesKeys: func() []byte { return nil }})
	n.coord.Start()
	n.runner = &simRunner{node: n, processes: map[string]*simProcess{}, extensions: map[string]time.Duration{}}
	c.mu.Lock()
	c.boots++
	boot := fmt.Sprintf("%06d", c.boots)
	n.addr = ln.Addr().String()
	c.mu.Unlock()
	savedResults, err := agent.OpenResults(filepath.Join(n.dir.Path(), "results"), log)
	if err != nil {
		c.t.Fatal(err)
	}
	n.agent = agent.New(agent.Config{
		Lines: discardedLines{}, ReceivedPath: n.receivedPath(),

		Results: savedResults, BeforeFirstSession: func(ctx context.Context) { savedResults.Deliver(ctx, nil, n.report) },
		Open:   sessions.OpenSession{Project: "p", Workspace: "w", Node: n.id, NodeName: n.name, Boot: boot, Slots: c.slots, Schema: state.Supported.MaxSchema()},
		Runner: n.runner, Log: log.Named("agent"), Clock: c.clock, Dial: n.dial,
		Streams: streams.Source{Store: n.store, LinearizableView: n.linearizableView},
	})
	n.agent.Declare(c.targets(n.name), nil)
	c.mu.Lock()
	n.up, c.nodes[i] = true, n
	c.mu.Unlock()
	n.agent.Start()
	return n
}

// linearizableView returns a view of the node's state that includes everything committed so far.
func (n *simNode) linearizableView(ctx context.Context) (*state.View, error) {
	leaderNode := n.c.leader()
	if leaderNode == nil {
		return nil, leader.ErrNotLeading
	}
	index, err := leaderNode.coord.ReadIndex(ctx)
	if err == nil {
		err = n.store.WaitIndex(ctx, index)
	}
	return n.store.View(), err
}

func simLogger(name string) hclog.Logger {
	if os.Getenv("COFLUX_SIM_LOG") == "" {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Debug, TimeFormat: "05.000"})
}

func (c *simCluster) initialRequests() []core.Request {
	out := []core.Request{&workspaces.CreateWorkspace{Project: "p", Name: "w", Ensure: true}}
	if c.shortLease > 0 {
		out = append(out, &settings.PutSetting{Name: state.SettingShortLease, Value: c.shortLease, Seed: true})
	}
	return out
}

// targets returns the targets that a node offers. A program whose name ends with a node name is
// offered only by that node.
func (c *simCluster) targets(node string) (out []state.DeclaredTarget) {
	for name := range c.programs {
		if _, pinnedNode, pinned := strings.Cut(name, "@"); pinned && pinnedNode != node {
			continue
		}
		out = append(out, state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeTask},
			state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeWorkflow})
		if name == "ship" {
			out[len(out)-2].Once = shipKey
			out[len(out)-2].Files = "f"
		}
		if source := c.sources[name]; source != nil {
			out[len(out)-1].Trigger = source.Digest()
		}
	}
	return out
}

// dial connects the node's agent to the leader known to the node.
func (n *simNode) dial(ctx context.Context) (wire.Conn, error) {
	c := n.c
	if !c.simNet.waitThawed(n.exited, n.name) {
		return nil, wire.ErrClosed
	}
	id, _, _ := n.host.Leader()
	var leaderNode *simNode
	for _, other := range c.live() {
		if other.id == id {
			leaderNode = other
		}
	}
	if leaderNode == nil {
		return nil, leader.ErrNotLeading
	}
	dialCtx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	reachable := func() bool {
		return leaderNode == n || !c.simNet.cuts[[2]string{n.name, leaderNode.name}] && !c.simNet.cuts[[2]string{leaderNode.name, n.name}]
	}
	if !c.simNet.waitUntil(dialCtx.Done(), reachable) {
		return nil, fmt.Errorf("connect to %s: %w", leaderNode.name, dialCtx.Err())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !leaderNode.up || !n.up {
		return nil, fmt.Errorf("connect to %s: refused", leaderNode.name)
	}
	p := newSimPipe(c.simNet, n, leaderNode, c.encodeFrames)
	c.pipes[p] = true
	coord, exited := leaderNode.coord, leaderNode.exited
	c.wg.Go(func() {
		if c.simNet.waitThawed(exited, leaderNode.name) {
			_ = coord.ServeConn(context.Background(), p.ends[1])
		}
		p.ends[1].Close()
		p.wg.Wait()
		c.mu.Lock()
		delete(c.pipes, p)
		c.mu.Unlock()
	})
	if leaderNode != n {
		stop := context.AfterFunc(n.sim.LeaderContext(id), func() { // as peers.Router.Open does
			if !c.stickyLeader.Load() {
				p.ends[0].Close()
			}
		})
		c.wg.Go(func() { <-p.ends[0].Done(); stop() })
	}
	return p.ends[0], nil
}

// kill stops the node as kill -9 does: its supervisor kills its task processes.
func (n *simNode) kill() {
	c := n.c
	c.mu.Lock()
	wasUp := n.up
	n.up = false
	c.mu.Unlock()
	if !wasUp {
		return
	}
	c.simNet.change(func() { close(n.exited); delete(c.simNet.frozen, n.name) })
	n.runner.crash()
	c.raftNet.Kill(n.name)
	c.cutStreams(n)
	n.sim.stop()
	n.coord.Stop()
	n.host.Stop()
	n.mux.Stop()
	received, err := os.ReadFile(n.receivedPath())
	n.agent.Stop()
	if err == nil { // Stop deletes the file, but a crash does not
		if err := os.WriteFile(n.receivedPath(), received, 0o600); err != nil {
			c.t.Error(err)
		}
	}
}

func (n *simNode) receivedPath() string { return filepath.Join(n.dir.Path(), "received") }

// cutStreams severs all streams of a node.
func (c *simCluster) cutStreams(n *simNode) {
	c.mu.Lock()
	var cut []*simPipe
	for p := range c.pipes {
		if p.ends[0].node == n || p.ends[1].node == n {
			cut = append(cut, p)
		}
	}
	c.mu.Unlock()
	for _, p := range cut {
		p.sever()
	}
}

// freeze stops the node's process, as SIGSTOP does. Its task processes and its supervisor keep
// running.
func (n *simNode) freeze() {
	n.c.simNet.change(func() { n.c.simNet.frozen[n.name] = true })
	n.c.isolateRaft(n, true)
}

// thaw resumes a frozen node. The node reads the data buffered in its sockets before any other
// event.
func (n *simNode) thaw() {
	n.c.simNet.change(func() { delete(n.c.simNet.frozen, n.name) })
	n.c.isolateRaft(n, false)
}

// isolate partitions a node from all others, or heals the partition.
func (c *simCluster) isolate(n *simNode, cut bool) {
	c.simNet.change(func() {
		for _, o := range c.all() {
			c.simNet.cuts[[2]string{n.name, o.name}] = cut && o != n
			c.simNet.cuts[[2]string{o.name, n.name}] = cut && o != n
		}
	})
	c.isolateRaft(n, cut)
}

func (c *simCluster) isolateRaft(n *simNode, cut bool) {
	for _, o := range c.all() {
		if o != n {
			c.raftNet.CutBoth(n.name, o.name, cut)
		}
	}
}

// stop kills all nodes.
func (c *simCluster) stop() {
	for _, n := range c.all() {
		n.kill()
	}
	c.simNet.change(func() { c.simNet.cuts = map[[2]string]bool{} })
	c.mu.Lock()
	pipes := maps.Clone(c.pipes)
	c.mu.Unlock()
	for p := range pipes {
		p.sever()
	}
	c.wg.Wait()
	for _, n := range c.all() {
		_ = n.dir.Close()
	}
}

type discardedLines struct{}

func (discardedLines) Add(journal.Entry) {}
