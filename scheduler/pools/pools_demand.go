package pools

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file computes how many workers each pool needs. Placement runs in every batch, so work that is
// still queued has found no room. It is packed into the workers that are on their way, and then into
// new ones. Only replicated state is read, so any node can do this.

// Bounds on the queued executions that are examined without becoming demand. They keep the cost
// independent of the backlog.
const MaxSkippedPerLane, maxSkippedPerTarget = 200, 2000

// WorkingTime returns how much of its time limit a worker may spend on executions.
func WorkingTime(limit time.Duration) time.Duration { return limit - min(time.Minute, limit/4) }

// poolPlan is the demand for one pool.
type poolPlan struct {
	*state.Pool
	// model is the session that a new worker would have, without targets.
	model *state.Session
	// room is the number of further launches that the pool's limits allow, and obstacle is why it is 0.
	room     int
	obstacle poolObstacle
	// live is the number of launches that have not ended. Of those, connected have had a worker, pending
	// expect one, unused have had no work yet, and loading are both connected and unused.
	live, connected, pending, unused, loading int
	// wanted is the number of further launches that have work, and cause is the first one's execution.
	wanted int
	cause  string
	// needed holds the numbers of the existing launches that have work waiting.
	needed map[int]bool
	// blockedSince is when work began to wait for the pool although it has no room, or 0.
	blockedSince int64
	// toGate holds executions that hide the rest of their lane. Placement would move them behind the
	// gates of their limits, but only if a worker had room.
	toGate []gatedExecution
}

type gatedExecution struct {
	execution *state.Execution
	limit     string
}

// poolObstacle is why a pool makes no launch.
type poolObstacle uint8

const (
	obstacleNone poolObstacle = iota
	obstacleDisabled
	obstacleNoLauncher
	obstacleList
	obstacleStart
	obstacleMaxWorkers
	obstacleSlow
	obstacleHours
	obstacleBackoff
)

func (p *poolPlan) wantsLaunch() bool {
	if p.Spec.Check {
		return p.obstacle != obstacleList
	}
	return p.wanted > 0 && p.unused < p.Spec.MaxPending
}

// NeedsSync reports whether SyncPool would now create a launch, or make progress toward one.
func NeedsSync(v *state.View, p *state.Pool, now int64) bool {
	plan := planPools(v, p.Workspace, now)[p.Name]
	return plan != nil && (plan.wantsLaunch() || len(plan.toGate) > 0)
}

// expectedWorker is a worker without work, which exists or is planned.
type expectedWorker struct {
	pool    *poolPlan
	launch  int // 0 for a new one
	session *state.Session
	slots   float64 // in use; calls that share a process use a fraction each
	used    state.Amounts
}

func (w *expectedWorker) hasRoom(needs state.Amounts) bool {
	for name, n := range needs {
		if w.used[name]+n > w.pool.Spec.Resources[name] {
			return false
		}
	}
	return w.slots < float64(w.pool.Spec.Slots)-1e-6
}

// poolPlanner is valid for one workspace in a single state.
type poolPlanner struct {
	view      *state.View
	workspace string
	now       int64
	pools     []*poolPlan // by name
	workers   []*expectedWorker
	limits    *placement.Limits // nil until needed
	deadlines *query.Deadlines
	skipped   int // in the current target
}

func newPoolPlanner(v *state.View, workspace string, now int64) *poolPlanner {
	pl := &poolPlanner{view: v, workspace: workspace, now: now, deadlines: query.NewDeadlines(v, now)}
	for p := range v.Pools(workspace) {
		pl.addPool(p)
	}
	// Running jobs come first, so that the newest pending ones are surplus.
	slices.SortStableFunc(pl.workers, func(a, b *expectedWorker) int { return cmp.Compare(b.session.ID, a.session.ID) })
	return pl
}

