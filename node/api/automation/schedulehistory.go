package automation

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// Statuses of a due time or a backfill value that has no run.
const statusPending, statusMissing, statusUnknown = "pending", "missing", "unknown"

// statusSkipped is the status of a period that a backfill has found current, or still waiting.
const statusSkipped = "skipped"

// maxScannedTimes is the maximum number of due times that one page covers.
const maxScannedTimes = 30_000

// ScheduleRuns serves the runs and missing times of a schedule, or the values of a backfill.
func ScheduleRuns(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.ScheduleRunsQuery) (*apitype.ScheduleRuns, error) {
	snap, err := s.ReadWorkspace(w, r, params.WorkspaceID)
	if err != nil {
		return nil, err
	}
	v := snap.View
	row := v.Schedule(params.WorkspaceID, params.Name)
	if row == nil || row.Removed {
		return nil, base.NotFound("schedule", params.Name)
	}
	if row.Plan.Each != nil {
		entries, err := backfillEntries(r.Context(), s, v, row)
		return &apitype.ScheduleRuns{Entries: entries}, err
	}
	to, limit := base.CurrentTime(v), int(params.Limit)
	if params.Before > 0 {
		to = min(to, params.Before-1)
	}
	for n := limit; ; n = min(n*30, maxScannedTimes) { // a long gap is only a few entries
		doc, err := schedulePage(r.Context(), s, v, row, to, n, limit)
		if err != nil || doc.Cursor == nil || len(doc.Entries) >= limit || n == maxScannedTimes {
			if err == nil && (doc.Cursor != nil || params.Before > 0) {
				if runs := runs.IndexRuns(r.Context(), s, v, runs.AllRuns(row.Workspace)); !runs.Incomplete && runs.Err == nil {
					doc.RunCount = runs.CountScheduled(row, newScheduleIdentity(v, row).isOfNamesake)
				}
			}
			return doc, err
		}
	}
}

// schedulePage returns about limit entries for the period that has the latest n due times up to
// the time to.
func schedulePage(ctx context.Context, s *base.Service, v *state.View, row *state.Schedule, to int64, n, limit int) (*apitype.ScheduleRuns, error) {
	doc, from := &apitype.ScheduleRuns{Entries: []apitype.ScheduleEntry{}}, int64(0)
	var times []int64
	if timetable, err := schedules.NewTimetable(v, row.Plan); err == nil { // the schedule's document reports the error
		if times = timetable.LatestBetween(max(row.CreatedAt, row.TimingChangedAt)+1, to, n+1); len(times) > n {
			times, from, doc.Cursor = times[:n], times[n-1], new(times[n-1])
		}
	}
	h, err := loadScheduleHistory(ctx, s, v, row, from, to)
	if err != nil {
		return nil, err
	}
	times = slices.AppendSeq(times, maps.Keys(h.runs))
	slices.SortFunc(times, func(a, b int64) int { return cmp.Compare(b, a) })
	for _, at := range slices.Compact(times) {
		entries := h.entries(at)
		if last := len(doc.Entries) - 1; last >= 0 && len(entries) == 1 && extendsGap(doc.Entries[last], entries[0]) {
			doc.Entries[last].At = at
			doc.Entries[last].Count++
		} else if len(doc.Entries) >= limit {
			doc.Cursor = new(doc.Entries[last].At)
			break
		} else {
			for _, entry := range entries {
				entry.At, entry.LastTime, entry.Count = at, formatInZone(at, row.Plan.Zone), 1
				doc.Entries = append(doc.Entries, entry)
			}
		}
	}
	for i := range doc.Entries {
		entry := &doc.Entries[i]
		if entry.Time = formatInZone(entry.At, row.Plan.Zone); entry.Count == 1 {
			entry.LastTime, entry.Count = "", 0
		}
	}
	return doc, nil
}

// extendsGap reports whether two consecutive entries lack a run for the same reason. A gap is never
// too long for one backfill.
func extendsGap(gap, next apitype.ScheduleEntry) bool {
	return gap.RunID == "" && next.RunID == "" && gap.Status == next.Status && gap.Detail == next.Detail && gap.Backfill == next.Backfill &&
		gap.Count < schedules.MaxBackfillValues
}

