package pools

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file connects launches to the sessions of their workers.

// workerOf returns the session of a launch's worker, or nil if it has none.
func workerOf(v *state.View, l *state.Launch) *state.Session {
	if l.Node == "" {
		return nil
	}
	for s := range v.SessionsByNode(l.Node) {
		if s.State != state.SessionLost {
			return s
		}
	}
	return nil
}

// LaunchCalls returns the number of executions that were assigned to the worker of a launch.
func LaunchCalls(v *state.View, l *state.Launch) int {
	if s := workerOf(v, l); s != nil && l.Outcome == "" {
		if t := v.Tally(s.ID); t != nil {
			return l.Calls + t.Executions
		}
	}
	return l.Calls
}

// AdmitWorker binds the launch whose token opens a session to that worker. It refuses any other
// worker, so a job that the engine has duplicated or restarted exits.
func AdmitWorker(d *core.Decision, node, workspace string) error {
	if d.Requester == nil {
		return nil
	}
	old := d.LaunchByToken(d.Requester.Token)
	switch {
	case old == nil:
		return nil
	case old.Node != "" && old.Node != node || old.Workspace != workspace:
		return core.Refuse(core.CodeForbidden, "the token of launch %s admits only its first worker, in the pool's workspace", old.WorkerName())
	case old.StopReason != "":
		return core.Refuse(core.CodeForbidden, "launch %s was cancelled, because %s", old.WorkerName(), old.StopReason)
	}
	l := *old
	if l.Node == "" {
		l.Node = node
		l.ConnectedAt = d.Now
		expireToken(d, &l, l.TimeLimit+ExitGracePeriod)
	}
	l.ClosedAt, l.UnneededSince, l.Missing = 0, 0, 0
	markStarted(&l, d.Pool(l.Workspace, l.Pool))
	d.Put(&l)
	return nil
}

// RecordWorkerEnd keeps what a launch needs to know about a session that is being lost.
func RecordWorkerEnd(d *core.Decision, s *state.Session, reason string) {
	if old := d.LaunchByNode(s.Node); old != nil {
		l := *old
		if noteSessionEnd(d, &l, s); l.ClosedAt != 0 {
			l.CloseReason = query.TruncateLine(reason)
		}
		d.Put(&l)
	}
}

func noteSessionEnd(d *core.Decision, l *state.Launch, s *state.Session) {
	if t := d.Tally(s.ID); t != nil {
		l.Calls += t.Executions
	}
	if s.State == state.SessionDraining && !s.Drained && s.UnresponsiveSince == 0 {
		l.ClosedAt = d.Now
		expireToken(d, l, ExitGracePeriod) // the worker still sends its logs
	}
	l.CodeError = codeError(s)
}

// expireToken limits the life of a launch's token, in case no launcher is left to report its end.
func expireToken(d *core.Decision, l *state.Launch, after int64) {
	if old := d.Token(l.Token); old != nil && (old.ExpiresAt == 0 || old.ExpiresAt > d.Now+after) {
		t := *old
		t.ExpiresAt = d.Now + after
		d.Put(&t)
	}
}

// ExtendLaunchTokens lets the launches of a workspace use its new name. Running workers still use the
// old one.
func ExtendLaunchTokens(d *core.Decision, w *state.Workspace) {
	for p := range d.Pools(w.ID) {
		for l := range d.LiveLaunches(p) {
			if old := d.Token(l.Token); old != nil && !slices.Contains(old.Workspaces, w.Name) {
				t := *old
				t.Workspaces = append(slices.Clip(t.Workspaces), w.Name)
				d.Put(&t)
			}
		}
	}
}

// codeError returns a reason why a worker cannot load deployed code, or "".
func codeError(s *state.Session) string {
	if s.Report == nil || len(s.Report.Errors) == 0 {
		return ""
	}
	return query.TruncateLine(slices.Min(slices.Collect(maps.Values(s.Report.Errors))))
}

// noteWorker records in the pool what its worker has reported, and that a launch has succeeded.
func (s *poolSync) noteWorker(l *state.Launch) {
	if worker := workerOf(&s.View, l); worker != nil && worker.Report != nil && l.CreatedAt >= s.pool.ChangedAt {
		s.pool.Python, s.pool.Platform = query.TruncateLine(worker.Report.Python), query.TruncateLine(worker.Report.Platform)
	}
	if !l.Used && LaunchCalls(&s.View, l) > 0 {
		l.Used = true
		resetFailures(&s.pool)
	}
}

// SpareSlots returns the slots of the workers that a pool may have in addition to its connected ones.
func SpareSlots(v *state.View, p *state.Pool) int {
	workers := p.Spec.MaxWorkers
	for l := range v.LiveLaunches(p) {
		if s := workerOf(v, l); s != nil && s.State == state.SessionOpen && s.Report != nil {
			workers--
		}
	}
	return max(workers, 0) * p.Spec.Slots
}
