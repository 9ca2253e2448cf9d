package placement

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// QueueExplainer explains why placement does not assign queued executions. It is valid for a single
// view of the state.
type QueueExplainer struct {
	view           *state.View
	Limits         *Limits
	capacity       *capacity
	classes        map[state.Class]string
	startEstimates map[query.LimitKey]string    // start times of executions waiting for a rate limit
	contended      map[contentionKey]string     // resource contention, for executions that have no reason in classes
	queues         map[string]*rankedQueue      // by workspace
	orders         map[state.ExecutionID]string // by the head of a lane
	deadlines      *query.Deadlines
	pools          Launcher
	rootLimits     map[state.Class]*RootLimit
}

// Launcher describes the workers that could be started for an execution.
type Launcher interface {
	// CanRun reports whether a new worker could run e.
	CanRun(e *state.Execution) bool
	// WithPools adds those workers to the reason why no session can run e.
	WithPools(e *state.Execution, reason string) string
}

// contentionKey identifies the executions that wait for the same resources.
type contentionKey struct {
	class state.Class
	demandKind
}

// NewQueueExplainer returns a QueueExplainer for the state v.
func NewQueueExplainer(v *state.View, pools Launcher) *QueueExplainer {
	return &QueueExplainer{view: v, classes: map[state.Class]string{}, startEstimates: map[query.LimitKey]string{}, contended: map[contentionKey]string{},
		queues: map[string]*rankedQueue{}, orders: map[state.ExecutionID]string{}, deadlines: query.NewDeadlines(v, v.Time()), pools: pools,
		rootLimits: map[state.Class]*RootLimit{}}
}

// Queued returns the reason why a queued execution cannot start, even with free slots, or "" if it
// is only waiting for a slot.
func (ex *QueueExplainer) Queued(e *state.Execution) string {
	if reason, _ := ex.QueuedReason(e); reason != "" {
		return reason
	}
	c := contentionKey{e.Class(), ex.demand(e).demandKind}
	if _, cached := ex.contended[c]; !cached {
		ex.contended[c], _ = ex.ResourcesInUse(e)
	}
	if ex.contended[c] == "" {
		return ex.ReservedReason(e)
	}
	return ex.contended[c]
}

func (ex *QueueExplainer) QueuedReason(e *state.Execution) (reason, name string) {
	if reason = ex.CachedClassReason(e.Class()); reason == "" {
		reason = ex.timeLimitReason(e)
	}
	if reason != "" && ex.RunsDuringDrain(e) {
		reason = ""
	}
	if reason != "" && !ex.pools.CanRun(e) {
		return ex.pools.WithPools(e, reason), ""
	}
	if ex.Limits == nil {
		ex.Limits = NewLimits(ex.view, ex.view.Time())
	}
	if name := ex.Limits.FirstFull(e, ex.Limits.NamesFor(e)); name != "" {
		if first := ex.Limits.MustFollow(e); first != nil && !ex.Limits.Full(e.Class(), name) {
			return "the limit '" + name + "' is 1, so its tasks start in order, and the first one has not started: see 'coflux why " + first.Run + "'", ""
		}
		return ex.limitReachedReason(e.Workspace, name, slices.Contains(e.KeptLimits, name))
	}
	if alive := query.EarlierAttemptAlive(ex.view, e); alive != "" || reason == "" {
		return alive, ""
	}
	return ex.pools.WithPools(e, reason), ""
}

// RunsDuringDrain reports whether a node accepts an execution even though it is stopping.
func (ex *QueueExplainer) RunsDuringDrain(e *state.Execution) bool {
	w := ex.view.Workspace(e.Workspace)
	return w != nil && w.State == state.WorkspaceActive && !ex.view.Paused() && query.DrainingSessionFor(ex.view, e) != nil
}

// mayAccept reports whether a session may accept an execution, given enough capacity.
func (ex *QueueExplainer) mayAccept(s *state.Session, e *state.Execution) bool {
	if s.State == state.SessionDraining {
		draining := query.DrainingSessionFor(ex.view, e)
		return draining != nil && draining.ID == s.ID
	}
	if filled := query.FilledSession(ex.view, e); filled != nil && filled.Node != s.Node {
		return false
	}
	return s.State == state.SessionOpen && ex.deadlines.Obstacle(s, e) == ""
}

// CachedClassReason is a cached classReason.
func (ex *QueueExplainer) CachedClassReason(c state.Class) string {
	c.BlockedBy = ""
	if _, cached := ex.classes[c]; !cached {
		ex.classes[c] = ex.classReason(c)
	}
	return ex.classes[c]
}

func (ex *QueueExplainer) classReason(c state.Class) string {
	if w := ex.view.Workspace(c.Workspace); w != nil && w.State == state.WorkspacePaused {
		return "the workspace is paused until 'coflux workspaces resume'"
	}
	if backlog.AwaitsMove(ex.view, c) {
		return "the queued runs of its workflow are being moved to the current code, and start when that is done"
	}
	if reason := query.NoSessionReason(ex.view, c); reason != "" {
		return reason + query.UnfitWorkersSuffix(ex.view, c)
	}
	return ""
}

// running returns the executions on the given sessions that are not waiting for others.
func (ex *QueueExplainer) running(sessions []*state.Session) (ids []string) {
	for _, s := range sessions {
		for e := range ex.view.Leased(s.ID) {
			if (e.Result == nil || query.WritesStreams(ex.view, e)) && !query.IsWaiting(ex.view, e.ID()) {
				ids = append(ids, e.ID().String())
			}
		}
	}
	return ids
}

// UnschedulableClass returns the reason why no node can run a class although its workspace is not
// paused, or "" if one can.
func (ex *QueueExplainer) UnschedulableClass(c state.Class) string {
	if w := ex.view.Workspace(c.Workspace); ex.view.Paused() || w != nil && w.State == state.WorkspacePaused {
		return ""
	}
	c.BlockedBy = ""
	if _, cached := ex.classes[c]; !cached {
		ex.classes[c] = ex.classReason(c)
	}
	return ex.classes[c]
}

// timeLimitReason returns a message if only their deadlines keep all sessions from running e, or "".
func (ex *QueueExplainer) timeLimitReason(e *state.Execution) string {
	obstacles := ex.deadlines.Obstacles(e)
	if len(obstacles) == 0 {
		return ""
	}
	return "no worker has enough time for it (--time-limit): " + query.ListWorkers(obstacles) + query.SameNodeSuffix(e.Requires)
}
