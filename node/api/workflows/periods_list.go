package workflows

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/periods"
)

// listedPeriod is a period with its place in a calendar.
type listedPeriod struct {
	periods.Entry
	place periods.Place
	// first and last are the local minutes that the period covers, such as "2026-01-05T02:00", or "".
	first, last string
	// tiebreaker orders the periods that have the same first minute.
	tiebreaker string
}

func newListedPeriod(entry periods.Entry, place periods.Place) *listedPeriod {
	p := &listedPeriod{Entry: entry, place: place}
	p.tiebreaker = place.Label + " " + periodID(entry.Period)
	if place.Day != "" {
		p.first = place.Day + "T" + cmp.Or(place.Clock, "00:00")
		p.last = place.LastDay() + "T" + cmp.Or(place.Clock, "23:59")
	}
	return p
}

func periodID(p *state.Period) string { return strconv.FormatUint(p.ID(), 16) }

// overlaps reports whether the period has a part in a range of months, days or hours. "" is no bound.
func (p *listedPeriod) overlaps(from, to string) bool {
	if p.first == "" {
		return from == "" && to == ""
	}
	return p.last >= from && p.first[:len(to)] <= to
}

func compareListed(a, b *listedPeriod) int {
	return cmp.Or(strings.Compare(b.first, a.first), strings.Compare(a.tiebreaker, b.tiebreaker))
}

// periodLister lists the periods of the workflows on a board.
type periodLister struct {
	view      *state.View
	workspace string
	board     *periods.Board
	graph     *periods.Graph
	entries   map[string][]periods.Entry // by workflow
}

func newPeriodLister(l *boardLoader) *periodLister {
	return &periodLister{
		view:      l.index.View,
		workspace: l.index.Workspace,
		board:     l.board,
		graph:     l.board.Graph(),
		entries:   map[string][]periods.Entry{},
	}
}

func (l *periodLister) entriesOf(workflow string) []periods.Entry {
	if _, isKnown := l.entries[workflow]; !isKnown {
		l.entries[workflow] = l.board.Entries(periods.SplitName(workflow))
	}
	return l.entries[workflow]
}

// list returns the periods of a workflow, latest first, with the times at which a schedule has not reached it.
func (l *periodLister) list(workflow string) []*listedPeriod {
	var own []*listedPeriod
	for _, entry := range l.entriesOf(workflow) {
		own = append(own, newListedPeriod(entry, periods.PlaceOf(entry.Period)))
	}
	all := slices.Concat(own, l.unreachedTimes(workflow, own))
	slices.SortFunc(all, compareListed)
	return all
}

// unreachedTimes returns the periods of scheduled callers that are missing, or have failed before they
// called a workflow. own has the periods of that workflow.
func (l *periodLister) unreachedTimes(workflow string, own []*listedPeriod) (unreached []*listedPeriod) {
	target := state.TargetHash(periods.SplitName(workflow))
	series := l.view.Series(l.workspace, target)
	if series == nil {
		return nil
	}
	reached := map[int64]bool{}
	for _, p := range own {
		reached[p.ScheduledAt] = true
	}
	isCall := func(use state.Use) bool { return use.Target == target }
	for _, caller := range l.scheduledCallers(workflow, series) {
		lag, hasLag := commonLag(own, l.entriesOf(caller))
		for _, entry := range l.entriesOf(caller) {
			isOpen := entry.Time != 0 && !entry.Succeeded() && !reached[entry.ScheduledAt]
			if !isOpen || slices.ContainsFunc(entry.Uses, isCall) {
				continue
			}
			place := periods.PlaceOf(entry.Period)
			if hasLag {
				day := parseDay(place.Day).Add(-lag).Format(time.DateOnly)
				place = periods.Place{Day: day, Unit: state.UnitDay, Label: day}
			}
			unreached = append(unreached, newListedPeriod(entry, place))
		}
	}
	return unreached
}

// scheduledCallers returns the other workflows whose schedules have led to runs of a workflow.
func (l *periodLister) scheduledCallers(workflow string, series *state.Series) []string {
	return slices.DeleteFunc(l.graph.Downstream(workflow), func(caller string) bool {
		return !slices.ContainsFunc(series.Schedules, func(name string) bool {
			s := l.view.Schedule(l.workspace, name)
			return s != nil && s.Plan.Module+"/"+s.Plan.Target == caller
		})
	})
}

// commonLag returns how long before the date of its scheduled time the day of each period is, if that
// never varies for the times of a caller. A nightly schedule usually passes the previous day.
func commonLag(own []*listedPeriod, caller []periods.Entry) (lag time.Duration, ok bool) {
	times := map[int64]bool{}
	for _, entry := range caller {
		times[entry.ScheduledAt] = true
	}
	for _, p := range own {
		if p.ScheduledAt == 0 || !times[p.ScheduledAt] {
			continue
		}
		due := periods.PlaceOf(&state.Period{PeriodKey: state.PeriodKey{Time: p.ScheduledAt}, Zone: p.Zone})
		difference := parseDay(due.Day).Sub(parseDay(p.place.Day))
		if p.place.Unit != state.UnitDay || (ok && difference != lag) {
			return 0, false
		}
		lag = difference
		ok = true
	}
	return lag, ok
}

func parseDay(day string) time.Time {
	t, _ := time.Parse(time.DateOnly, day) // a place has a valid day, or none
	return t
}

func countPeriods(all []*listedPeriod) (counts apitype.PeriodCounts) {
	byStatus := map[periods.Status]*int{
		periods.Done:      &counts.Done,
		periods.Running:   &counts.Running,
		periods.Failed:    &counts.Failed,
		periods.Missing:   &counts.Missing,
		periods.Outdated:  &counts.Outdated,
		periods.Dismissed: &counts.Dismissed,
	}
	for _, p := range all {
		*byStatus[p.Status]++
	}
	return counts
}
