package triggers

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// longGracePeriod is how long a workflow may be late if it is running, or has no schedule.
	longGracePeriod = 24 * time.Hour
	// Otherwise it may be late by its interval, within these bounds.
	shortestGracePeriod = time.Minute
	longestGracePeriod  = time.Hour
)

// Unmatched is a period for which only some upstream workflows have succeeded.
type Unmatched struct {
	*state.Period
	// Runs has the successful run of each workflow that has one, and Awaited lists the others.
	Runs    map[string]string
	Awaited []string
	// Since is the log time of the latest success.
	Since int64
	// IsOverdue reports that one of the awaited workflows should have succeeded by now.
	IsOverdue bool
}

// UnmatchedSuccesses returns the periods that a trigger cannot run yet, the latest success first.
func UnmatchedSuccesses(v *state.View, t *state.Trigger, now int64) (list []Unmatched) {
	if !t.Source.All || !followsSuccesses(t) {
		return nil
	}
	j := newJoin(v, t)
	gracePeriods := map[string]int64{}
	for p := range v.UnmatchedPeriods(t) {
		entry := Unmatched{Period: p, Runs: map[string]string{}, Awaited: missingWorkflows(t, p)}
		for _, workflow := range t.Source.What {
			if s := successOf(p, workflow); s != nil {
				entry.Runs[workflow] = s.Run
				entry.Since = max(entry.Since, s.At)
			}
		}
		for _, workflow := range entry.Awaited {
			if gracePeriods[workflow] == 0 {
				gracePeriods[workflow] = j.gracePeriod(workflow).Milliseconds()
			}
			entry.IsOverdue = entry.IsOverdue || now >= j.dueTime(workflow, &entry)+gracePeriods[workflow]
		}
		if len(entry.Awaited) > 0 && len(entry.Runs) > 0 {
			list = append(list, entry)
		}
	}
	slices.SortFunc(list, func(a, b Unmatched) int {
		return cmp.Or(cmp.Compare(b.Since, a.Since), cmp.Compare(b.Time, a.Time), cmp.Compare(b.Arguments, a.Arguments))
	})
	return list
}

// Label returns the name of the period.
func (u *Unmatched) Label() string { return periods.PlaceOf(u.Period).Label }

// HadSuccessSince reports whether a workflow that the period awaits has succeeded for another period
// between a log time and u.Since.
func (u *Unmatched) HadSuccessSince(v *state.View, since int64) bool {
	for p := range v.Periods(u.Workspace, u.Ref().Target) {
		for _, workflow := range u.Awaited {
			if s := successOf(p, workflow); s != nil && s.At >= since && s.At <= u.Since {
				return true
			}
		}
	}
	return false
}

// DescribeUnmatched summarizes a list of periods that is not empty.
func DescribeUnmatched(list []Unmatched) string {
	text := list[0].Label() + " waits for " + strings.Join(list[0].Awaited, ", ")
	switch len(list) {
	case 1:
		return text
	case 2:
		return text + ", and 1 more period waits"
	}
	return fmt.Sprintf("%s, and %d more periods wait", text, len(list)-1)
}

// AwaitedDismissed returns the workflows that a period awaits, and whose own period a user has dismissed.
func AwaitedDismissed(v *state.View, p *state.Period) (workflows []string) {
	t := v.Trigger(p.Workspace, p.Module+"/"+p.Target)
	if t == nil {
		return nil
	}
	j := newJoin(v, t)
	arguments := query.DecodeKeyArguments(p.Arguments)
	for _, workflow := range Awaited(v, p) {
		record := j.recordOf(workflow, p.PeriodKey, arguments)
		if record == nil && p.Unit != "" {
			if source := j.timing().sources[workflow]; source != nil {
				record = j.recordOf(workflow, state.PeriodKey{Time: source.dueIn(p.PeriodKey)}, arguments)
			}
		}
		if record != nil && record.IsDismissed {
			workflows = append(workflows, workflow)
		}
	}
	return workflows
}