// scheduleHistory holds what is recorded about a range of a schedule's times.
type scheduleHistory struct {
	row *state.Schedule
	// runs holds the runs of the schedule and of its backfills by scheduled time, newest first.
	runs map[int64][]apitype.ScheduleEntry
	// namesakes holds the times at which a deleted schedule of this name has succeeded with other arguments.
	namesakes map[int64]bool
	// pending maps the times for which a backfill has yet to start a run to its name.
	pending map[int64]string
	// unknownBefore is the time before which runs may be absent because they were not retained.
	unknownBefore int64
	// hasRemovals means that runs of the workspace were removed since the start of the range. A run
	// that a user has deleted leaves no record of its time.
	hasRemovals bool
}

// loadScheduleHistory collects the runs of a schedule whose scheduled times are in [from, to].
func loadScheduleHistory(ctx context.Context, s *base.Service, v *state.View, row *state.Schedule, from, to int64) (*scheduleHistory, error) {
	h := &scheduleHistory{row: row, runs: map[int64][]apitype.ScheduleEntry{}, namesakes: map[int64]bool{}}
	identity := newScheduleIdentity(v, row)
	h.pending = pendingTimes(v, row, identity)
	belongs := func(schedule string, labels state.Labels, at int64) bool {
		return row.HadName(schedule, at) || (schedule != "" && row.HadName(labels[state.BackfillLabel], at))
	}
	type scheduledRun struct {
		apitype.RunSummary
		at            int64
		manual        bool
		argumentsHash uint64
	}
	var scheduled []scheduledRun
	filter, waiting := runs.RunFilter{Workspace: row.Workspace, Module: row.Plan.Module, Target: row.Plan.Target}, runs.NewWaitingRuns(v, row.Workspace)
	oldest := v.Time() + 1 // when the oldest retained run of the workflow was created
	for run := range filter.Live(v) {
		if oldest = min(oldest, run.CreatedAt); belongs(run.Schedule, run.Labels, run.ScheduledAt) && run.ScheduledAt >= from && run.ScheduledAt <= to {
			hash := archive.HashArguments(v.Step(state.StepID{Run: run.ID, Number: 1}).Arguments)
			summary := waiting.Summary(v, run)
			scheduled = append(scheduled, scheduledRun{summary, run.ScheduledAt, run.RequestID != "", hash})
		}
	}
	filter.Since = from // no run is created before its scheduled time
	q, _ := filter.Query(0)
	lookups := schedules.MaxBackfillValues
	for run, err := range s.Archive.Each(ctx, v, q) {
		if err != nil {
			return nil, err
		}
		if oldest = min(oldest, run.CreatedAt); !belongs(run.Schedule, run.Labels, run.ScheduledAt) {
			continue
		}
		at := run.ScheduledAt
		// Older versions listed runs without their scheduled time. Reading it is slow, so it is only
		// done for runs that were created in or soon after the range.
		if at == 0 && lookups > 0 && run.CreatedAt <= to+row.Delay()+max(row.Plan.CatchUp, schedules.DefaultCatchUp) {
			lookups--
			withRun, err := s.Archive.WithRun(ctx, v, run.Run)
			if err != nil {
				return nil, err
			}
			if stored := withRun.Run(run.Run); stored != nil {
				at = stored.ScheduledAt
			}
		}
		if at == 0 {
			h.unknownBefore = max(h.unknownBefore, run.CreatedAt+1)
		} else if at >= from && at <= to {
			scheduled = append(scheduled, scheduledRun{runs.NewRunSummary(*run), at, run.Manual, run.ArgumentsHash})
		}
	}
	slices.SortFunc(scheduled, func(a, b scheduledRun) int { return cmp.Compare(b.CreatedAt, a.CreatedAt) })
	for _, run := range scheduled {
		if identity.isOfNamesake(run.CreatedAt, run.argumentsHash) {
			h.namesakes[run.at] = h.namesakes[run.at] || run.Status == runs.StatusCompleted
			continue
		}
		entry := apitype.ScheduleEntry{RunID: run.RunID, Status: run.Status, Detail: run.Error, Manual: run.manual}
		if !row.HadName(run.Schedule, run.at) {
			entry.Backfill = run.Schedule
		}
		h.runs[run.at] = append(h.runs[run.at], entry)
	}
	return h, noteRemovals(ctx, s, v, h, q, oldest)
}

