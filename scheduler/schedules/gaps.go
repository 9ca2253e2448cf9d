package schedules

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file maintains the gaps of a schedule that reads its time.

const (
	// maxGaps is the number of gaps that a schedule keeps apart.
	maxGaps = 100
	// skippedPaused is the skip reason for the due times during a pause.
	skippedPaused = "paused"
)

// IsMissed reports whether a skip reason raises a missed alert for every schedule.
func IsMissed(reason string) bool {
	return reason == SkippedMissed || strings.HasPrefix(reason, SkippedMismatch)
}

// addGap records the due times of an outcome as missing, unless they have a run or needed none.
func (f *firing) addGap(o state.Outcome) {
	if !f.ReadsTime || slices.Contains([]string{"", skippedPaused, skippedHoliday, SkippedMoved}, o.Skipped) {
		return
	}
	timetable, err := NewTimetable(&f.View, f.Plan)
	if err != nil {
		timetable = nil // the first time is still recorded
	}
	gap := state.Gap{First: o.At, Last: o.At, Skipped: query.TruncateLine(o.Skipped), OpenedAt: o.DecidedAt}
	if timetable != nil && o.Before > o.At {
		gap.Last = timetable.Latest(o.At, o.Before-1)
	}
	if slices.ContainsFunc(f.Gaps, func(g state.Gap) bool { return g.First <= gap.First && gap.Last <= g.Last }) {
		return
	}
	f.Gaps = append(slices.Clone(f.Gaps), gap)
	slices.SortStableFunc(f.Gaps, func(a, b state.Gap) int { return cmp.Compare(a.First, b.First) })
	i := slices.Index(f.Gaps, gap)
	for _, left := range []int{i, i - 1} {
		if left >= 0 && left+1 < len(f.Gaps) && areConsecutive(timetable, f.Gaps[left], f.Gaps[left+1]) {
			f.Gaps[left].Last = f.Gaps[left+1].Last
			f.Gaps[left].OpenedAt = min(f.Gaps[left].OpenedAt, f.Gaps[left+1].OpenedAt)
			f.Gaps = slices.Delete(f.Gaps, left+1, left+2)
		}
	}
	f.limitGaps()
}

func areConsecutive(timetable *Timetable, a, b state.Gap) bool {
	canGrow := func(g state.Gap) bool { return !g.IsDismissed && g.Timing == nil && g.Merged == 0 }
	return timetable != nil && canGrow(a) && canGrow(b) && timetable.Next(a.Last) == b.First
}

// addEarlierGaps records the times that were skipped before a run has first read its time.
func (f *firing) addEarlierGaps(reader *state.Run) {
	outcomes := slices.Clone(f.History)
	timetable, err := NewTimetable(&f.View, f.Plan)
	if err == nil && len(outcomes) >= MaxScheduleHistory && outcomes[0].Skipped == skippedOverlap {
		// The run has blocked more times than the history holds.
		isBlocker := slices.Contains(f.Runs, reader.ID) && reader.CreatedAt > f.TimingChangedAt
		if first := timetable.Next(reader.CreatedAt); isBlocker && first > 0 && first < outcomes[0].At {
			outcomes[0].Before = outcomes[0].At + 1
			outcomes[0].At = first
		}
	}
	for _, o := range outcomes {
		if !IsMissed(o.Skipped) { // no alert has reported it yet
			o.DecidedAt = f.Now
		}
		if o.At <= f.TimingChangedAt { // the other times of its range are unknown
			o.Before = 0
		}
		f.addGap(o)
	}
	if len(f.Gaps) == 0 {
		return
	}
	key := PeriodKey(&f.View, &f.Schedule, 0)
	for p := range f.Periods(f.Workspace, state.TargetHash(f.Plan.Module, f.Plan.Target)) {
		if p.Run != "" && p.Arguments == key.Arguments {
			f.fillGap(p.Time)
		}
	}
	for run := range f.RunsByTarget(f.Workspace, f.Plan.Module, f.Plan.Target, 0, "") {
		if f.HadName(run.Labels[state.BackfillLabel], run.ScheduledAt) {
			f.fillGap(run.ScheduledAt)
		}
	}
}