// dueTime returns when a workflow should start for an unmatched period. Arguments do not tell which of
// its times that is, so it is the next one.
func (j *join) dueTime(workflow string, entry *Unmatched) int64 {
	source := j.timing().sources[workflow]
	switch {
	case source == nil:
		return entry.Since
	case entry.Unit != "":
		return max(source.dueIn(entry.PeriodKey), entry.Since)
	}
	return max(source.dueAfter(entry.Since), entry.Since)
}

func (j *join) gracePeriod(workflow string) time.Duration {
	source := j.timing().sources[workflow]
	module, target := periods.SplitName(workflow)
	if source == nil || periods.HasUnfinishedRun(j.view, j.trigger.Workspace, module, target) {
		return longGracePeriod
	}
	return min(max(time.Duration(source.interval)*time.Millisecond, shortestGracePeriod), longestGracePeriod)
}

// AwaitedInRound returns the workflows that must succeed before the next run of the latest period that
// has had a round, or nil if no success waits for that.
func AwaitedInRound(v *state.View, t *state.Trigger) []string {
	p := openRound(v, t)
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.Source.What), func(workflow string) bool {
		s := successOf(p, workflow)
		return s != nil && s.IsPending
	})
}

func openRound(v *state.View, t *state.Trigger) *state.Period {
	if t.OpenRound == nil || !t.Source.All {
		return nil
	}
	return v.Period(t.Workspace, state.PeriodRef{Target: targetHash(t.Name()), ID: t.OpenRound.ID()})
}

func isUnmatched(s state.UpstreamSuccess) bool { return s.IsUnmatched }

func hasUnmatched(v *state.View, t *state.Trigger) bool {
	for range v.UnmatchedPeriods(t) {
		return true
	}
	return false
}

// forgetSuccesses discards the successes that wait for others. discardUnmatched removes most of them
// afterwards, because they may not fit in one transaction.
func forgetSuccesses(d *core.Decision, t *state.Trigger) {
	if stored := openRound(&d.View, t); stored != nil {
		p := *stored
		p.Upstream = slices.Clone(p.Upstream)
		for i := range p.Upstream {
			p.Upstream[i].IsPending = false
		}
		periods.Put(d, &p)
	}
	t.OpenRound = nil
	if hasUnmatched(&d.View, t) {
		t.DiscardUntil = d.Now
		t.HasOrphans = true
	}
}

// discardUnmatched removes the forgotten successes of some periods, and reports whether more remain.
func discardUnmatched(d *core.Decision, t *state.Trigger, limit int) (hasMore bool) {
	if t.DiscardUntil == 0 {
		return false
	}
	isForgotten := func(s state.UpstreamSuccess) bool { return s.IsUnmatched && s.At <= t.DiscardUntil }
	var found []*state.Period
	for p := range d.UnmatchedPeriods(t) {
		if !slices.ContainsFunc(p.Upstream, isForgotten) {
			continue
		}
		hasMore = len(found) == limit
		if hasMore {
			break
		}
		found = append(found, p)
	}
	for _, p := range found {
		periods.RemoveSuccesses(d, p, isForgotten)
	}
	if !hasMore {
		t.DiscardUntil = 0
	}
	return hasMore
}

// inheritUnmatched copies the latest unmatched successes of a trigger to its successor, which reads those
// of other periods when it needs them.
func inheritUnmatched(d *core.Decision, from, t *state.Trigger) {
	t.OpenRound = nil
	unmatched := slices.SortedFunc(d.UnmatchedPeriods(from), func(a, b *state.Period) int {
		return cmp.Compare(b.EndedAt, a.EndedAt)
	})
	for _, old := range unmatched[:min(len(unmatched), MaxMovedEvents)] {
		p := &state.Period{
			Workspace: t.Workspace, Module: t.Module, Target: t.Target, PeriodKey: old.PeriodKey,
			EndedAt: d.Now, ScheduledAt: old.ScheduledAt, Zone: old.Zone, Schedule: old.Schedule,
		}
		if stored := d.Period(t.Workspace, p.Ref()); stored != nil {
			p = new(*stored)
		}
		p.Upstream = old.Upstream
		periods.Put(d, p)
	}
}
