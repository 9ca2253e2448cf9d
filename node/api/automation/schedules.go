package automation

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

func newBackfillDoc(s *state.Schedule) *apitype.Each {
	e := s.Plan.Each
	if e == nil {
		return nil
	}
	doc := &apitype.Each{Schedule: e.Schedule, Argument: e.Name, Total: len(e.Values), AtMost: e.AtMost, Running: len(s.Runs), Failed: []json.RawMessage{}, Refresh: runs.NewRefresh(s.Plan.Refresh)}
	for _, n := range s.Failed {
		doc.Failed = append(doc.Failed, backfillValue(s, n))
	}
	doc.Periods = e.Periods != nil
	for _, item := range e.Periods {
		if item.When == state.RunTriggered {
			doc.Total--
			doc.MayGrow = true
		}
	}
	doc.Done = s.Started - len(s.Waiting) - len(s.Runs) - len(s.Failed)
	return doc
}

// Schedules lists the schedules of a workspace by name, or only the one selected by the name
// parameter.
func Schedules(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.SchedulesQuery) (map[string]apitype.Schedule, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	doc, explainer, waiting, nameFilter := map[string]apitype.Schedule{}, schedules.NewScheduleExplainer(snap.View), runs.NewWaitingRuns(snap.View, workspace), params.Name
	rows, archived := snap.View.Schedules(workspace), archivedStatuses{}
	if nameFilter != "" {
		rows = slices.Values([]*state.Schedule{snap.View.Schedule(workspace, nameFilter)})
	}
	for row := range rows {
		if row != nil && !row.Removed {
			entry := NewScheduleDoc(snap.View, row, explainer)
			addStatuses(ctx, s, snap.View, row, entry.Past, waiting, archived, nameFilter != "")
			doc[row.Name] = entry
		}
	}
	return doc, nil
}

func NewScheduleDoc(v *state.View, s *state.Schedule, explainer *schedules.ScheduleExplainer) apitype.Schedule {
	p := s.Plan
	doc := apitype.Schedule{Module: p.Module, Target: p.Target, Arguments: []apitype.Value{}, Requires: apitype.NormalizeTags(p.Requires), Cron: apitype.OrNil(p.Cron), Every: base.TimeOrNil(p.Every),
		Timezone: cmp.Or(p.Zone, "UTC"), Overlap: p.Overlap, CatchUp: json.RawMessage(strconv.FormatInt(p.CatchUp, 10)), Jitter: p.Jitter, Priority: p.Priority, Labels: p.Labels, Declared: s.Declared, Paused: s.Paused, Reason: apitype.OrNil(s.Reason), PausedAt: s.PausedAt, PausedBy: s.PausedBy,
		Waiting: apitype.OrEmpty(s.Waiting), Past: []apitype.ScheduleOutcome{}, Each: newBackfillDoc(s), Note: schedules.TimingNote(p)}
	doc.ReadsTime = s.ReadsTime
	doc.Missing = base.MissingTimes(v, s)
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
		doc.Next = base.TimeOrNil(s.Due + s.Delay())
	}
	arguments, err := explainer.ScheduleArguments(s)
	if err != nil {
		doc.ArgumentNames = p.Parameters
		if names := p.Signature.Names(); !p.BindsByName() && len(names) >= len(arguments) {
			doc.ArgumentNames = names[:len(arguments)]
		}
	}
	arguments = v.Workflow(s.Workspace, p.Module, p.Target).MaskArguments(doc.ArgumentNames, arguments)
	for i := range arguments {
		a := values.NewValueDoc(v, &arguments[i])
		doc.Arguments = append(doc.Arguments, apitype.Value{
			Type: a.Type, Data: a.Data, Key: a.Key, Size: a.Size, References: fileReferences(a), Masked: a.Masked,
		})
	}
	if _, reason := explainer.UnschedulableRun(s); reason != "" {
		doc.Stranded = &apitype.StrandedRun{RunID: s.Runs[len(s.Runs)-1], Reason: reason}
	}
	for _, o := range s.History {
		doc.Past = append(doc.Past, apitype.ScheduleOutcome{At: o.At, Before: base.TimeOrNil(o.Before), RunID: apitype.OrNil(o.Run), Skipped: apitype.OrNil(o.Skipped)})
	}
	return doc
}

// fileReferences returns the references of a schedule's argument, which are all files.
func fileReferences(argument *apitype.ValueDoc) []apitype.Reference {
	files := []apitype.Reference{}
	for _, reference := range argument.References {
		if file, ok := reference.(apitype.AssetReference); ok {
			files = append(files, apitype.Reference{Type: file.Type, AssetID: file.AssetID, Asset: &file.Asset})
		}
	}
	return files
}

func CreateSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.CreateScheduleRequest) error {
	q := newPutSchedule(b, &req.UpdateScheduleRequest)
	q.Create, q.Paused, q.Plan.Module, q.Plan.Target = true, req.Paused, req.Module, req.Target
	return putSchedule(s, w, r, b, q, &req.UpdateScheduleRequest)
}
func UpdateSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.UpdateScheduleRequest) error {
	q := newPutSchedule(b, req)
	b.Field("paused", &q.Paused) // as in create_schedule, although it is not documented
	if b.Has("namedArguments") && !b.Has("arguments") {
		b.Missing("arguments")
	}
	return putSchedule(s, w, r, b, q, req)
}