func (pl *poolPlanner) addPool(p *state.Pool) {
	limit := time.Duration(p.Spec.TimeLimit) * time.Millisecond
	startup := min(time.Minute, limit/10)
	plan := &poolPlan{Pool: p, needed: map[int]bool{}, model: &state.Session{Node: core.WorkerPrefix, Provides: p.Spec.Provides, Accepts: p.Spec.Accepts,
		OpenedAt: pl.now, Deadline: pl.now + (WorkingTime(limit) - startup).Milliseconds()}}
	pl.pools = append(pl.pools, plan)
	hasStartError, hasSlowLaunch := false, false
	for l := range pl.view.LiveLaunches(p) {
		plan.live++
		if LaunchCalls(pl.view, l) == 0 && l.ClosedAt == 0 {
			if plan.unused++; l.Node != "" {
				plan.loading++
			}
		}
		if isExpected(l) {
			plan.pending++
		}
		hasStartError = hasStartError || isRefused(p, l)
		hasSlowLaunch = hasSlowLaunch || l.Node == "" && pl.now-l.CreatedAt >= SlowLaunch
		session := plan.model
		if l.Node != "" {
			plan.connected++
			session = pl.idleSession(l)
		}
		if session != nil && !isUnlisted(l) && l.StopReason == "" && (l.StartError == "" || l.Node != "") {
			pl.workers = append(pl.workers, &expectedWorker{pool: plan, launch: l.Number, session: session, used: state.Amounts{}})
		}
	}
	plan.room = p.Spec.MaxWorkers
	limitTo := func(room int, obstacle poolObstacle) {
		if plan.room = min(plan.room, room); room <= 0 && plan.obstacle == obstacleNone {
			plan.obstacle = obstacle
		}
	}
	for obstacle, applies := range []bool{obstacleDisabled: p.Disabled, obstacleNoLauncher: p.Launcher == "", obstacleList: p.ListError != "", obstacleStart: hasStartError} {
		if applies {
			limitTo(0, poolObstacle(obstacle))
		}
	}
	limitTo(p.Spec.MaxWorkers-plan.live, obstacleMaxWorkers)
	if hasSlowLaunch { // the cluster is full, so further work goes to other pools
		limitTo(p.Spec.MaxPending-plan.unused, obstacleSlow)
	}
	if p.Spec.MaxPerDay > 0 {
		h := HoursOf(pl.view, p, pl.now)
		limitTo(int(min((p.Spec.MaxPerDay-h.Used-h.Reserved)/dailyShare(p.Spec.TimeLimit), MaxPoolWorkers)), obstacleHours)
	}
	if pl.now < p.FailedAt+p.Backoff {
		limitTo(0, obstacleBackoff)
	} else if p.Backoff > 0 {
		limitTo(1-plan.unused, obstacleBackoff)
	}
}

// isExpected reports whether the worker of a live launch has yet to connect, and may still do so.
func isExpected(l *state.Launch) bool {
	return l.Node == "" && l.StopReason == "" && l.StartError == ""
}

// isRefused reports whether the driver could not start a live launch with the current pool file.
func isRefused(p *state.Pool, l *state.Launch) bool {
	return l.StartError != "" && l.Node == "" && l.CreatedAt >= p.ChangedAt
}

// idleSession returns the session of a launch's worker if it has no work. It is still importing, or
// else it cannot take what is queued, and neither could a new one.
func (pl *poolPlanner) idleSession(l *state.Launch) *state.Session {
	s := workerOf(pl.view, l)
	if s == nil || s.State != state.SessionOpen || s.UnresponsiveSince != 0 {
		return nil
	}
	for range pl.view.Leased(s.ID) {
		return nil
	}
	return s
}

// planPools returns the plans of a workspace's pools by name.
func planPools(v *state.View, workspace string, now int64) map[string]*poolPlan {
	pl := newPoolPlanner(v, workspace, now)
	if w := v.Workspace(workspace); len(pl.pools) > 0 && w != nil && w.State == state.WorkspaceActive && !v.Paused() {
		pl.packQueue()
	}
	plans := map[string]*poolPlan{}
	for _, p := range pl.pools {
		plans[p.Name] = p
	}
	return plans
}