// limitGaps forgets dismissed gaps, and then merges the oldest ones, until few enough are left.
func (f *firing) limitGaps() {
	for len(f.Gaps) > maxGaps {
		if i := slices.IndexFunc(f.Gaps, func(g state.Gap) bool { return g.IsDismissed }); i >= 0 {
			f.Gaps = slices.Delete(f.Gaps, i, i+1)
			continue
		}
		f.Gaps[0].Merged = CountGap(&f.View, &f.Schedule, f.Gaps[0]) + CountGap(&f.View, &f.Schedule, f.Gaps[1])
		f.Gaps[0].Last = max(f.Gaps[0].Last, f.Gaps[1].Last)
		f.Gaps = slices.Delete(f.Gaps, 1, 2)
	}
}

// keepGapTimes stores the old timing in the gaps of a schedule whose timing changes.
func keepGapTimes(s *state.Schedule, old state.Plan) {
	s.Gaps = slices.Clone(s.Gaps)
	for i, gap := range s.Gaps {
		if gap.Timing == nil && gap.First < gap.Last {
			s.Gaps[i].Timing = &state.Timing{
				Cron: old.Cron, Every: old.Every, Zone: old.Zone, Calendar: old.Calendar, FreeDay: old.FreeDay,
			}
		}
	}
}

// FillGap records that a run has started for a due time of a schedule, so that it is no longer missing.
// It writes that schedule's row.
func FillGap(d *core.Decision, workspace, schedule string, at int64) {
	s := Find(&d.View, workspace, schedule, at)
	if s == nil || len(s.Gaps) == 0 {
		return
	}
	f := newFiring(d, s)
	f.fillGap(at)
	if f.changed {
		d.Put(&f.Schedule)
	}
}

func (f *firing) fillGap(at int64) {
	f.changeGaps(at, at, func(g state.Gap) []state.Gap {
		if g.Merged > 0 { // it is unknown whether the time is one of them
			return []state.Gap{g}
		}
		return nil
	})
}

// changeGaps replaces the part of each gap that is in [from, to].
func (f *firing) changeGaps(from, to int64, replace func(state.Gap) []state.Gap) {
	overlaps := func(g state.Gap) bool { return g.First <= to && from <= g.Last }
	if !slices.ContainsFunc(f.Gaps, overlaps) {
		return
	}
	var gaps []state.Gap
	for _, gap := range f.Gaps {
		if !overlaps(gap) {
			gaps = append(gaps, gap)
			continue
		}
		var parts []state.Gap
		before, inside, after := f.splitGap(gap, from, to)
		if inside == nil {
			parts = []state.Gap{gap}
		} else {
			parts = slices.Concat(before, replace(*inside), after)
		}
		for i := 1; i < len(parts); i++ {
			parts[i].OpenedAt = 0 // one alert covers all
		}
		gaps = append(gaps, parts...)
	}
	f.Gaps = gaps
	f.changed = true
	f.limitGaps()
}

// splitGap divides a gap at the bounds of an overlapping range. inside is nil if it has no time in the
// range, or has merged times that the range covers only in part.
func (f *firing) splitGap(gap state.Gap, from, to int64) (before []state.Gap, inside *state.Gap, after []state.Gap) {
	if from <= gap.First && gap.Last <= to {
		return nil, &gap, nil
	}
	if gap.Merged > 0 {
		return nil, nil, nil
	}
	timetable := gapTimetable(&f.View, &f.Schedule, gap)
	next := func(after int64) int64 { return min(cmp.Or(timetable.Next(after), gap.Last), gap.Last) }
	part := gap
	if from > gap.First {
		part.First = next(from - 1)
		before = []state.Gap{gap}
		before[0].Last = timetable.Latest(gap.First, from-1)
	}
	if part.First > to {
		return nil, nil, nil
	}
	if to < gap.Last {
		part.Last = timetable.Latest(part.First, to)
		after = []state.Gap{gap}
		after[0].First = next(to)
	}
	return before, &part, after
}

// DismissMissing marks the missing times of a schedule in [From, To] as dealt with. It is idempotent.
type DismissMissing struct {
	Workspace, Name string
	// From and To are in milliseconds. 0 means no limit.
	From, To int64
}

func (r *DismissMissing) Decide(d *core.Decision) (core.NoResponse, error) {
	s := d.Schedule(r.Workspace, r.Name)
	if s == nil || s.Removed {
		return core.NoResponse{}, scheduleNotFound(r.Name)
	}
	f := newFiring(d, s)
	f.changeGaps(r.From, cmp.Or(r.To, math.MaxInt64), func(g state.Gap) []state.Gap {
		g.IsDismissed = true
		return []state.Gap{g}
	})
	if f.changed {
		d.Put(&f.Schedule)
	}
	return core.NoResponse{}, nil
}
