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
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// removeEvery is how often the leader looks whether a node may go.
	removeEvery = 500 * time.Millisecond
	// lookAgainAfter is how long the leader waits before it looks again for values that only a dead node had.
	lookAgainAfter = 10 * time.Second
)

// removals is what the leader knows of the nodes that a person has removed. The wish itself is in the member table, so that the next leader continues
// with it and finds out the rest again.
type removals struct {
	mu    sync.Mutex         // guards the rest
	waits map[string]string  // by id, what the removal waits for
	looks map[string]lostOne // by id, what was found when values were looked for that only a dead node had
}

// lostOne says why a dead node may not be removed, and when that was found.
type lostOne struct {
	why string
	at  time.Time
}

func (r *removals) say(waits map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waits = waits
}

func (r *removals) waiting() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.waits)
}

// Removal removes the nodes that a person wants to be removed, and prepares this node if it is one of them.
type Removal struct {
	*Table
	Router *peers.Router
	Peers  *peers.Client
	Local  *blob.Local
	Blobs  *blob.Mesh
	Jobs   *maintenance.Jobs
	Agent  func() *agent.Agent // nil on a machine without Python
	// DrainTime bounds how long the node waits for its executions.
	DrainTime func(context.Context) (context.Context, context.CancelFunc)
	// HandOver copies log lines and metrics to other nodes.
	HandOver func(context.Context) error
	Halt     func(error) // ends this node

	removals  removals
	departure atomic.Pointer[departure] // nil unless this node is being removed
	leave     sync.Once                 // the mesh has removed this node
	preparing sync.WaitGroup
}

const pathUnfinished = "/v1/left/" // GET what the node has to do before another one, or itself, may be removed

// Routes answers the leader that removes nodes.
func (rm *Removal) Routes() peers.Routes {
	return peers.Routes{"GET " + pathUnfinished + "{id}": peers.JSON(func(r *http.Request) (any, error) { return rm.unfinished(r.PathValue("id")), nil })}
}

// Follow does the part of this node in the removal of nodes, this one included.
func (rm *Removal) Follow(ctx context.Context) {
	var before map[string]int64
	for ctx.Err() == nil {
		view := rm.Store.View().Watching()
		rm.depart(ctx, view)
		if now := Leavers(view); !maps.Equal(now, before) {
			before = now
			rm.Jobs.Hurry()
		}
		_ = view.Changed().Wait(ctx)
	}
}

// Run removes nodes as soon as the mesh can do without them, until ctx ends. The leader does it.
func (rm *Removal) Run(ctx context.Context) {
	defer rm.removals.say(nil)
	for clock.Pause(ctx, removeEvery) {
		if view := rm.Store.View().Watching(); len(Leavers(view)) == 0 {
			rm.removals.say(nil)
			_ = view.Changed().Wait(ctx)
			continue
		}
		l := rm.Coord.Leader()
		waits := map[string]string{}
		if l != nil {
			view := rm.Store.View()
			for id := range Leavers(view) {
				waits[id] = rm.waitsFor(ctx, view.Member(id))
				if waits[id] != "" {
					continue
				}
				waits[id] = "the others are being told"
				_ = l.Enqueue(&scheduler.RemoveMember{ID: id, Retired: true}, false, func(r scheduler.Reply, err error) {
					if err == nil && r.Err == nil {
						rm.Log.Info("a node was removed from the mesh", "node", rm.Name(id), "id", id)
					}
				})
			}
		}
		rm.removals.say(waits)
	}
}

// Waiting gives the reasons why nodes cannot be removed yet, by id. Only the leader knows them.
func (rm *Removal) Waiting() map[string]string { return rm.removals.waiting() }

// Wait returns when nothing more is done for the removal of this node.
func (rm *Removal) Wait() { rm.preparing.Wait() }

// unfinished is what a node still has to do before another one, or itself, may go.
type unfinished struct {
	Unaware bool `json:"unaware,omitempty"` // it has not heard of the removal
	Running int  `json:"running,omitempty"` // executions that it waits for
	Values  bool `json:"values,omitempty"`  // copies of blobs
	Lines   bool `json:"lines,omitempty"`   // copies of log lines
}

// waitsFor says why a node cannot be removed yet; "" if it can.
func (rm *Removal) waitsFor(ctx context.Context, m *state.Member) string {
	seen, known := rm.Gossip.Lookup(m.ID)
	alive := m.ID == rm.Self || known && seen.State != gossip.Gone
	all := rm.askUnfinished(ctx, m.ID)
	if own := all[m.ID]; alive && own.Running > 0 {
		return "it still runs " + counted(own.Running, "execution")
	}
	servers, ok := rm.Host.Standing()
	if !ok {
		return "a leader has only just been elected"
	}
	switch servers.Without(m.ID) {
	case consensus.AwaitsReplacement:
		if in := nextVote(servers, 1); in > 0 {
			return "another node has to vote in its place first (" + about(in) + ")"
		}
		return "another node has to vote in its place first"
	case consensus.AwaitsMajority:
		return "the other voters are no healthy majority: start those that are missing, or another node with --join"
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		switch at := all[id]; {
		case at.Unaware:
			return rm.Name(id) + " has not heard of it yet"
		case at.Values:
			return rm.Name(id) + " is making copies of values"
		case at.Lines:
			return rm.Name(id) + " is making copies of log lines"
		}
	}
	if alive || m.Destroyed {
		return ""
	}
	return rm.onlyThere(ctx, m.ID)
}

