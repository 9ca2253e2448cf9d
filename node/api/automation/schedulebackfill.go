package automation

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// BackfillSchedule creates a backfill whose values are past due times of a schedule.
func BackfillSchedule(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.BackfillScheduleRequest) (*apitype.ScheduleBackfill, error) {
	if record := base.RequestAuditRecord(r); record != nil {
		record.About["from"], record.About["to"] = req.From, req.To
		if req.DryRun {
			record.About["dryRun"] = "true"
		}
	}
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	v := snap.View
	row := v.Schedule(req.WorkspaceID, req.Name)
	switch {
	case row == nil || row.Removed:
		return nil, base.NotFound("schedule", req.Name)
	case row.Plan.Each != nil:
		return nil, base.Invalid("name", "invalid", req.Name+" is a backfill, which has no scheduled times")
	}
	from, to, err := parseDueRange(req.From, req.To, row.Plan.Zone, base.CurrentTime(v))
	if err != nil {
		return nil, err
	}
	q := newScheduleBackfill(row, req, from, to)
	if old := v.Schedule(q.Workspace, q.Name); old != nil && old.Plan.Each != nil && old.Plan.Each.Fingerprint == q.Plan.Each.Fingerprint {
		return &apitype.ScheduleBackfill{Backfill: q.Name, Exists: true, Summary: "Backfill " + q.Name + " already exists for this range."}, nil
	}
	timetable, err := schedules.NewTimetable(v, row.Plan)
	if err != nil {
		return nil, err
	}
	times, err := timetable.Between(from, min(to, base.CurrentTime(v)))
	if err != nil {
		return nil, err
	}
	if len(times) == 0 {
		return nil, base.Invalid("from", "invalid", fmt.Sprintf("schedule %s has no past times from %s to %s", req.Name, req.From, req.To))
	}
	h, err := loadScheduleHistory(r.Context(), s, v, row, times[0], times[len(times)-1])
	if err != nil {
		return nil, err
	}
	former, err := loadFormerSuccesses(r.Context(), s, v, row, times)
	if err != nil {
		return nil, err
	}
	times, doc := h.selectTimes(v, times, former, req.SkipSucceeded, &q.Plan)
	if q.Plan.Refresh != nil && doc.InProgress > 0 {
		return nil, &apitype.Error{Code: core.CodeBadRequest,
			Message: "cannot refresh this range: it has " + countTimes(doc.InProgress) + " with a run that is queued or in progress, and may use the old results",
			Hint:    "wait for those runs or cancel them, or choose a range without them"}
	}
	doc.Backfill = q.Name
	if req.DryRun || len(times) == 0 {
		return doc, nil
	}
	for _, at := range times {
		q.Plan.Each.Values = append(q.Plan.Each.Values, strconv.FormatInt(at, 10))
		q.FailedRuns = append(q.FailedRuns, h.failedRun(at))
	}
	return doc, s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// newScheduleBackfill returns the request that creates a backfill of a schedule, without its values.
func newScheduleBackfill(row *state.Schedule, req *apitype.BackfillScheduleRequest, from, to int64) *schedules.PutSchedule {
	p := row.Plan
	each := &state.Backfill{Schedule: row.Name, AtMost: 1}
	if req.AtMost != nil {
		each.AtMost = *req.AtMost
	} else if p.Overlap == state.OverlapAllow {
		each.AtMost = workflows.DefaultBackfillRuns
	}
	refresh := workflows.ParseRefresh(req.Refresh)
	// After a change of the schedule, the same request is a new backfill.
	identity := fmt.Appendln(nil, row.Name, from, to, req.SkipSucceeded, refresh != nil, cmp.Or(refresh, &state.Refresh{}).Tasks,
		p.Module, p.Target, p.Cron, p.Every, p.Zone, p.Calendar, p.FreeDay)
	for _, argument := range p.Arguments {
		identity = fmt.Appendf(identity, "%q %s%s\n", argument.Data, argument.BlobKey, schedules.FilesKey(argument))
	}
	digest := sha256.Sum256(identity)
	each.Fingerprint = fmt.Sprintf("%x", digest[:8])
	stem := workflows.NameStem(row.Name)
	name := cmp.Or(req.Backfill, fmt.Sprintf("%.60s-%.10s-%.6s", stem, formatInZone(from, p.Zone), each.Fingerprint))
	return &schedules.PutSchedule{RequestID: req.RequestID, Workspace: row.Workspace, Name: name, Create: true, Plan: state.Plan{
		Module: p.Module, Target: p.Target, Arguments: p.Arguments, ByName: p.ByName, Parameters: p.Parameters, Signature: p.Signature, Requires: p.Requires, Zone: p.Zone,
		Priority: cmp.Or(req.Priority, p.Priority), Labels: p.Labels.With(req.Labels), Each: each, Refresh: refresh}}
}

// parseDueRange returns the first and the last millisecond of a range. Only a range that ends with
// today's date may extend beyond now.
func parseDueRange(fromText, toText, zone string, now int64) (from, to int64, err error) {
	loc, err := timezones.Load(zone)
	if err != nil {
		return 0, 0, base.Invalid("name", "invalid", "this node does not know the time zone "+zone)
	}
	if from, _, err = parseRangeBound("from", fromText, loc, now); err != nil {
		return 0, 0, err
	}
	if _, to, err = parseRangeBound("to", toText, loc, now); err == nil && to < from {
		err = base.Invalid("to", "invalid", fmt.Sprintf("the range ends (%s) before it starts (%s)", toText, fromText))
	}
	return from, to, err
}

// parseRangeBound returns the first and the last millisecond of a past date, or a past time twice.
func parseRangeBound(field, text string, loc *time.Location, now int64) (first, last int64, err error) {
	withT := strings.Replace(text, " ", "T", 1)
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339} {
		at, err := time.ParseInLocation(layout, withT, loc)
		if err != nil {
			continue
		}
		first, last = at.UnixMilli(), at.UnixMilli()
		if layout == time.DateOnly {
			date, _ := time.Parse(layout, withT)
			first, last = startOfDay(date, loc), startOfDay(date.AddDate(0, 0, 1), loc)-1
		}
		switch {
		case first <= 0:
			return 0, 0, base.Invalid(field, "invalid", text+" is too early: scheduled times start after 1970-01-01")
		case first > now:
			return 0, 0, base.Invalid(field, "invalid", fmt.Sprintf("%s is in the future: a backfill runs past times, and it is %s in %s", text, time.UnixMilli(now).In(loc).Format("2006-01-02 15:04"), loc))
		}
		return first, last, nil
	}
	return 0, 0, base.Invalid(field, "invalid", fields.Quote(text)+` is not a valid date: use a format like 2026-03-01 or "2026-03-01 18:30"`)
}