// noteRemovals records which times the history may no longer cover. q selects the archived runs of
// the range, and oldest is the creation time of the oldest run found so far. Retention removes the
// oldest runs of a workflow first, so the times after a retained run are covered.
func noteRemovals(ctx context.Context, s *base.Service, v *state.View, h *scheduleHistory, q archive.Query, oldest int64) error {
	removedUntil := cmp.Or(v.Workspace(q.Workspace).ForgottenUntil, -1)
	for pack := range v.PacksByWorkspace(q.Workspace) {
		if pack.Removed != "" {
			removedUntil = max(removedUntil, cmp.Or(pack.Last, v.Time())) // an empty pack has no times
		}
	}
	if h.hasRemovals = removedUntil >= q.Since; !h.hasRemovals {
		return nil
	}
	q.Before, q.Since, q.Limit = max(q.Since, 1), 0, 1
	earlier, err := s.Archive.List(ctx, v, q)
	if len(earlier) == 0 {
		h.unknownBefore = max(h.unknownBefore, min(oldest, removedUntil+1))
	}
	return err
}

// pendingTimes maps the times for which a backfill of a schedule has yet to start a run to its name.
func pendingTimes(v *state.View, row *state.Schedule, identity scheduleIdentity) map[int64]string {
	pending := map[int64]string{}
	for b := range v.Schedules(row.Workspace) {
		if each := b.Plan.Each; each != nil && row.HadName(each.Schedule, b.CreatedAt) {
			if identity.isOfNamesake(b.CreatedAt, newScheduleIdentity(v, b).argumentsHash) {
				continue
			}
			for n := range each.Values {
				if isPendingValue(b, n) {
					pending[schedules.BackfillTime(each, n)] = b.Name
				}
			}
		}
	}
	return pending
}

func isPendingValue(b *state.Schedule, n int) bool {
	return n >= b.Started || slices.Contains(b.Waiting, int64(n))
}

// entries returns the pending and started runs for a time, or one entry that explains why there
// are none.
func (h *scheduleHistory) entries(at int64) (entries []apitype.ScheduleEntry) {
	if backfill := h.pending[at]; backfill != "" {
		entries = append(entries, apitype.ScheduleEntry{Status: statusPending, Backfill: backfill})
	}
	if entries = append(entries, h.runs[at]...); len(entries) == 0 {
		status, detail := h.explainAbsence(at)
		entries = append(entries, apitype.ScheduleEntry{Status: status, Detail: detail})
	}
	return entries
}

// explainAbsence returns the status of a due time that has no run, and the reason if it is known.
func (h *scheduleHistory) explainAbsence(at int64) (status, detail string) {
	s := h.row
	for _, gap := range s.Gaps {
		if gap.First <= at && at <= gap.Last && gap.IsDismissed {
			return statusMissing, "dismissed"
		}
	}
	for _, o := range s.History {
		switch {
		case o.At == at && o.Run != "":
			return statusUnknown, "the record of run " + o.Run + " was removed"
		case o.At == at || o.At < at && at < o.Before:
			return statusMissing, "skipped: " + o.Skipped
		}
	}
	for _, gap := range s.Gaps {
		if gap.First <= at && at <= gap.Last && gap.Merged == 0 {
			return statusMissing, "skipped: " + gap.Skipped
		}
	}
	switch isUndecided := s.Due > 0 && at >= s.Due; {
	case s.Paused && isUndecided:
		return statusMissing, "skipped: paused"
	case s.Paused && slices.Contains(s.Waiting, at):
		return statusPending, "waiting for the schedule to be resumed"
	case slices.Contains(s.Waiting, at):
		return statusPending, "waiting for the previous run to finish"
	case isUndecided:
		return statusPending, ""
	case at < h.unknownBefore:
		return statusUnknown, "the history does not go back this far"
	case at > s.CreatedAt && at <= s.TimingChangedAt:
		return statusUnknown, "the schedule had other times then"
	}
	return statusMissing, ""
}

