package simulation

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/hashicorp/raft"
)

// waitRunning waits until the process of an execution has started, and returns its recorded effect.
func (c *simCluster) waitRunning(id string) effect {
	c.t.Helper()
	c.eventually(id+" runs", 20*time.Second, func() bool { return len(c.effects.forExecution(id)) == 1 })
	return c.effects.forExecution(id)[0]
}

// waitLongLease waits until an execution has been granted the extended lease that it is entitled
// to.
func (c *simCluster) waitLongLease(id string) {
	c.t.Helper()
	parsed, _ := state.ParseExecutionID(id)
	c.eventually(id+" has an extended lease", 20*time.Second, func() bool { return c.waitLeader().store.View().Execution(parsed).Lease > 0 })
}

func (c *simCluster) unreachableSince(n *simNode) int64 {
	if s := c.waitLeader().store.View().Session(n.agent.Session()); s != nil {
		return s.UnresponsiveSince
	}
	return -1
}

// A node is partitioned for a minute. Executions that are retried on loss soon run elsewhere, the
// others continue and deliver their results, and the node keeps its session.
func TestSimPartitionedForAMinute(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		root, child := c.startCrossNodeRun("50s")
		n := c.node(child.node)
		var retried state.ExecutionID
		first := effect{}
		for first.node != n.name {
			retried = c.trigger("retrying@"+c.waitLeader().name, "20s")
			first = c.waitRunning(retried.Run + ":2:1")
		}
		c.waitLongLease(child.execution)
		session, partitionedAt := n.agent.Session(), c.clock()
		c.isolate(n, true)
		c.awaitValue(retried, time.Minute, `"20s"`)
		first = c.effects.forExecution(first.execution)[0]
		if retry := c.waitRunning(retried.Run + ":2:2"); retry.node == n.name || retry.start < first.end || retry.start > partitionedAt+simAbandonAfter+5*time.Second {
			t.Errorf("partitioned at %v: first %+v, then %+v", partitionedAt, first, retry)
		}
		if c.unreachableSince(n) <= 0 {
			t.Error("the node is not marked as unreachable")
		}
		time.Sleep(partitionedAt + time.Minute - c.clock())
		if e := c.effects.forExecution(child.execution)[0]; e.outcome == "" {
			t.Errorf("the task with the long lease did not finish during the partition: %+v", e)
		}
		c.isolate(n, false)
		c.awaitValue(root, 10*time.Second, `"50s"`)
		c.eventually("the node is marked as reachable again", time.Second, func() bool { return c.unreachableSince(n) == 0 })
		if current := n.agent.Session(); current != session {
			t.Errorf("session %s changed to %s", session, current)
		}
	})
}

// A node is partitioned before it reads a call that only it can run. The call waits for it.
func TestSimPartitionedBeforeAssignment(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		l := c.waitLeader()
		others := slices.DeleteFunc(c.all(), func(n *simNode) bool { return n == l })
		c.isolate(others[0], true)
		root := c.trigger("flow@"+others[1].name, others[0].name+" 1s")
		time.Sleep(simAbandonAfter + 5*time.Second)
		c.isolate(others[0], false)
		c.awaitValue(root, time.Minute, `"1s"`)
	})
}

// While a node is partitioned, the mesh changes its default lease and its leader. Existing leases
// are unchanged.
func TestSimLeasesOutliveSettingsAndLeaders(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		root, child := c.startCrossNodeRun("50s")
		n := c.node(child.node)
		c.waitLongLease(child.execution)
		c.isolate(n, true)
		l := c.waitLeader()
		if reply, err := l.coord.Decide(t.Context(), &settings.PutSetting{Name: state.SettingLease, Value: 3_000}); err != nil || reply.Err != nil {
			t.Fatal(err, reply.Err)
		}
		time.Sleep(simAbandonAfter + time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_ = l.host.TransferLeadership(ctx)
		cancel()
		time.Sleep(simAbandonAfter + 5*time.Second)
		c.isolate(n, false)
		c.awaitValue(root, time.Minute, `"50s"`)
	})
}

// An operator declares the machine powered off. All work that is waiting for it continues
// immediately.
func TestSimNodeIsDeclaredLost(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		root, child := c.startCrossNodeRun("10m")
		n := c.node(child.node)
		c.waitLongLease(child.execution)
		loseNode := &sessions.LoseNode{Node: n.name}
		if reply, err := c.waitLeader().coord.Decide(t.Context(), loseNode); err != nil || reply.Err == nil {
			t.Errorf("a responsive node was declared lost: %v %+v", err, reply)
		}
		n.kill()
		c.eventually("the node is marked as unreachable", simAbandonAfter+5*time.Second, func() bool { return c.unreachableSince(n) > 0 })
		time.Sleep(time.Minute)
		if r := c.waitLeader().store.View().Execution(root).Result; r != nil {
			t.Errorf("the execution was abandoned before its lease had expired: %+v", r)
		}
		if reply, err := c.waitLeader().coord.Decide(t.Context(), loseNode); err != nil || reply.Err != nil {
			t.Fatal(err, reply.Err)
		}
		if r := c.await(root, time.Second); r.Type != state.ResultError || !strings.Contains(r.Error.Message, "abandoned") {
			t.Errorf("the caller ended with %v %+v", r.Type, r.Error)
		}
	})
}

