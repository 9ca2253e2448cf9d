package api

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

func newBackfillDoc(s *state.Schedule) *apitype.Each {
	e := s.Plan.Each
	if e == nil {
		return nil
	}
	doc := &apitype.Each{Schedule: e.Schedule, Argument: e.Name, Total: len(e.Values), AtMost: e.AtMost, Running: len(s.Runs), Failed: []json.RawMessage{}, Refresh: newRefresh(s.Plan.Refresh)}
	for _, n := range s.Failed {
		doc.Failed = append(doc.Failed, backfillValue(s, n))
	}
	doc.Done = s.Started - len(s.Waiting) - len(s.Runs) - len(s.Failed)
	return doc
}

// schedules lists the schedules of a workspace by name, or only the one selected by the name
// parameter.
func (s *Server) schedules(w http.ResponseWriter, r *http.Request, params *apitype.SchedulesQuery) (map[string]apitype.Schedule, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	doc, explainer, waiting, nameFilter := map[string]apitype.Schedule{}, schedules.NewScheduleExplainer(snap.View), newWaitingRuns(snap.View, workspace), params.Name
	rows, archived := snap.View.Schedules(workspace), archivedStatuses{}
	if nameFilter != "" {
		rows = slices.Values([]*state.Schedule{snap.View.Schedule(workspace, nameFilter)})
	}
	for row := range rows {
		if row != nil && !row.Removed {
			entry := newScheduleDoc(snap.View, row, explainer)
			s.addStatuses(ctx, snap.View, row, entry.Past, waiting, archived, nameFilter != "")
			doc[row.Name] = entry
		}
	}
	return doc, nil
}

func newScheduleDoc(v *state.View, s *state.Schedule, explainer *schedules.ScheduleExplainer) apitype.Schedule {
	p := s.Plan
	doc := apitype.Schedule{Module: p.Module, Target: p.Target, Arguments: []apitype.Value{}, Requires: apitype.NormalizeTags(p.Requires), Cron: apitype.OrNil(p.Cron), Every: timeOrNil(p.Every),
		Timezone: cmp.Or(p.Zone, "UTC"), Overlap: p.Overlap, CatchUp: json.RawMessage(strconv.FormatInt(p.CatchUp, 10)), Jitter: p.Jitter, Priority: p.Priority, Labels: p.Labels, Declared: s.Declared, Paused: s.Paused, Reason: apitype.OrNil(s.Reason), PausedAt: s.PausedAt, PausedBy: s.PausedBy,
		Waiting: apitype.OrEmpty(s.Waiting), Past: []apitype.ScheduleOutcome{}, Each: newBackfillDoc(s), Note: schedules.IntervalNote(p)}
	if p.Each != nil {
		doc.Waiting = []int64{} // for a backfill, these are not times
	}
	if n := len(s.FormerNames); n > 0 {
		doc.RenamedFrom = s.FormerNames[n-1].Name
	}
	if p.CatchUp == state.CatchUpAll {
		doc.CatchUp = json.RawMessage(`"all"`)
	}
	if p.Calendar != "" {
		doc.Calendar, doc.FreeDay = p.Calendar, cmp.Or(p.FreeDay, "skip")
	}
	if doc.Blocked = explainer.BlockedSchedule(s); s.Active() && s.Due > 0 && doc.Blocked == "" {
		doc.Next = timeOrNil(s.Due + s.Delay())
	}
	arguments, err := explainer.ScheduleArguments(s)
	if err != nil {
		doc.ArgumentNames = p.Parameters
		if names := p.Signature.Names(); !p.BindsByName() && len(names) >= len(arguments) {
			doc.ArgumentNames = names[:len(arguments)]
		}
	}
	for i := range arguments { // they have no references
		a := newValueDoc(v, &arguments[i])
		doc.Arguments = append(doc.Arguments, apitype.Value{Type: a.Type, Data: a.Data, Key: a.Key, Size: a.Size, References: []apitype.Reference{}})
	}
	if _, reason := explainer.UnschedulableRun(s); reason != "" {
		doc.Stranded = &apitype.StrandedRun{RunID: s.Runs[len(s.Runs)-1], Reason: reason}
	}
	for _, o := range s.History {
		doc.Past = append(doc.Past, apitype.ScheduleOutcome{At: o.At, Before: timeOrNil(o.Before), RunID: apitype.OrNil(o.Run), Skipped: apitype.OrNil(o.Skipped)})
	}
	return doc
}

func (s *Server) createSchedule(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.CreateScheduleRequest) error {
	q := newPutSchedule(b, &req.UpdateScheduleRequest)
	q.Create, q.Paused, q.Plan.Module, q.Plan.Target = true, req.Paused, req.Module, req.Target
	return s.putSchedule(w, r, b, q, &req.UpdateScheduleRequest)
}
func (s *Server) updateSchedule(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.UpdateScheduleRequest) error {
	q := newPutSchedule(b, req)
	b.Field("paused", &q.Paused) // as in create_schedule, although it is not documented
	if b.Has("namedArguments") && !b.Has("arguments") {
		b.Missing("arguments")
	}
	return s.putSchedule(w, r, b, q, req)
}

// setSchedule creates a schedule or replaces its plan, in one decision.
func (s *Server) setSchedule(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SetScheduleRequest) (*apitype.SetScheduleResponse, error) {
	if b.Has("each") {
		b.Reject("each", "invalid", "a backfill cannot be replaced: use create_schedule")
	}
	put := newPutSchedule(b, &req.UpdateScheduleRequest)
	put.Create, put.Plan.Module, put.Plan.Target = true, req.Module, req.Target
	if err := s.bindSchedule(r, b, put, &req.UpdateScheduleRequest, true); err != nil {
		return nil, err
	}
	q := &schedules.SetSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Plan: put.Plan, Paused: req.Paused}
	reply, err := s.decideInWorkspace(w, r, q.Workspace, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.SetScheduleResponse{Change: reply.ScheduleChange}, s.waitApplied(r.Context(), w)
}

