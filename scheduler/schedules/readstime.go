package schedules

import (
	"cmp"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Find returns the schedule that had a name at a log time, or nil.
func Find(v *state.View, workspace, name string, at int64) *state.Schedule {
	if s := v.Schedule(workspace, name); s != nil {
		return s
	}
	if module, _, isDeclared := strings.Cut(name, "/"); isDeclared {
		for s := range v.DeclaredSchedules(workspace, module) {
			if s.HadName(name, at) {
				return s
			}
		}
	}
	return nil
}

// ScheduleOf returns the schedule whose time a run has, or nil. The run may have it from a backfill, a
// caller or a trigger.
func ScheduleOf(v *state.View, run *state.Run) *state.Schedule {
	name := cmp.Or(run.Schedule, run.OriginSchedule)
	if name == "" || run.ScheduledAt == 0 {
		return nil
	}
	s := Find(v, run.Workspace, cmp.Or(run.Labels[state.BackfillLabel], name), run.ScheduledAt)
	if s != nil && s.Plan.Each != nil {
		s = Find(v, run.Workspace, cmp.Or(s.Plan.Each.Schedule, run.OriginSchedule), run.ScheduledAt)
	}
	if s == nil || s.Plan.Each != nil {
		return nil
	}
	return s
}

// IsRunOf reports whether a run that has the time of a schedule is one of the schedule's own workflow.
func IsRunOf(s *state.Schedule, run *state.Run) bool {
	return run.Schedule != "" && run.Module == s.Plan.Module && run.Target == s.Plan.Target
}

// AwaitsTimeRead reports whether the executions of a run must send ReadTime.
func AwaitsTimeRead(v *state.View, run *state.Run) bool {
	s := ScheduleOf(v, run)
	return s != nil && !s.ReadsTime
}

// ReadTime records that users' code has called scheduled_time(). It is idempotent.
type ReadTime struct {
	Session, Execution string
}

func (r *ReadTime) SessionField() *string { return &r.Session }

func (r *ReadTime) Decide(d *core.Decision) (core.NoResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return core.NoResponse{}, err
	}
	run := d.Run(e.Run)
	if run == nil || e.Workspace != run.Workspace || !AwaitsTimeRead(&d.View, run) {
		return core.NoResponse{}, nil
	}
	f := newFiring(d, ScheduleOf(&d.View, run))
	f.ReadsTime = true
	f.addEarlierGaps(run)
	d.Put(&f.Schedule)
	return core.NoResponse{}, nil
}