// The machine of the only voter sleeps for an hour. No other node could have decided anything, so
// nothing is killed or abandoned.
func TestSimSoleVoterSleeps(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		root := c.trigger("retrying@n0", "20s")
		c.waitRunning(root.Run + ":2:1")
		time.Sleep(3 * time.Second)
		c.suspendedFor.Add(int64(time.Hour))
		c.awaitValue(root, time.Minute, `"20s"`)
		if retries := c.effects.forExecution(root.Run + ":2:2"); len(retries) > 0 {
			t.Errorf("the execution was retried: %+v", retries)
		}
	})
}

// Two nodes join the only voter, which is then partitioned. Its executions are fenced before they
// are abandoned.
func TestSimNodesJoinSoleVoter(t *testing.T) {
	heavy.Skip(t)
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		first := c.all()[0]
		root := c.trigger("retrying@n0", "40s")
		firstAttempt := c.waitRunning(root.Run + ":2:1")
		time.Sleep(8 * time.Second)
		if !first.agent.Snapshot().SoleVoter {
			t.Error("the agent is not marked as the sole voter")
		}
		c.add(3)
		c.waitAllReady()
		partitionedAt := c.clock()
		c.isolate(first, true)
		c.eventually("the retry runs elsewhere", 2*simAbandonAfter, func() bool { return len(c.effects.forExecution(root.Run+":2:2")) == 1 })
		retry := c.effects.forExecution(root.Run + ":2:2")[0]
		if firstAttempt = c.effects.forExecution(firstAttempt.execution)[0]; firstAttempt.end == 0 || firstAttempt.end > retry.start || firstAttempt.end < partitionedAt {
			t.Errorf("partitioned at %v: the first attempt ran until %v, the second started at %v", partitionedAt, firstAttempt.end, retry.start)
		}
		c.isolate(first, false)
		c.awaitValue(root, time.Minute, `"40s"`)
	})
}

// A job finishes on a partitioned node, which restarts before it reconnects. The result is
// accepted.
func TestSimResultSurvivesNodeRestart(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		l := c.waitLeader()
		n := slices.DeleteFunc(c.all(), func(n *simNode) bool { return n == l })[0]
		id := c.trigger("work@"+n.name, "15s")
		c.waitRunning(id.String())
		c.waitLongLease(id.String())
		c.isolate(n, true)
		time.Sleep(20 * time.Second)
		n.kill()
		n = c.restart(n)
		c.isolate(n, true)
		time.Sleep(5 * time.Second)
		c.isolate(n, false)
		c.awaitValue(id, time.Minute, `"15s"`)
	})
}

// report delivers a result to the leader, if it can be reached.
func (n *simNode) report(ctx context.Context, q core.Request) error {
	l := n.c.leader()
	if l == nil || n.c.simNet.isLinkDown(n.name, l.name) {
		return leader.ErrNotLeading
	}
	_, err := l.coord.Decide(ctx, q)
	return err
}

// add starts nodes until there are n, all of which are to become voters.
func (c *simCluster) add(n int) {
	c.t.Helper()
	c.size = n
	for i := len(c.all()); i < n; i++ {
		dir, err := consensus.OpenDir(testkit.MemoryDir(c.t))
		if err != nil {
			c.t.Fatal(err)
		}
		disk := &simDisk{name: fmt.Sprint("n", i), id: dir.Identity().NodeID, dir: dir, log: raft.NewInmemStore(), snaps: raft.NewInmemSnapshotStore()}
		c.mu.Lock()
		c.nodes = append(c.nodes, nil)
		c.mu.Unlock()
		c.start(disk, i)
	}
}

// waitAllReady waits until all nodes are voters and can run executions.
func (c *simCluster) waitAllReady() {
	c.t.Helper()
	n := c.size
	c.eventually("all nodes are voters and can run executions", time.Minute, func() bool {
		l := c.leader()
		if l == nil {
			return false
		}
		voters, open := 0, 0
		for _, s := range l.host.Servers() {
			if s.Voter {
				voters++
			}
		}
		for range l.store.View().Sessions() {
			open++
		}
		return voters == n && open == n && len(l.coord.Leader().Agents.Soft().Sessions) == n
	})
	time.Sleep(time.Second) // let membership changes finish
}

// A job finishes in the middle of a three-hour partition. Its result is accepted when the partition
// heals.
func TestSimThreeHourPartition(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("takes minutes: set COFLUX_SLOW=1")
	}
	programs := maps.Clone(simPrograms)
	programs["longLease"] = func(p *simProcess, arg string) (string, error) {
		node, duration, _ := strings.Cut(arg, " ")
		h, err := p.submitWith(withOptions(map[string]any{"lease": (5 * time.Hour).Milliseconds()}), "work@"+node, duration)
		if err != nil {
			return "", err
		}
		return p.result(h)
	}
	inCluster(t, 3, 2, programs, func(t *testing.T, c *simCluster) {
		l := c.waitLeader()
		n := slices.DeleteFunc(c.all(), func(n *simNode) bool { return n == l })[0]
		root := c.trigger("longLease", n.name+" 90m")
		for c.waitRunning(root.String()).node == n.name { // n is the node to be isolated
			root = c.trigger("longLease", n.name+" 90m")
		}
		c.waitRunning(root.Run + ":2:1")
		c.waitLongLease(root.Run + ":2:1")
		c.isolate(n, true)
		time.Sleep(3 * time.Hour)
		c.isolate(n, false)
		c.awaitValue(root, time.Minute, `"90m"`)
	})
}