// startOfDay returns the first instant in loc of a date in UTC. time.Date is no substitute: where a
// clock change skips or repeats midnight, its result can be in another day, or too late.
func startOfDay(date time.Time, loc *time.Location) int64 {
	const step = 15 * time.Minute // in all zones, days begin on a quarter hour
	at := date.Add(-15 * time.Hour)
	for at.In(loc).Format(time.DateOnly) < date.Format(time.DateOnly) && at.Before(date.Add(24*time.Hour)) {
		at = at.Add(step)
	}
	return at.UnixMilli()
}

// selectTimes returns the due times for which a backfill starts runs, and a report on the selection.
func (h *scheduleHistory) selectTimes(
	v *state.View, times []int64, former formerSuccesses, skipSucceeded bool, plan *state.Plan,
) (selected []int64, doc *apitype.ScheduleBackfill) {
	doc = &apitype.ScheduleBackfill{}
	var missing, skipped, ofNamesake int
	for _, at := range times {
		entries := h.entriesOrRecord(v, at)
		if former.covered[at] != "" && (entries[0].Status == statusMissing || entries[0].Status == statusUnknown) {
			entries = []apitype.ScheduleEntry{{Status: former.covered[at]}}
		}
		has := func(statuses ...string) bool {
			return slices.ContainsFunc(entries, func(e apitype.ScheduleEntry) bool { return slices.Contains(statuses, e.Status) })
		}
		switch {
		case has(statusPending, runs.StatusQueued, runs.StatusRunning, runs.StatusWaiting):
			doc.InProgress++
			continue
		case has(runs.StatusCompleted):
			// A later failure, as of a refresh, means that the success is no longer good enough.
			if doc.Succeeded++; skipSucceeded && entries[0].Status == runs.StatusCompleted {
				skipped++
				continue
			}
		case h.namesakes[at]:
			ofNamesake++
		case has(statusUnknown), has(statusMissing) && former.hasUnmatched:
			doc.Unknown++
		case has(statusMissing):
			missing++
		}
		selected = append(selected, at)
	}
	doc.Runs, doc.Summary = len(selected), "There is nothing to run."
	switch zone := h.row.Plan.Zone; {
	case len(selected) == 1:
		doc.Summary = "The backfill starts 1 run, for " + formatInZone(selected[0], zone) + "."
	case len(selected) > 1:
		doc.Summary = fmt.Sprintf("The backfill starts %d runs, %d at a time, for the times from %s to %s.", len(selected), plan.Each.AtMost, formatInZone(selected[0], zone), formatInZone(selected[len(selected)-1], zone))
	}
	var warnings []string
	if doc.InProgress > 0 {
		doc.Summary += " It leaves out " + countTimes(doc.InProgress) + " with a run that is queued or in progress."
	}
	if skipped > 0 && plan.Refresh != nil {
		doc.Summary += " It leaves out " + countTimes(skipped) + " that already succeeded, and does not refresh those results."
	} else if skipped > 0 {
		doc.Summary += " It leaves out " + countTimes(skipped) + " that already succeeded."
	}
	if doc.Succeeded > skipped && skipSucceeded {
		warnings = append(warnings, countTimes(doc.Succeeded-skipped)+" failed after an earlier success and will run again, which repeats side effects.")
	} else if doc.Succeeded > skipped {
		warnings = append(warnings, countTimes(doc.Succeeded-skipped)+" already succeeded and will run again, which repeats side effects.")
	}
	if ofNamesake > 0 {
		doc.Summary += " A deleted schedule of this name ran " + countTimes(ofNamesake) + " with other arguments."
	}
	if doc.Unknown > 0 {
		warnings = append(warnings, countTimes(doc.Unknown)+" may have succeeded before: the history does not say, because runs were removed or the schedule has changed.")
	} else if missing > 0 && h.hasRemovals {
		doc.Summary += " Runs of this workspace have been removed since then, and a time whose run was removed counts as missing."
	}
	doc.Warning = strings.Join(warnings, " ")
	return selected, doc
}

// entriesOrRecord is like entries, but knows the outcome of a time whose runs retention has removed.
func (h *scheduleHistory) entriesOrRecord(v *state.View, at int64) []apitype.ScheduleEntry {
	entries := h.entries(at)
	if entries[0].Status != statusUnknown && entries[0].Status != statusMissing {
		return entries
	}
	ref := state.PeriodRef{
		Target: state.TargetHash(h.row.Plan.Module, h.row.Plan.Target),
		ID:     schedules.PeriodKey(v, h.row, at).ID(),
	}
	switch p := v.Period(h.row.Workspace, ref); {
	case p == nil:
		return entries
	case p.Succeeded():
		return []apitype.ScheduleEntry{{Status: runs.StatusCompleted}}
	}
	return []apitype.ScheduleEntry{{Status: runs.StatusFailed}}
}

// failedRun returns the latest run for a time if it has ended without success, or "".
func (h *scheduleHistory) failedRun(at int64) string {
	if latest := h.entries(at)[0]; latest.Status != runs.StatusCompleted {
		return latest.RunID
	}
	return ""
}

func countTimes(n int) string {
	if n == 1 {
		return "1 scheduled time"
	}
	return strconv.Itoa(n) + " scheduled times"
}
