package members

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/blob/maintenance"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

const (
	// removalCheckInterval is how often the leader checks whether a node can be removed.
	removalCheckInterval = 500 * time.Millisecond
	// lostScanInterval is how long the leader waits before it rescans for values that were stored
	// only on a dead node.
	lostScanInterval = 10 * time.Second
)

// removals is the leader's in-memory state of the node removals that an operator has requested. The
// request itself is in the member table, so the next leader resumes the removal and recomputes this
// state.
type removals struct {
	mu          sync.Mutex          // guards the fields below
	waitReasons map[string]string   // by node ID, what the removal is waiting for
	scans       map[string]lostScan // by node ID, the last scan for values stored only on that dead node
}

// lostScan records why a dead node cannot be removed, and when that was determined.
type lostScan struct {
	reason string
	at     time.Time
}

func (r *removals) setWaiting(reasons map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waitReasons = reasons
}

func (r *removals) waiting() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.waitReasons)
}

// Removal removes the nodes whose removal an operator has requested, and prepares this node if it
// is one of them.
type Removal struct {
	*Table
	Router *peers.Router
	Peers  *peers.Client
	Local  *blob.Local
	Blobs  *blob.Mesh
	Jobs   *maintenance.Jobs
	Agents Agents
	// DrainContext returns a context that limits how long the node waits for its executions.
	DrainContext func(context.Context) (context.Context, context.CancelFunc)
	// CopyLogs copies log lines and metrics to other nodes.
	CopyLogs func(context.Context) error
	Halt     func(error) // stops this node

	removals  removals
	departure atomic.Pointer[departure] // nil unless this node is being removed
	leave     sync.Once                 // runs once the mesh has removed this node
	preparing sync.WaitGroup
}

const pathPendingWork = "/v1/left/" // GET the work that this node must finish before the given node (possibly itself) can be removed

// Routes returns the routes that the leader calls while it removes nodes.
func (rm *Removal) Routes() peers.Routes {
	return peers.Routes{"GET " + pathPendingWork + "{id}": peers.GetJSONHandler(func(r *http.Request) (any, error) { return rm.pendingWorkFor(r.PathValue("id")), nil })}
}

// Watch watches the member table and performs this node's part in the removal of any node,
// including itself.
func (rm *Removal) Watch(ctx context.Context) {
	var previous map[string]int64
	for ctx.Err() == nil {
		view := rm.Store.View().Watching()
		rm.handleOwnRemoval(ctx, view)
		if current := LeavingNodes(view); !maps.Equal(current, previous) {
			previous = current
			rm.Jobs.RepairSoon()
		}
		_ = view.Changed().Wait(ctx)
	}
}

// Run removes nodes as soon as the mesh no longer needs them, until ctx is done. Only the leader
// removes nodes.
func (rm *Removal) Run(ctx context.Context) {
	defer rm.removals.setWaiting(nil)
	for clock.Sleep(ctx, removalCheckInterval) {
		if view := rm.Store.View().Watching(); len(LeavingNodes(view)) == 0 {
			rm.removals.setWaiting(nil)
			_ = view.Changed().Wait(ctx)
			continue
		}
		l := rm.Coord.Leader()
		reasons := map[string]string{}
		if l != nil {
			view := rm.Store.View()
			for id := range LeavingNodes(view) {
				reasons[id] = rm.blockedReason(ctx, view.Member(id))
				if reasons[id] != "" {
					continue
				}
				reasons[id] = "the other nodes are being notified"
				_ = l.Enqueue(&membership.RemoveMember{ID: id, Retired: true}, false, func(r core.Reply, err error) {
					if err == nil && r.Err == nil {
						rm.Log.Info("removed a node from the mesh", "node", rm.Name(id), "id", id)
					}
				})
			}
		}
		rm.removals.setWaiting(reasons)
	}
}

// Waiting returns the reasons why nodes cannot be removed yet, by node ID. They are available only
// on the leader.
func (rm *Removal) Waiting() map[string]string { return rm.removals.waiting() }

// Wait blocks until all work on this node's own removal has stopped.
func (rm *Removal) Wait() { rm.preparing.Wait() }