func newPutSchedule(b *fields.Object, req *apitype.UpdateScheduleRequest) *schedules.PutSchedule {
	q := &schedules.PutSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	q.Plan, q.Given = definition.ParsePlan(b, req.ScheduleOptions)
	return q
}

// putSchedule creates a schedule for a registered workflow, or updates an existing schedule.
func (s *Server) putSchedule(w http.ResponseWriter, r *http.Request, b *fields.Object, q *schedules.PutSchedule, req *apitype.UpdateScheduleRequest) error {
	if err := s.bindSchedule(r, b, q, req, false); err != nil {
		return err
	}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// bindSchedule validates a request, and adds its arguments and the values of a backfill to q.
func (s *Server) bindSchedule(r *http.Request, b *fields.Object, q *schedules.PutSchedule, req *apitype.UpdateScheduleRequest, omitsDefaults bool) (err error) {
	sub := &submission{positional: bind.ParseList(b, req.Arguments), named: map[string]bind.Argument{}, omitsDefaults: omitsDefaults}
	maps.Copy(sub.named, bind.ParseNamed(b, req.NamedArguments))
	if q.Create || b.Has("arguments") {
		q.Given = append(q.Given, "Arguments")
	}
	if err := b.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, q.Workspace); err != nil {
		return err
	}
	if slices.Contains(q.Given, "Arguments") {
		if q.Create && b.Has("each") {
			err = s.bindBackfill(ctx, b, q, sub)
		}
		if err == nil {
			q.Plan.Arguments, err = s.scheduledArguments(ctx, q, sub)
		}
		if err != nil {
			return err
		}
	}
	if q.Create && q.Plan.Each != nil {
		snap, err := s.State.Read(ctx, false)
		if err != nil {
			return err
		}
		q.FailedRuns = failedRunsOfOthers(snap.View, q.Workspace, &q.Plan)
	}
	return nil
}

// scheduledArguments returns the arguments that a schedule passes to its workflow.
func (s *Server) scheduledArguments(ctx context.Context, q *schedules.PutSchedule, sub *submission) (out []state.Value, err error) {
	sub.Workspace, sub.Module, sub.Target = q.Workspace, q.Plan.Module, q.Plan.Target
	if !q.Create {
		snap, err := s.State.Read(ctx, false)
		if err != nil {
			return nil, err
		}
		old := snap.View.Schedule(q.Workspace, q.Name)
		if old == nil {
			return nil, notFound("schedule", q.Name)
		}
		sub.Module, sub.Target = old.Plan.Module, old.Plan.Target
		sub.omitsDefaults = old.Plan.BindsByName()
	}
	arguments, err := s.bindSubmission(ctx, sub)
	if err != nil {
		return nil, err
	}
	for _, a := range arguments {
		if len(a.Extra.References) > 0 || a.RunsCode() {
			return nil, invalid("arguments", "invalid", "the arguments of a schedule must be plain values, without handles, files or objects from other libraries")
		}
		v, err := s.storeArgument(ctx, a)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	return out, nil
}

func (s *Server) pauseSchedule(w http.ResponseWriter, r *http.Request, req *apitype.ScheduleRequest) error {
	q := &schedules.PauseSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) resumeSchedule(w http.ResponseWriter, r *http.Request, req *apitype.ScheduleRequest) error {
	q := &schedules.PauseSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Resume: true}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) deleteSchedule(w http.ResponseWriter, r *http.Request, req *apitype.ScheduleRequest) error {
	q := &schedules.DeleteSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// runSchedule starts a run of a schedule immediately.
func (s *Server) runSchedule(w http.ResponseWriter, r *http.Request, req *apitype.ScheduleRequest) (*apitype.RunScheduleResponse, error) {
	q := &schedules.RunSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	reply, err := s.decideInWorkspace(w, r, q.Workspace, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.RunScheduleResponse{RunID: reply.RunID}, nil
}

// scheduleTimes serves the next due times of a schedule, formatted in its time zone.
func (s *Server) scheduleTimes(w http.ResponseWriter, r *http.Request, params *apitype.ScheduleTimesQuery) (*apitype.ScheduleTimes, error) {
	snap, err := s.readWorkspace(w, r, params.WorkspaceID)
	if err != nil {
		return nil, err
	}
	row := snap.View.Schedule(params.WorkspaceID, params.Name)
	if row == nil || row.Removed {
		return nil, notFound("schedule", params.Name)
	}
	if row.Plan.Each != nil {
		return &apitype.ScheduleTimes{Times: []string{}}, nil
	}
	timetable, err := schedules.NewTimetable(snap.View, row.Plan)
	if err != nil {
		return nil, invalid("name", "invalid", asError(err).Message)
	}
	times := []string{}
	for at := max(row.Due, timetable.Next(snap.View.Time())); at > 0 && timetable.Covers(at) && len(times) < int(params.Count); at = timetable.Next(at) {
		times = append(times, timetable.Format(at))
	}
	return &apitype.ScheduleTimes{Times: times}, nil
}

// scheduleNotes returns the advice about the schedules that modules declare.
func scheduleNotes(modules []core.ModuleManifest) (notes []string) {
	for _, m := range modules {
		for _, s := range schedules.DeclaredSchedules(m) {
			if note := schedules.IntervalNote(s.Plan); note != "" {
				notes = append(notes, "schedule "+s.Name+": "+note)
			}
		}
	}
	return notes
}
