package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxFormerNames is the number of former names that a schedule retains.
const maxFormerNames = 10

// ListedSchedule is an entry in the list of schedules that a workflow declares.
type ListedSchedule struct {
	Name string     // optional
	Plan state.Plan // without its module and target
}

// Suffix returns what follows module/target in the schedule's name. It does not depend on the
// entry's position in the list.
func (s ListedSchedule) Suffix() string {
	if s.Name != "" {
		return ":" + s.Name
	}
	hash := xxhash.New()
	fmt.Fprint(hash, timingKey(s.Plan))
	for _, a := range s.Plan.Arguments {
		fmt.Fprintln(hash, argumentKey(a))
	}
	return fmt.Sprintf("@%08x", uint32(hash.Sum64()))
}

// DeclaredSchedules returns new rows, without a workspace, for the schedules that a module declares.
func (m ModuleManifest) DeclaredSchedules() (all []*state.Schedule) {
	for _, w := range m.Workflows {
		add := func(suffix string, p state.Plan) {
			p.Module, p.Target = m.Module, w.Name
			all = append(all, &state.Schedule{Name: m.Module + "/" + w.Name + suffix, Plan: p, Declared: true})
		}
		if w.Schedule != nil {
			add("", *w.Schedule)
		}
		for _, s := range w.Schedules {
			add(s.Suffix(), s.Plan)
		}
	}
	return all
}

// declareSchedules adds, updates, renames and removes schedules to match those that the module's
// code declares (RULES.md 7). If paused is set, new schedules start out paused.
func (d *decision) declareSchedules(workspace string, m ModuleManifest, paused bool) error {
	declared, names := m.DeclaredSchedules(), map[string]bool{}
	var added, dropped []*state.Schedule
	for _, s := range declared {
		if hasGivenName(s) && len(s.Name) > maxLabelValueBytes { // the name labels the runs of backfills
			return refuse(CodeBadRequest, "schedule %s: its full name is longer than %d bytes: shorten it", s.Name, maxLabelValueBytes)
		}
		s.Workspace, s.Paused, s.CreatedAt, names[s.Name] = workspace, paused, d.now, true
		if old := d.Schedule(workspace, s.Name); old == nil || old.Removed {
			added = append(added, s)
		}
	}
	for old := range d.DeclaredSchedules(workspace, m.Module) {
		if !old.Removed && !names[old.Name] {
			dropped = append(dropped, old)
		}
	}
	renames := d.matchRenames(added, dropped)
	for _, old := range renames.unmatched {
		s := *old
		s.Removed = true
		d.Put(&s)
	}
	for _, s := range declared {
		if err := d.declareSchedule(s, renames.from[s.Name], renames.pausedLike[s.Name]); err != nil {
			return refuse(CodeBadRequest, "schedule %s: %s", s.Name, asError(err).Message)
		}
	}
	return nil
}

// declareSchedule writes a declared schedule. renamed is its row under another name, and pausedLike
// is a paused schedule that it may replace. Both can be nil.
func (d *decision) declareSchedule(declared, renamed, pausedLike *state.Schedule) error {
	old := cmp.Or(renamed, d.Schedule(declared.Workspace, declared.Name))
	if renamed == nil && old != nil && !old.Removed && samePlan(old.Plan, declared.Plan) {
		return nil
	}
	s := *cmp.Or(old, declared)
	s.Name, s.Plan, s.Removed = declared.Name, declared.Plan, false
	if renamed != nil {
		d.Delete(renamed)
		s.FormerNames = append(slices.Clone(s.FormerNames), state.FormerName{Name: renamed.Name, Until: d.now})
		if len(s.FormerNames) > maxFormerNames {
			s.FormerNames = slices.Delete(s.FormerNames, 1, 2) // the first determines the jitter
		}
	}
	if pausedLike != nil && !s.Paused {
		s.Paused, s.PausedAt, s.Reason = true, d.now, "it may replace "+pausedLike.Name+", which was paused"
	}
	return d.savePlan(&s, old)
}

// scheduleRenames relates the schedules that a version adds, by name, to those that it drops.
type scheduleRenames struct {
	from, pausedLike map[string]*state.Schedule
	unmatched        []*state.Schedule // dropped, and not renamed
}

// matchRenames pairs added schedules with dropped schedules of the same workflow, best match first.
func (d *decision) matchRenames(added, dropped []*state.Schedule) scheduleRenames {
	r := scheduleRenames{from: map[string]*state.Schedule{}, pausedLike: map[string]*state.Schedule{}, unmatched: dropped}
	pair := func(matches func(s, old *state.Schedule) bool) {
		added = slices.DeleteFunc(added, func(s *state.Schedule) bool {
			i := slices.IndexFunc(r.unmatched, func(old *state.Schedule) bool { return matches(s, old) })
			if i >= 0 {
				r.from[s.Name] = r.unmatched[i]
				r.unmatched = slices.Delete(r.unmatched, i, i+1)
			}
			return i >= 0
		})
	}
	pair(func(s, old *state.Schedule) bool {
		return s.Plan.Target == old.Plan.Target && sameArguments(s.Plan, old.Plan) && sameTiming(s.Plan, old.Plan)
	})
	// The other pairs are guesses, so a pause applies to every candidate.
	for _, s := range added {
		for _, old := range r.unmatched {
			if old.Paused && mayBeEdit(s, old) {
				r.pausedLike[s.Name] = old
			}
		}
	}
	// A schedule that is declared again has its own row to continue from.
	added = slices.DeleteFunc(added, func(s *state.Schedule) bool { return d.Schedule(s.Workspace, s.Name) != nil })
	pair(func(s, old *state.Schedule) bool { return mayBeEdit(s, old) && sameTiming(s.Plan, old.Plan) })
	pair(func(s, old *state.Schedule) bool { return mayBeEdit(s, old) && sameArguments(s.Plan, old.Plan) })
	return r
}

// mayBeEdit reports whether two schedules with different names can be versions of one declaration.
func mayBeEdit(a, b *state.Schedule) bool {
	return a.Plan.Target == b.Plan.Target && (!hasGivenName(a) || !hasGivenName(b))
}

// hasGivenName reports whether the code has chosen the name of a declared schedule.
func hasGivenName(s *state.Schedule) bool {
	return strings.HasPrefix(s.Name, s.Plan.Module+"/"+s.Plan.Target+":")
}