// liveOthers are the other live members. A node that was removed may be back and not know it yet, so it is not among them.
func (rm *Removal) liveOthers() []string {
	view := rm.Store.View()
	return slices.DeleteFunc(rm.Others(), func(id string) bool {
		row := view.Member(id)
		return row == nil || row.Removed
	})
}

// askUnfinished asks all live nodes what they have to do before one may go. A node that does not answer counts as unaware.
func (rm *Removal) askUnfinished(ctx context.Context, leaver string) map[string]unfinished {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	all := map[string]unfinished{rm.Self: rm.unfinished(leaver)}
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	for _, id := range rm.liveOthers() {
		wg.Go(func() {
			var l unfinished
			if rm.Peers.JSON(ctx, id, pathUnfinished+leaver, &l) != nil {
				l = unfinished{Unaware: true}
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = l
		})
	}
	wg.Wait()
	return all
}

// onlyThere looks for values of which a dead node had the only copy.
func (rm *Removal) onlyThere(ctx context.Context, id string) string {
	rm.removals.mu.Lock()
	last, known := rm.removals.looks[id]
	rm.removals.mu.Unlock()
	if known && time.Since(last.at) < lookAgainAfter {
		return last.why
	}
	lost, err := rm.nowhere(ctx)
	why := ""
	switch {
	case err != nil:
		why = "it is not known yet whether it has the only copy of a value: " + err.Error()
	case len(lost) > 0:
		why = fmt.Sprintf("no live node has a copy of %s that the history names: start the node once more, or repeat this with --destroyed if its disk is lost", counted(len(lost), "value"))
	default:
		return ""
	}
	rm.removals.mu.Lock()
	defer rm.removals.mu.Unlock()
	if rm.removals.looks == nil {
		rm.removals.looks = map[string]lostOne{}
	}
	rm.removals.looks[id] = lostOne{why, time.Now()}
	return why
}

func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// nowhere lists the blobs that the state or a log names and that no live node has, nor a place beyond the nodes.
func (rm *Removal) nowhere(ctx context.Context) (keys []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	view, err := rm.Router.Linear(ctx)
	if err != nil {
		return nil, err
	}
	nodes := append(rm.liveOthers(), rm.Self)
	named, err := rm.Jobs.Named(ctx, view, nodes)
	if err != nil {
		return nil, err
	}
	for some := range slices.Chunk(slices.Sorted(maps.Keys(named)), maintenance.AtOnce) {
		for _, node := range nodes {
			if len(some) == 0 {
				break
			}
			ask := rm.Jobs.Missing
			if node == rm.Self {
				ask = func(ctx context.Context, _ string, keys []string) ([]string, error) {
					return rm.Local.Missing(ctx, keys)
				}
			}
			if some, err = ask(ctx, node, some); err != nil {
				return nil, err
			}
		}
		for _, key := range some {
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
	stay    context.CancelCauseFunc // ends it, because the removal was cancelled
	drained atomic.Bool             // nothing runs here any more
	handed  atomic.Bool             // others have the log lines that are here
}

// Ready tells whether this node has done all that its own removal takes.
func (rm *Removal) Ready() bool {
	d := rm.departure.Load()
	return d != nil && d.handed.Load()
}

// unfinished is what this node has to do before one may go.
func (rm *Removal) unfinished(leaver string) unfinished {
	row := rm.Store.View().Member(leaver)
	if row == nil || row.LeavingAt == 0 {
		return unfinished{Unaware: true}
	}
	l := unfinished{Values: !rm.Jobs.CopiedWithout(leaver, row.LeavingAt)}
	if leaver == rm.Self {
		d := rm.departure.Load()
		l.Lines = d == nil || !d.handed.Load()
		if a := rm.Agent(); a != nil && (d == nil || !d.drained.Load()) {
			l.Running = max(a.Holds(), 1)
		}
	}
	return l
}

// depart does what the removal of this node takes: it ends the executions here, and stops the node once the mesh has removed it. One goroutine calls it,
// after each change of the member table.
func (rm *Removal) depart(ctx context.Context, view *state.View) {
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
		rm.Log.Info("this node is being removed from the mesh: it takes nothing new")
		ctx, stay := context.WithCancelCause(ctx)
		d = &departure{stay: stay}
		rm.departure.Store(d)
		rm.preparing.Go(func() { rm.prepare(ctx, d) })
	case self.LeavingAt == 0 && d != nil:
		rm.Log.Info("the removal of this node was cancelled: it takes work again")
		d.stay(agent.ErrStays)
		rm.departure.Store(nil)
		if a := rm.Agent(); a != nil {
			a.Resume()
		}
	}
}

// prepare waits for the executions here, and copies log lines to other nodes.
func (rm *Removal) prepare(ctx context.Context, d *departure) {
	if a := rm.Agent(); a != nil {
		drain, cancel := rm.DrainTime(ctx)
		a.Drain(drain, false)
		cancel()
	}
	d.drained.Store(true)
	said := ""
	for again := time.Duration(0); clock.Pause(ctx, again); again = time.Second {
		err := rm.HandOver(ctx)
		if err == nil {
			d.handed.Store(true)
			return
		}
		if why := err.Error(); why != said && ctx.Err() == nil {
			rm.Log.Warn("log lines are not copied to other nodes yet; it is tried every second", "error", err)
			said = why
		}
	}
}
