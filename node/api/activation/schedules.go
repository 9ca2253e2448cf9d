package activation

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/text/durations"
)

// Schedules prints and returns the differences between the declared schedules in before and
// after, or nil if there are none.
func (r Reporter) Schedules(
	before Snapshot,
	after map[string]apitype.Schedule,
	resumed []string,
) *apitype.ScheduleChanges {
	changes := &apitype.ScheduleChanges{Added: []string{}, Removed: []string{}, Changed: []string{}}
	renamed := map[string]bool{}
	var started []string // added, and not paused
	for _, name := range slices.Sorted(maps.Keys(after)) {
		s, current := after[name], newSchedule(after[name])
		switch old, existed := before.Schedules[name]; {
		case !s.Declared:
		case !existed && before.Schedules[s.RenamedFrom].Declared && !after[s.RenamedFrom].Declared && !renamed[s.RenamedFrom]:
			changes.Added, renamed[s.RenamedFrom] = append(changes.Added, name), true
			r.printf("schedule renamed: %s to %s, %s", s.RenamedFrom, name, current.Times)
			if s.Paused {
				r.printf("schedule %s is paused: activate it %s", name, r.HowTo("schedules resume "+name))
			}
		case !existed:
			changes.Added = append(changes.Added, name)
			r.printf("schedule %s: %s, %s", addedOrResumed(name, resumed), name, current.Times)
			if s.Paused {
				r.printf("schedule %s starts paused: activate it %s", name, r.HowTo("schedules resume "+name))
			} else {
				started = append(started, name)
			}
		case old.Times != current.Times || old.Every != current.Every:
			changes.Changed = append(changes.Changed, name)
			r.printf("schedule changed: %s, %s", name, current.Times)
		case old.Arguments != current.Arguments:
			changes.Changed = append(changes.Changed, name)
			r.printf("schedule changed: %s has new arguments", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before.Schedules)) {
		if _, stillExists := after[name]; !stillExists && before.Schedules[name].Declared {
			changes.Removed = append(changes.Removed, name)
			if renamed[name] {
				continue
			}
			r.printf("schedule removed: %s, %s", name, before.Schedules[name].Times)
			if before.Schedules[name].Paused && len(started) > 0 {
				r.warnf("%s was paused. If %s replaces it, pause that %s", name, strings.Join(started, " or "), r.HowTo("schedules pause NAME"))
			}
		}
	}
	if len(changes.Added)+len(changes.Removed)+len(changes.Changed) == 0 {
		return nil
	}
	return changes
}

// DeclaredTimes describes when a schedule is due.
func DeclaredTimes(s apitype.Schedule) (text string) {
	if s.Cron != nil {
		text = *s.Cron + " (" + s.Timezone + ")"
	} else if s.Every != nil {
		text = "every " + durations.Format(*s.Every)
	}
	if s.Calendar != "" {
		text += ", calendar " + s.Calendar
	}
	return text
}

// BlockedSchedules warns about the schedules that cannot start, once for each reason.
func (r Reporter) BlockedSchedules(schedules map[string]apitype.Schedule) {
	byReason := map[string][]string{}
	for name, s := range schedules {
		if s.Blocked != "" {
			byReason[s.Blocked] = append(byReason[s.Blocked], name)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		names, others := byReason[reason], ""
		if len(names) > 1 {
			others = fmt.Sprintf(" and %d more", len(names)-1)
		}
		r.warnf("schedule %s%s cannot start: %s", slices.Min(names), others, reason)
	}
}
