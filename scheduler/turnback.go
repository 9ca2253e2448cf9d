package scheduler

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// TurnBack prepares the tables for a log time that is earlier than the present one (RULES.md 4): nothing in them has happened later than `to`, and what
// was to begin in a while begins in that while. It is false if one entry has no room for all changes. Then they are committed without a new log
// time, and the next call goes on.
func TurnBack(scratch *state.Scratch, now, to int64, random *rand.Rand) (whole bool, err error) {
	try := func(decide func(*decision) error) bool {
		err = scratch.Try(func(tx *state.Tx) error {
			return decide(&decision{Tx: tx, now: now, random: random, sizes: Sizes{}.orDefault(), formats: scratch.Formats()})
		})
		return err == nil
	}
	for _, a := range slices.Collect(scratch.View().Alerts()) { // what has ended is not found by its time afterwards
		if !try(func(d *decision) error { return d.lookFor(a, nil, true) }) {
			return false, unlessFull(err)
		}
	}
	t := turned{scratch.View(), now, to, map[string][]state.Outcome{}}
	for row := range scratch.View().Rows() {
		if run, ok := row.(*state.Run); ok && run.Schedule != "" && run.Parent == "" && run.ScheduledAt > to {
			of := run.Workspace + " " + run.Schedule
			t.started[of] = append(t.started[of], state.Outcome{At: run.ScheduledAt, Run: run.ID, DecidedAt: to - 1})
		}
	}
	for row := range scratch.View().Rows() {
		if next, changed := t.row(row); changed && !try(func(d *decision) error { d.Put(next); return nil }) {
			return false, unlessFull(err)
		}
	}
	return true, nil
}

func unlessFull(err error) error {
	if errors.Is(err, state.ErrBatchFull) {
		return nil
	}
	return err
}

// turned changes rows for an earlier log time.
type turned struct {
	*state.View
	now, to int64
	// started are the runs that schedules have started for later due times, by workspace and schedule.
	started map[string][]state.Outcome
}

func (t turned) row(old state.Row) (state.Row, bool) {
	last := t.to - 1 // alerts have seen what has happened before t.to
	if _, ok := old.(*state.Alert); ok {
		last = t.to
	}
	next, changed := state.NotAfter(old, last)
	switch row := next.(type) {
	case *state.Execution:
		before := old.(*state.Execution)
		planned := before.Step == 1 && before.Attempt == 1 && t.Run(before.Run) != nil && t.Run(before.Run).ScheduledAt > 0
		if before.CreatedAt > t.to && !planned && before.ExecuteAfter > t.to { // otherwise a right clock has said when
			row.ExecuteAfter, changed = t.soon(before.ExecuteAfter), true
		}
	case *state.Served:
		changed = clamp(&row.At, t.to) || changed
	case *state.Deployment:
		row.Versions = slices.Clone(row.Versions)
		for i := range row.Versions {
			changed = clamp(&row.Versions[i].At, t.to) || changed
		}
	case *state.Input:
		if r := row.Response; r != nil && r.CreatedAt > t.to {
			answered := *r
			answered.CreatedAt = t.to
			row.Response, changed = &answered, true
		}
	case *state.Gate:
		changed = clamp(&row.Opens, t.to) || changed // it is looked at again
	case *state.Starts:
		row.Counts = slices.Clone(row.Counts)
		for i := range row.Counts {
			changed = clamp(&row.Counts[i].At, t.to) || changed
		}
	case *state.Schedule:
		changed = t.schedule(row) || changed
	}
	return next, changed
}

// soon is what was to happen after the present log time, in the same while from the earlier one on.
func (t turned) soon(at int64) int64 { return t.to + max(at-t.now, 0) }

func clamp(at *int64, to int64) bool {
	later := *at > to
	*at = min(*at, to)
	return later
}

// schedule goes on with the due times after the earlier log time. Those for which a run was started are not decided again (firing.started), as far as the
// schedule or the table of runs remembers them. That others were missed is taken back, because they have not come yet.
func (t turned) schedule(s *state.Schedule) (changed bool) {
	since := t.to - s.Delay()
	s.Past = slices.DeleteFunc(slices.Clone(s.Past), func(o state.Outcome) bool {
		early := o.Skipped == skippedMissed && o.DecidedAt >= t.to && max(o.At, o.Before) > since
		changed = changed || early
		return early
	})
	for i := range s.Past {
		changed = clamp(&s.Past[i].DecidedAt, t.to-1) || changed
	}
	table, err := NewTimetable(t.View, s.Plan)
	if err != nil || s.Due == 0 || s.Plan.Each != nil {
		return changed
	}
	next := table.Next(since)
	if next >= s.Due {
		return changed
	}
	s.Due, s.Local = next, table.Local(next)
	s.Waiting = slices.DeleteFunc(slices.Clone(s.Waiting), func(at int64) bool { return at > since })
	for _, o := range t.started[s.Workspace+" "+s.Name] {
		if !slices.ContainsFunc(s.Past, func(known state.Outcome) bool { return known.Run == o.Run }) {
			s.Past = append(s.Past, o)
		}
	}
	slices.SortStableFunc(s.Past, func(a, b state.Outcome) int { return cmp.Compare(a.At, b.At) })
	return true
}