// backfillEntries returns the values of a backfill with their latest runs. The outcomes come from
// the backfill's row, which outlives the runs.
func backfillEntries(ctx context.Context, s *base.Service, v *state.View, row *state.Schedule) ([]apitype.ScheduleEntry, error) {
	each, waiting := row.Plan.Each, runs.NewWaitingRuns(v, row.Workspace)
	entries := make([]apitype.ScheduleEntry, 0, len(each.Values))
	archivedFailures := map[string]*apitype.ScheduleEntry{}
	for n := range each.Values {
		if each.Periods != nil && each.Periods[n].When == state.RunTriggered {
			continue
		}
		entries = append(entries, apitype.ScheduleEntry{})
		entry := &entries[len(entries)-1]
		if entry.At = schedules.BackfillTime(each, n); entry.At > 0 {
			entry.Time = formatInZone(entry.At, row.Plan.Zone)
		} else {
			entry.Value = backfillValue(row, n)
		}
		if isPendingValue(row, n) {
			entry.Status = statusPending
			continue
		}
		if entry.Status = runs.StatusCompleted; n < len(row.ValueRuns) {
			entry.RunID = row.ValueRuns[n]
		}
		if i := slices.Index(row.RunIndexes, n); i >= 0 {
			entry.RunID = row.Runs[i]
		} else if slices.Contains(row.Failed, n) {
			entry.Status = runs.StatusFailed
			if each.Periods != nil && each.Periods[n].Problem != "" {
				entry.RunID = ""
				entry.Detail = each.Periods[n].Problem
			}
		} else if each.Periods != nil && entry.RunID == "" {
			entry.Status = statusSkipped
			entry.Detail = "it needed no run of its own"
			continue
		} else {
			// Reading an archived run is slow, and the runs of a backfill usually have equal warnings.
			withRun := v
			if n == 0 && row.Plan.Refresh != nil && entry.RunID != "" {
				var err error
				if withRun, err = s.Archive.WithRun(ctx, v, entry.RunID); err != nil {
					return nil, err
				}
			}
			for e := range withRun.Attempts(state.StepID{Run: entry.RunID, Number: 1}) {
				entry.Detail = strings.Join(e.Warnings, " ")
			}
			continue
		}
		if run := v.Run(entry.RunID); run != nil {
			summary := waiting.Summary(v, run)
			entry.Status, entry.Detail = summary.Status, summary.Error
		} else if entry.RunID != "" {
			entry.Detail, archivedFailures[entry.RunID] = "the record of the run was removed", entry
		}
	}
	if len(archivedFailures) == 0 {
		return entries, nil
	}
	q := archive.Query{Workspace: row.Workspace, Since: row.CreatedAt}
	if each.Periods == nil {
		q.Module = row.Plan.Module
		q.Target = row.Plan.Target
	}
	for run, err := range s.Archive.Each(ctx, v, q) {
		if err != nil {
			return nil, err
		}
		if entry := archivedFailures[run.Run]; entry != nil {
			entry.Status, entry.Detail = runs.OutcomeStatus(run.Outcome), run.Error
		}
	}
	return entries, nil
}

// backfillValue returns value n of a backfill as it is shown to users.
func backfillValue(s *state.Schedule, n int) json.RawMessage {
	if at := schedules.BackfillTime(s.Plan.Each, n); at > 0 {
		return json.RawMessage(`"` + formatInZone(at, s.Plan.Zone) + `"`)
	}
	return json.RawMessage(s.Plan.Each.Values[n])
}

// formatInZone formats a time in RFC 3339 format. It uses UTC if this node does not know the zone.
func formatInZone(ms int64, zone string) string {
	loc, err := timezones.Load(zone)
	if err != nil {
		loc = time.UTC
	}
	return time.UnixMilli(ms).In(loc).Format(time.RFC3339Nano)
}