// SetSchedule creates a schedule or replaces its plan, in one decision.
func SetSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SetScheduleRequest) (*apitype.SetScheduleResponse, error) {
	if b.Has("each") {
		b.Reject("each", "invalid", "a backfill cannot be replaced: use create_schedule")
	}
	put := newPutSchedule(b, &req.UpdateScheduleRequest)
	put.Create, put.Plan.Module, put.Plan.Target = true, req.Module, req.Target
	if err := bindSchedule(s, r, b, put, &req.UpdateScheduleRequest, true); err != nil {
		return nil, err
	}
	q := &schedules.SetSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Plan: put.Plan, Paused: req.Paused}
	reply, err := s.DecideInWorkspace(w, r, q.Workspace, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.SetScheduleResponse{Change: reply.ScheduleChange, Warning: schedules.TimingNote(q.Plan)}, s.WaitApplied(r.Context(), w)
}

func newPutSchedule(b *fields.Object, req *apitype.UpdateScheduleRequest) *schedules.PutSchedule {
	q := &schedules.PutSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	q.Plan, q.Given = definition.ParsePlan(b, req.ScheduleOptions)
	return q
}

// putSchedule creates a schedule for a registered workflow, or updates an existing schedule.
func putSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, q *schedules.PutSchedule, req *apitype.UpdateScheduleRequest) error {
	if err := bindSchedule(s, r, b, q, req, false); err != nil {
		return err
	}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// bindSchedule validates a request, and adds its arguments and the values of a backfill to q.
func bindSchedule(s *base.Service, r *http.Request, b *fields.Object, q *schedules.PutSchedule, req *apitype.UpdateScheduleRequest, omitsDefaults bool) (err error) {
	sub := &workflows.Submission{Positional: bind.ParseList(b, req.Arguments), Named: map[string]bind.Argument{}, OmitsDefaults: omitsDefaults}
	maps.Copy(sub.Named, bind.ParseNamed(b, req.NamedArguments))
	if q.Create || b.Has("arguments") {
		q.Given = append(q.Given, "Arguments")
	}
	if err := b.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, q.Workspace); err != nil {
		return err
	}
	if slices.Contains(q.Given, "Arguments") {
		if q.Create && b.Has("each") {
			err = workflows.BindBackfill(ctx, s, b, q, sub)
		}
		if err == nil {
			q.Plan.Arguments, err = scheduledArguments(ctx, s, q, sub)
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
		q.FailedRuns = workflows.FailedRunsOfOthers(snap.View, q.Workspace, &q.Plan)
	}
	return nil
}

// scheduledArguments returns the arguments that a schedule passes to its workflow.
func scheduledArguments(ctx context.Context, s *base.Service, q *schedules.PutSchedule, sub *workflows.Submission) (out []state.Value, err error) {
	sub.Workspace, sub.Module, sub.Target = q.Workspace, q.Plan.Module, q.Plan.Target
	if !q.Create {
		snap, err := s.State.Read(ctx, false)
		if err != nil {
			return nil, err
		}
		old := snap.View.Schedule(q.Workspace, q.Name)
		if old == nil {
			return nil, base.NotFound("schedule", q.Name)
		}
		sub.Module, sub.Target = old.Plan.Module, old.Plan.Target
		sub.OmitsDefaults = old.Plan.BindsByName()
	}
	arguments, err := workflows.BindSubmission(ctx, s, sub)
	if err != nil {
		return nil, err
	}
	for _, a := range arguments {
		isNotFile := func(r state.Reference) bool { return r.Kind != state.KindAsset }
		if slices.ContainsFunc(a.Extra.References, isNotFile) || a.RunsCode() {
			const message = "the arguments of a schedule must be plain values or files, " +
				"without handles or objects from other libraries"
			return nil, base.Invalid("arguments", "invalid", message)
		}
		v, err := values.StoreArgument(ctx, s, a)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	return out, nil
}

func PauseSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ScheduleRequest) error {
	q := &schedules.PauseSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func ResumeSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ScheduleRequest) error {
	q := &schedules.PauseSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Resume: true}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func DeleteSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ScheduleRequest) error {
	q := &schedules.DeleteSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// RunSchedule starts a run of a schedule immediately.
func RunSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ScheduleRequest) (*apitype.RunScheduleResponse, error) {
	q := &schedules.RunSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	reply, err := s.DecideInWorkspace(w, r, q.Workspace, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.RunScheduleResponse{RunID: reply.RunID}, nil
}

// ScheduleTimes serves the next due times of a schedule, formatted in its time zone.
func ScheduleTimes(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.ScheduleTimesQuery) (*apitype.ScheduleTimes, error) {
	snap, err := s.ReadWorkspace(w, r, params.WorkspaceID)
	if err != nil {
		return nil, err
	}
	row := snap.View.Schedule(params.WorkspaceID, params.Name)
	if row == nil || row.Removed {
		return nil, base.NotFound("schedule", params.Name)
	}
	if row.Plan.Each != nil {
		return &apitype.ScheduleTimes{Times: []string{}}, nil
	}
	timetable, err := schedules.NewTimetable(snap.View, row.Plan)
	if err != nil {
		return nil, base.Invalid("name", "invalid", base.AsError(err).Message)
	}
	times := []string{}
	for at := max(row.Due, timetable.Next(snap.View.Time())); at > 0 && timetable.Covers(at) && len(times) < int(params.Count); at = timetable.Next(at) {
		times = append(times, timetable.Format(at))
	}
	return &apitype.ScheduleTimes{Times: times}, nil
}
