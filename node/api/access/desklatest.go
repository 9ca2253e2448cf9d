package access

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// mayViewLatest reports whether a workflow shares its latest scheduled result with the caller.
func mayViewLatest(access base.Scope, v *state.View, workspace, module, target string) bool {
	if _, err := access.Workspace(v, workspace); err != nil {
		return false
	}
	f, ok := definition.Lookup(v, workspace, module, target)
	return ok && access.Principal.MayViewLatest(f.Share)
}

// DeskLatest serves the latest scheduled results of a workflow, without the arguments and errors of
// their runs.
func DeskLatest(
	s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.DeskLatestQuery,
) (*apitype.DeskLatest, error) {
	access, v, err := readAsCaller(s, w, r)
	if err != nil {
		return nil, err
	}
	if _, err := access.Workspace(v, params.WorkspaceID); err != nil {
		return nil, err
	}
	if !mayViewLatest(access, v, params.WorkspaceID, params.Module, params.Target) {
		return nil, &apitype.Error{
			Code:    core.CodeNotFound,
			Message: "this report does not exist or is not shared with you",
			Hint:    "ask the person who gave you the URL",
		}
	}
	doc := &apitype.DeskLatest{Reports: []apitype.DeskReport{}}
	row := state.DeskRun{Workspace: params.WorkspaceID, Module: params.Module, Target: params.Target}
	for _, latest := range schedules.LatestRuns(v, row.Workspace, row.Module, row.Target) {
		report, err := loadReport(r.Context(), s, v, row, latest)
		if err != nil {
			return nil, err
		}
		doc.Reports = append(doc.Reports, report)
	}
	slices.SortStableFunc(doc.Reports, func(a, b apitype.DeskReport) int { return strings.Compare(a.Name, b.Name) })
	return doc, nil
}

func readAsCaller(s *base.Service, w http.ResponseWriter, r *http.Request) (base.Scope, *state.View, error) {
	access, err := s.Scope(r)
	if err != nil {
		return access, nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return access, nil, err
	}
	return access, snap.View, nil
}

// loadReport describes a latest run of the workflow in row.
func loadReport(
	ctx context.Context, s *base.Service, v *state.View, row state.DeskRun, latest state.LatestRun,
) (report apitype.DeskReport, err error) {
	report.Name = latest.Schedule
	if strings.Contains(report.Name, "/") { // it is declared in code
		_, report.Name, _ = strings.Cut(report.Name, ":")
	}
	zone, err := timezones.Load(latest.Zone)
	if err != nil {
		zone = time.UTC
	}
	load := func(run string, at int64) (apitype.DeskScheduledRun, error) {
		row.Run = run
		doc, err := loadScheduledRun(ctx, s, v, &row)
		doc.Outdated = doc.Status == runs.StatusCompleted && hasNewInputs(v, &row)
		doc.ScheduledFor = time.UnixMilli(at).In(zone).Format(time.RFC3339)
		return doc, err
	}
	report.Latest, err = load(latest.Run, latest.ScheduledAt)
	if err != nil || latest.Success == "" || latest.Success == latest.Run {
		return report, err
	}
	earlier, err := load(latest.Success, latest.SuccessAt)
	if earlier.Result != nil {
		report.Earlier = &earlier
	}
	return report, err
}

// hasNewInputs reports whether something that a run has used was replaced since.
func hasNewInputs(v *state.View, row *state.DeskRun) bool {
	for p := range v.Periods(row.Workspace, state.TargetHash(row.Module, row.Target)) {
		if p.Run == row.Run {
			return periods.HasNewInputs(periods.NewJudge(v, row.Workspace).Causes(p))
		}
	}
	return false
}

func loadScheduledRun(
	ctx context.Context, s *base.Service, v *state.View, row *state.DeskRun,
) (doc apitype.DeskScheduledRun, err error) {
	v, err = s.Archive.WithRelated(ctx, v, row.Run)
	if err != nil {
		return doc, err
	}
	run, result := newDeskRun(v, row)
	doc = apitype.DeskScheduledRun{RunID: row.Run, Target: row.Target, Status: run.Status}
	if run.Status != runs.StatusCompleted || result == nil || result.Value == nil {
		return doc, nil
	}
	value, err := deskValue(ctx, s, v, result.Value)
	doc.Result = &value
	return doc, err
}

// sharedResult returns the result of a run if DeskLatest shows it to the caller, and otherwise nil.
func sharedResult(s *base.Service, w http.ResponseWriter, r *http.Request, run string) (*apitype.DeskValue, error) {
	access, v, err := readAsCaller(s, w, r)
	if err != nil {
		return nil, err
	}
	workspace := v.RunWorkspace(run)
	isShown := func(latest state.LatestRun) bool { return latest.Run == run || latest.Success == run }
	for series := range v.AllSeries(workspace) {
		isLatest := slices.ContainsFunc(schedules.LatestRuns(v, workspace, series.Module, series.Target), isShown)
		if isLatest && mayViewLatest(access, v, workspace, series.Module, series.Target) {
			doc, err := loadScheduledRun(r.Context(), s, v, &state.DeskRun{Run: run, Workspace: workspace})
			return doc.Result, err
		}
	}
	return nil, nil
}
