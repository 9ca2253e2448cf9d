package schedules

import (
	"reflect"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// DefaultCatchUp is the default maximum age, in milliseconds, at which the latest missed due time
// is still run.
const DefaultCatchUp = 60 * 60 * 1000

// PutSchedule creates or updates a schedule.
type PutSchedule struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect, however
	// late it arrives.
	RequestID       string
	Workspace, Name string
	// Create creates the schedule, and refuses if the name is taken. Otherwise the fields of Plan
	// named in Given are updated.
	Create bool
	Plan   state.Plan
	Given  []string
	Paused bool // start out paused
	// FailedRuns has, by the index of a new backfill's value, an earlier run to resume, or "".
	FailedRuns []string `codec:",omitempty"`
}

// Response names the run that a request has started for a schedule, or else its workspace.
type Response struct {
	WorkspaceID string `codec:"w,omitempty"`
	core.ExecutionResponse
}

// scheduleNamePattern matches the names that users may give a schedule. Names of schedules declared
// in code contain a slash.
var scheduleNamePattern = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}$`)

// CheckScheduleName returns an error unless users may give a schedule this name.
func CheckScheduleName(name string) *core.Error {
	if scheduleNamePattern.MatchString(name) {
		return nil
	}
	return &core.Error{Code: core.CodeBadRequest, Message: "a schedule's name must consist of at most 100 letters, digits, _, - and dots", Details: map[string]string{"name": "invalid"}}
}

func (r *PutSchedule) Decide(d *core.Decision) (Response, error) {
	return withSchedule(d, r.RequestID, r.Workspace, r.Name, func(old *state.Schedule) (string, error) {
		s := &state.Schedule{Workspace: r.Workspace, Name: r.Name, Plan: r.Plan, Paused: r.Paused, CreatedAt: d.Now}
		if r.Paused {
			s.PausedAt, s.PausedBy = d.Now, d.Author()
		}
		if r.Plan.Each != nil && len(r.FailedRuns) <= len(r.Plan.Each.Values) {
			s.ValueRuns = r.FailedRuns
		}
		switch {
		case r.Create && old != nil && !isFinishedPeriodBackfill(old):
			return "", scheduleNameTaken(old, &r.Plan)
		case r.Create:
			if err := CheckScheduleName(r.Name); err != nil {
				return "", err
			}
			if !copiesStoredArguments(d, r.Workspace, r.Plan) {
				s.Plan.Signature = query.RegisteredSignature(&d.View, r.Workspace, r.Plan.Module, r.Plan.Target)
			}
		case old == nil:
			return "", scheduleNotFound(r.Name)
		case old.Declared:
			return "", declaredInCodeError(old, "change it there")
		default:
			*s = *old
			from, to := reflect.ValueOf(r.Plan), reflect.ValueOf(&s.Plan).Elem()
			for i := range from.NumField() {
				if slices.Contains(r.Given, from.Type().Field(i).Name) {
					to.Field(i).Set(from.Field(i))
				}
			}
			if old.Plan.BindsByName() && slices.Contains(r.Given, "Arguments") {
				nameArguments(d, r.Workspace, &s.Plan)
			}
			if slices.Contains(r.Given, "Arguments") || s.Plan.Module != old.Plan.Module || s.Plan.Target != old.Plan.Target {
				s.Plan.Signature = query.RegisteredSignature(&d.View, r.Workspace, s.Plan.Module, s.Plan.Target)
			}
			if s.Plan.Calendar == "" && !slices.Contains(r.Given, "FreeDay") {
				s.Plan.FreeDay = ""
			}
		}
		return "", savePlan(d, s, old)
	})
}

// savePlan writes a schedule with a new or changed plan. If the timing is unchanged, the due time
// is kept. Otherwise no past time becomes due.
func savePlan(d *core.Decision, s, old *state.Schedule) (err error) {
	p := &s.Plan
	if p.Arguments, err = d.ResolveAll(s.Workspace, p.Arguments); err != nil { // so the row keeps their files
		return err
	}
	if p.Overlap == "" {
		p.Overlap = state.OverlapSkip
	}
	if !slices.Contains([]string{state.OverlapSkip, state.OverlapQueue, state.OverlapCancel, state.OverlapAllow}, p.Overlap) {
		return core.Refuse(core.CodeBadRequest, "overlap must be skip, queue, cancel or allow, not %q", p.Overlap)
	}
	if p.CatchUp < state.CatchUpAll || p.Jitter < 0 {
		return core.Refuse(core.CodeBadRequest, "durations cannot be negative")
	}
	if err := query.CheckTags(p.Requires); err != nil {
		return core.Refuse(core.CodeBadRequest, "requires: %s", err)
	}
	if err := core.CheckLabels(p.Labels); err != nil {
		return err
	}
	if err := core.CheckPriority(p.Priority); err != nil {
		return err
	}
	if p.Each != nil {
		err := checkBackfill(p, d.Now)
		if err == nil && old == nil {
			err = d.CheckRefresh(s.Workspace, p.Refresh)
		}
		p.Refresh = query.RefreshSince(p.Refresh, d.Now) // its runs share their new results
		d.Put(s)
		return err
	}
	return planTimes(d, s, old)
}

// planTimes is the part of savePlan that handles due times. Code may name a calendar that is
// created later. Until then its schedule has no due time, which Blocked reports.
func planTimes(d *core.Decision, s, old *state.Schedule) error {
	p := &s.Plan
	if old != nil && !sameTiming(old.Plan, *p) {
		keepGapTimes(s, old.Plan)
	}
	timetable, err := NewTimetable(&d.View, *p)
	if err != nil && s.Declared && core.AsError(err).Code == core.CodeNotFound {
		s.Due, s.Local = 0, ""
		d.Put(s)
		return nil
	}
	if err != nil {
		return err
	}
	if old == nil || old.Removed || !sameTiming(old.Plan, *p) {
		if old != nil {
			s.TimingChangedAt = d.Now
		}
		s.Due = timetable.Next(d.Now)
		s.Local = timetable.Local(s.Due)
		switch {
		case s.Due == 0 && p.Calendar == "":
			return core.Refuse(core.CodeBadRequest, "the schedule %q never fires", p.Cron)
		case s.Due == 0 && !s.Declared:
			return &core.Error{Code: core.CodeBadRequest, Message: "the schedule would never start: " + NeverDueReason(*p), Hint: "move its runs to before or after non-working days, or choose other days"}
		}
	}
	d.Put(s)
	return nil
}

// withSchedule makes a decision about a schedule once per request ID. apply may return the run that
// it started.
func withSchedule(d *core.Decision, requestID, workspace, name string, apply func(*state.Schedule) (run string, err error)) (Response, error) {
	result, err := d.PreviousResponse(requestID)
	if err != nil {
		return Response{}, err
	}
	if result == "" {
		if _, err := d.RequireWorkspace(workspace); err != nil {
			return Response{}, err
		}
		s := d.Schedule(workspace, name)
		if s != nil && s.Removed {
			s = nil
		}
		if result, err = apply(s); err != nil {
			return Response{}, err
		}
		if result == "" {
			result = noRun
		}
		d.StoreResponse(requestID, result)
	}
	if result == noRun {
		return Response{WorkspaceID: workspace}, nil
	}
	run, err := d.ExistingRunResponse(workspace, result, nil)
	return Response{ExecutionResponse: run}, err
}

// noRun is the stored response to a schedule request that started no run.
const noRun = "-"

func scheduleNotFound(name string) *core.Error {
	return &core.Error{Code: core.CodeNotFound, Message: "schedule " + name + " does not exist", Hint: "'coflux schedules list' shows the existing schedules"}
}

func declaredInCodeError(s *state.Schedule, advice string) *core.Error {
	return &core.Error{Code: core.CodeBadRequest, Message: "schedule " + s.Name + " is declared in the code of module " + s.Plan.Module, Hint: advice + "; it can be paused here"}
}

// PauseSchedule pauses or resumes a schedule. Due times during the pause are skipped.
type PauseSchedule struct {
	RequestID, Workspace, Name string // as in PutSchedule
	Resume                     bool
}

func (r *PauseSchedule) Decide(d *core.Decision) (Response, error) {
	return withSchedule(d, r.RequestID, r.Workspace, r.Name, func(old *state.Schedule) (string, error) {
		if old == nil {
			return "", scheduleNotFound(r.Name)
		}
		if old.Paused == !r.Resume {
			return "", nil
		}
		f := newFiring(d, old)
		f.Paused, f.Reason, f.PausedAt, f.PausedBy = !r.Resume, "", 0, ""
		if f.Paused {
			f.PausedAt, f.PausedBy = d.Now, d.Author()
		}
		if r.Resume && f.Due > 0 && f.Due <= d.Now {
			timetable, err := NewTimetable(&d.View, f.Plan)
			if err != nil {
				return "", err
			}
			last := timetable.Latest(f.Due, d.Now)
			local := max(f.Local, timetable.Local(last))
			due := f.Due
			f.advanceDue(timetable, last, local)
			f.skip(due, f.Due, skippedPaused)
		}
		d.Put(&f.Schedule)
		return "", nil
	})
}

// DeleteSchedule removes a schedule. Its runs continue.
type DeleteSchedule struct {
	RequestID, Workspace, Name string // as in PutSchedule
}

func (r *DeleteSchedule) Decide(d *core.Decision) (Response, error) {
	return withSchedule(d, r.RequestID, r.Workspace, r.Name, func(old *state.Schedule) (string, error) {
		switch {
		case old == nil:
			return "", scheduleNotFound(r.Name)
		case old.Declared:
			return "", declaredInCodeError(old, "delete it there")
		}
		d.Delete(old)
		return "", nil
	})
}

// RunSchedule starts a run of a schedule immediately, regardless of other runs. The due times are
// unchanged. For a backfill, it retries the failed runs.
type RunSchedule struct {
	RequestID, Workspace, Name string // as in PutSchedule
}

func (r *RunSchedule) Decide(d *core.Decision) (Response, error) {
	return withSchedule(d, r.RequestID, r.Workspace, r.Name, func(old *state.Schedule) (string, error) {
		if old == nil {
			return "", scheduleNotFound(r.Name)
		}
		f := newFiring(d, old)
		run, err := "", error(nil)
		if f.Plan.Each != nil {
			err = f.retryFailed()
		} else {
			manual := f.newRun(d.Now)
			manual.RequestID = r.RequestID // distinguishes it from the runs for due times
			run, err = f.run(manual)
		}
		if err != nil {
			return "", err
		}
		d.Put(&f.Schedule)
		return run, nil
	})
}