func (pl *poolPlanner) packQueue() {
	var target state.Class
	for c, ok := pl.view.ClassFrom(state.QueuePosition(pl.workspace)); ok && c.Workspace == pl.workspace; {
		if c.Untagged() != target {
			target, pl.skipped = c.Untagged(), 0
		}
		pl.packClass(c)
		next := c.Next()
		if pl.skipped++; pl.skipped >= maxSkippedPerTarget {
			next = c.PositionAfterTarget()
		}
		c, ok = pl.view.ClassFrom(next)
	}
}

// classPacking is the state of packing one class.
type classPacking struct {
	needs   state.Amounts
	pools   []*poolPlan       // those that can run it
	workers []*expectedWorker // those of pools that have room for it
	// hasSession reports that it waits only for a busy node or worker.
	hasSession bool
}

func (pl *poolPlanner) packClass(c state.Class) {
	k := &classPacking{}
	if k.pools, k.needs = pl.poolsFor(c); len(k.pools) == 0 {
		return
	}
	if pl.loadLimits().Closed(c) {
		return
	}
	for _, w := range pl.workers {
		if slices.Contains(k.pools, w.pool) && w.hasRoom(k.needs) {
			k.workers = append(k.workers, w)
		}
	}
	k.hasSession = slices.ContainsFunc(query.InstallingWorkers(pl.view, c), func(s *state.Session) bool { return s.Deadline == 0 })
	for head := range pl.view.Lanes(c) {
		k.hasSession = k.hasSession || len(query.CapableSessions(pl.view, head)) > 0 && pl.deadlines.Obstacles(head) == nil
		var skipped []*state.Execution
		for e := head; e != nil && len(skipped) < MaxSkippedPerLane; e = pl.view.NextInLane(e) {
			if pl.pack(k, e) {
				continue
			}
			skipped = append(skipped, e)
			isFull := len(k.workers) == 0 && !slices.ContainsFunc(k.pools, func(p *poolPlan) bool { return p.wanted < p.room || p.blockedSince == 0 })
			if isFull || pl.limits.Closed(c) {
				return
			}
			if pl.skipped++; pl.skipped >= maxSkippedPerTarget {
				break
			}
		}
		if len(skipped) == MaxSkippedPerLane || pl.skipped >= maxSkippedPerTarget {
			pl.planGates(k, skipped)
		}
		if pl.skipped >= maxSkippedPerTarget {
			return
		}
	}
}

func (pl *poolPlanner) planGates(k *classPacking, skipped []*state.Execution) {
	for _, e := range skipped {
		name := pl.limits.FirstFull(e, pl.limits.NamesFor(e))
		for _, p := range k.pools {
			if name != "" && e.BlockedBy == "" && len(e.KeptLimits) == 0 && len(p.toGate) < placement.MaxGatedPerBatch {
				p.toGate = append(p.toGate, gatedExecution{e, name})
			}
		}
	}
}

func (pl *poolPlanner) loadLimits() *placement.Limits {
	if pl.limits == nil {
		pl.limits = placement.NewLimits(pl.view, pl.now)
	}
	return pl.limits
}

// pack finds a worker for an execution, and reports whether there is one.
func (pl *poolPlanner) pack(k *classPacking, e *state.Execution) bool {
	if pl.isBlocked(e) {
		return false
	}
	i := slices.IndexFunc(k.workers, func(w *expectedWorker) bool { return pl.deadlines.Obstacle(w.session, e) == "" })
	if i < 0 {
		w := pl.newWorker(k, e)
		if w == nil {
			return false
		}
		i, k.workers, pl.workers = len(k.workers), append(k.workers, w), append(pl.workers, w)
	}
	w := k.workers[i]
	w.pool.needed[w.launch] = true
	w.slots += 1 / float64(max(1, pl.limits.Shared.SharingOf(pl.view, e).Calls))
	for name, n := range k.needs {
		w.used[name] += n
	}
	if !w.hasRoom(k.needs) {
		k.workers = slices.Delete(k.workers, i, i+1)
	}
	names := pl.limits.NamesFor(e)
	pl.limits.Acquire(e.Workspace, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(e.KeptLimits, name) }))
	for _, s := range pl.limits.Start(e.Workspace, names) {
		pl.limits.Starts[query.LimitKey{Workspace: s.Workspace, Name: s.Name}] = s
	}
	return true
}