// pendingWork is the work that a node must finish before a leaving node (possibly itself) can be
// removed.
type pendingWork struct {
	RemovalNotSeen   bool `json:"unaware,omitempty"` // the node has not seen the removal yet
	Running          int  `json:"running,omitempty"` // number of executions that it is waiting for
	ReplicatingBlobs bool `json:"values,omitempty"`  // it is still replicating blobs
	ReplicatingLogs  bool `json:"lines,omitempty"`   // it is still replicating log lines
}

// blockedReason returns the reason why m cannot be removed yet, or "" if it can.
func (rm *Removal) blockedReason(ctx context.Context, m *state.Member) string {
	member, known := rm.Gossip.Lookup(m.ID)
	alive := m.ID == rm.Self || known && member.State != gossip.Gone
	workByNode := rm.collectPendingWork(ctx, m.ID)
	if own := workByNode[m.ID]; alive && own.Running > 0 {
		return "it is still running " + pluralize(own.Running, "execution")
	}
	servers, ok := rm.Host.Health()
	if !ok {
		return "a leader has only just been elected"
	}
	switch servers.RemovalStatus(m.ID) {
	case consensus.AwaitsReplacement:
		if eta := timeUntilPromotion(servers, 1); eta > 0 {
			return "another node must replace it as a voter first (" + formatETA(eta) + ")"
		}
		return "another node must replace it as a voter first"
	case consensus.AwaitsMajority:
		return "the other voters do not form a healthy majority: start the missing voters, or start another node with --join"
	}
	for _, id := range slices.Sorted(maps.Keys(workByNode)) {
		switch work := workByNode[id]; {
		case work.RemovalNotSeen:
			return rm.Name(id) + " has not seen the removal yet"
		case work.ReplicatingBlobs:
			return rm.Name(id) + " is replicating values"
		case work.ReplicatingLogs:
			return rm.Name(id) + " is replicating log lines"
		}
	}
	if alive || m.Destroyed {
		return ""
	}
	return rm.checkLostValues(ctx, m.ID)
}

// livePeerMembers returns the IDs of the other live members. It excludes removed nodes, which may
// have rejoined before applying their own removal.
func (rm *Removal) livePeerMembers() []string {
	view := rm.Store.View()
	return slices.DeleteFunc(rm.LivePeers(), func(id string) bool {
		row := view.Member(id)
		return row == nil || row.Removed
	})
}

// collectPendingWork queries all live nodes for the work that remains before leavingID can be
// removed. A node that does not respond is reported as RemovalNotSeen.
func (rm *Removal) collectPendingWork(ctx context.Context, leavingID string) map[string]pendingWork {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	all := map[string]pendingWork{rm.Self: rm.pendingWorkFor(leavingID)}
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	for _, id := range rm.livePeerMembers() {
		wg.Go(func() {
			var work pendingWork
			if rm.Peers.GetJSON(ctx, id, pathPendingWork+leavingID, &work) != nil {
				work = pendingWork{RemovalNotSeen: true}
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = work
		})
	}
	wg.Wait()
	return all
}

// checkLostValues scans for values whose only copy was on the dead node id. It returns the reason
// why the node cannot be removed, or "" if it can.
func (rm *Removal) checkLostValues(ctx context.Context, id string) string {
	rm.removals.mu.Lock()
	last, known := rm.removals.scans[id]
	rm.removals.mu.Unlock()
	if known && time.Since(last.at) < lostScanInterval {
		return last.reason
	}
	lost, err := rm.lostBlobs(ctx)
	reason := ""
	switch {
	case err != nil:
		reason = "cannot determine yet whether it has the only copy of a value: " + err.Error()
	case len(lost) > 0:
		reason = fmt.Sprintf("no live node has a copy of %s referenced by the history: restart the node, or rerun this command with --destroyed if its disk is lost", pluralize(len(lost), "value"))
	default:
		return ""
	}
	rm.removals.mu.Lock()
	defer rm.removals.mu.Unlock()
	if rm.removals.scans == nil {
		rm.removals.scans = map[string]lostScan{}
	}
	rm.removals.scans[id] = lostScan{reason, time.Now()}
	return reason
}

func pluralize(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// lostBlobs returns the keys of the blobs that the state or a log references, and that are neither
// on a live node nor in external storage.
func (rm *Removal) lostBlobs(ctx context.Context) (keys []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	view, err := rm.Router.LinearizableView(ctx)
	if err != nil {
		return nil, err
	}
	nodes := append(rm.livePeerMembers(), rm.Self)
	referenced, err := rm.Jobs.Referenced(ctx, view, nodes)
	if err != nil {
		return nil, err
	}
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(referenced)), maintenance.BatchSize) {
		for _, node := range nodes {
			if len(batch) == 0 {
				break
			}
			findMissing := rm.Jobs.Missing
			if node == rm.Self {
				findMissing = func(ctx context.Context, _ string, keys []string) ([]string, error) {
					return rm.Local.Missing(ctx, keys)
				}
			}
			if batch, err = findMissing(ctx, node, batch); err != nil {
				return nil, err
			}
		}
		for _, key := range batch {
			has, err := rm.Blobs.Has(ctx, key)
			if err != nil {
				return nil, err
			}
			if !has {
				keys = append(keys, key)
			}
		}
	}
	return keys, nil
}