// newWorker plans a launch in the first pool that has room, or returns nil.
func (pl *poolPlanner) newWorker(k *classPacking, e *state.Execution) *expectedWorker {
	var full []*poolPlan
	for _, p := range k.pools {
		switch {
		case pl.deadlines.Obstacle(p.model, e) != "":
		case p.wanted >= p.room:
			full = append(full, p)
		case k.hasSession && pl.now-query.WaitingSince(e) < p.Spec.ScaleUpDelay:
		default:
			p.wanted, p.cause = p.wanted+1, cmp.Or(p.cause, e.ID().String())
			return &expectedWorker{pool: p, session: p.model, used: state.Amounts{}}
		}
	}
	for _, p := range full {
		p.blockedSince = min(cmp.Or(p.blockedSince, pl.now), query.WaitingSince(e))
	}
	return nil
}

// isBlocked reports whether a queued execution would not start even on a free worker.
func (pl *poolPlanner) isBlocked(e *state.Execution) bool {
	limits := pl.loadLimits()
	return limits.FirstFull(e, limits.NamesFor(e)) != "" || query.EarlierAttemptAlive(pl.view, e) != ""
}

// poolsFor returns the pools whose workers can run a class, and the resources that it needs.
func (pl *poolPlanner) poolsFor(c state.Class) (pools []*poolPlan, needs state.Amounts) {
	needs, isKnown := poolNeeds(pl.view, c)
	for _, p := range pl.pools {
		if isKnown && !p.Spec.Check && PoolMismatch(p.Pool, c, needs) == "" {
			pools = append(pools, p)
		}
	}
	return pools, needs
}

// poolNeeds returns the resources that a class needs. It returns false if no worker could get its code.
// A pool may have no worker, so the needs come from the nodes, which import all queued code.
func poolNeeds(v *state.View, c state.Class) (needs state.Amounts, ok bool) {
	if state.IsSent(c.Code) {
		code := state.DeployedCode(c.Code)
		deployment, _ := v.DeploymentByCode(c.Workspace, code)
		return query.SentNeeds(c.Code), code == "" || deployment != nil
	}
	for s := range v.SessionsByWorkspace(c.Workspace) {
		if c.Code != "" && s.State != state.SessionLost && s.Serves(c) {
			return query.NeedsOf(s, c), true
		}
	}
	return nil, false
}

// PoolMismatch returns why the workers of a pool cannot run a class, or "". It continues a sentence
// about the pool.
func PoolMismatch(p *state.Pool, c state.Class, needs state.Amounts) string {
	model, required := &state.Session{Node: core.WorkerPrefix, Provides: p.Spec.Provides, Accepts: p.Spec.Accepts}, state.ParseRequires(c.Requires)
	for _, r := range required {
		if !query.Provides(model, r) {
			return "does not provide " + query.FormatRequirement(r)
		}
	}
	if !query.Accepts(model, required) {
		return "accepts only work that requires " + query.FormatRequirements(state.ParseRequires(p.Spec.Accepts.Canonical()))
	}
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		if has := p.Spec.Resources[name]; has < needs[name] {
			return fmt.Sprintf(
				"declares %s in its resources, but %s is needed",
				query.FormatAmount(name, has),
				query.FormatAmount(name, needs[name]),
			)
		}
	}
	if python := PoolPython(p); state.IsSent(c.Code) && python != "" && python != state.SentRuntime(c.Code).Python {
		return "has Python " + python
	}
	return ""
}

// PoolPython returns the Python release of a pool's workers, such as 3.12, or "" if it is unknown.
func PoolPython(p *state.Pool) string {
	python, _ := p.Runtime()
	parts := strings.Split(python, ".")
	return strings.Join(parts[:min(len(parts), 2)], ".")
}