// departure is the state of this node's own removal.
type departure struct {
	abort      context.CancelCauseFunc // called when the removal is cancelled
	drained    atomic.Bool             // no executions are left on this node
	logsCopied atomic.Bool             // other nodes have this node's log lines
}

// Ready reports whether this node has finished preparing for its own removal.
func (rm *Removal) Ready() bool {
	d := rm.departure.Load()
	return d != nil && d.logsCopied.Load()
}

// pendingWorkFor returns the work that remains on this node before leavingID can be removed.
func (rm *Removal) pendingWorkFor(leavingID string) pendingWork {
	row := rm.Store.View().Member(leavingID)
	if row == nil || row.LeavingAt == 0 {
		return pendingWork{RemovalNotSeen: true}
	}
	work := pendingWork{ReplicatingBlobs: !rm.Jobs.ReplicatedWithout(leavingID, row.LeavingAt)}
	if leavingID == rm.Self {
		d := rm.departure.Load()
		work.ReplicatingLogs = d == nil || !d.logsCopied.Load()
		if d == nil || !d.drained.Load() {
			work.Running = max(rm.Agents.NumExecutions(), 1)
		}
	}
	return work
}

// handleOwnRemoval advances this node's own removal: it drains the local executions, and stops the
// node once the mesh has removed it. A single goroutine calls it after each change to the member
// table.
func (rm *Removal) handleOwnRemoval(ctx context.Context, view *state.View) {
	self, d := view.Member(rm.Self), rm.departure.Load()
	switch {
	case self == nil:
	case self.Removed:
		rm.leave.Do(func() {
			if err := rm.Host.Leave(); err != nil {
				rm.Halt(err)
			}
		})
	case self.LeavingAt > 0 && d == nil:
		rm.Log.Info("this node is being removed from the mesh: not accepting new work")
		ctx, abort := context.WithCancelCause(ctx)
		d = &departure{abort: abort}
		rm.departure.Store(d)
		rm.preparing.Go(func() { rm.prepare(ctx, d) })
	case self.LeavingAt == 0 && d != nil:
		rm.Log.Info("removal of this node was cancelled: accepting work again")
		d.abort(agent.ErrRemovalCancelled)
		rm.departure.Store(nil)
		rm.Agents.Resume()
	}
}

// prepare waits for the local executions to finish, and copies log lines to other nodes.
func (rm *Removal) prepare(ctx context.Context, d *departure) {
	drainCtx, cancel := rm.DrainContext(ctx)
	rm.Agents.Drain(drainCtx, false)
	cancel()
	d.drained.Store(true)
	lastLogged := ""
	for delay := time.Duration(0); clock.Sleep(ctx, delay); delay = time.Second {
		err := rm.CopyLogs(ctx)
		if err == nil {
			d.logsCopied.Store(true)
			return
		}
		if message := err.Error(); message != lastLogged && ctx.Err() == nil {
			rm.Log.Warn("cannot copy log lines to other nodes yet; retrying every second", "error", err)
			lastLogged = message
		}
	}
}

// Agents has the methods of agent.Agent, for all agents of this node.
type Agents interface {
	Drain(ctx context.Context, stopping bool)
	Resume()
	NumExecutions() int
}
