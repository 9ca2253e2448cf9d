package schedules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// maxFormerNames is the number of former names that a schedule retains.
const maxFormerNames = 10

// ScheduleSuffix returns what follows module/target in the schedule's name. It does not depend on the
// entry's position in the list.
func ScheduleSuffix(s core.ListedSchedule) string {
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
func DeclaredSchedules(m core.ModuleManifest) (all []*state.Schedule) {
	for _, w := range m.Workflows {
		add := func(suffix string, p state.Plan) {
			p.Module, p.Target = m.Module, w.Name
			all = append(all, &state.Schedule{Name: m.Module + "/" + w.Name + suffix, Plan: p, Declared: true})
		}
		if w.Schedule != nil {
			add("", *w.Schedule)
		}
		for _, s := range w.Schedules {
			add(ScheduleSuffix(s), s.Plan)
		}
	}
	return all
}

// DeclareSchedules adds, updates, renames and removes schedules to match those that the module's
// code declares (../RULES.md 7). If paused is set, new schedules start out paused. So do those that
// may replace one of droppedPaused, which is from DroppedPaused.
func DeclareSchedules(
	d *core.Decision, workspace string, m core.ModuleManifest, paused bool, droppedPaused []*state.Schedule,
) error {
	declared, names := DeclaredSchedules(m), map[string]bool{}
	var added, dropped []*state.Schedule
	for _, s := range declared {
		if hasGivenName(s) && len(s.Name) > core.MaxLabelValueBytes { // the name labels the runs of backfills
			return core.Refuse(core.CodeBadRequest, "schedule %s: its full name is longer than %d bytes: shorten it", s.Name, core.MaxLabelValueBytes)
		}
		s.Workspace, s.Paused, s.CreatedAt, names[s.Name] = workspace, paused, d.Now, true
		if old := d.Schedule(workspace, s.Name); old == nil || old.Removed {
			added = append(added, s)
		}
	}
	for old := range d.DeclaredSchedules(workspace, m.Module) {
		if !old.Removed && !names[old.Name] {
			dropped = append(dropped, old)
		}
	}
	renames := matchRenames(d, slices.Clone(added), dropped)
	for _, s := range added {
		i := slices.IndexFunc(droppedPaused, func(old *state.Schedule) bool { return mayHaveRenamedWorkflow(s, old) })
		if i >= 0 && renames.from[s.Name] == nil {
			renames.pausedLike[s.Name] = droppedPaused[i]
		}
	}
	for _, old := range renames.unmatched {
		s := *old
		s.Removed = true
		d.Put(&s)
	}
	for _, s := range declared {
		if err := declareSchedule(d, s, renames.from[s.Name], renames.pausedLike[s.Name]); err != nil {
			return core.Refuse(core.CodeBadRequest, "schedule %s: %s", s.Name, core.AsError(err).Message)
		}
	}
	return nil
}

// DroppedPaused returns the paused schedules that the modules are about to remove.
func DroppedPaused(d *core.Decision, workspace string, modules []core.ModuleManifest) (dropped []*state.Schedule) {
	for _, m := range modules {
		names := map[string]bool{}
		for _, s := range DeclaredSchedules(m) {
			names[s.Name] = true
		}
		for old := range d.DeclaredSchedules(workspace, m.Module) {
			if old.Paused && !old.Removed && !names[old.Name] {
				dropped = append(dropped, old)
			}
		}
	}
	return dropped
}

// declareSchedule writes a declared schedule. renamed is its row under another name, and pausedLike
// is a paused schedule that it may replace. Both can be nil.
func declareSchedule(d *core.Decision, declared, renamed, pausedLike *state.Schedule) error {
	old := cmp.Or(renamed, d.Schedule(declared.Workspace, declared.Name))
	if renamed == nil && old != nil && !old.Removed && SamePlan(old.Plan, declared.Plan) {
		return nil
	}
	s := *cmp.Or(old, declared)
	s.Name, s.Plan, s.Removed = declared.Name, declared.Plan, false
	if renamed != nil {
		d.Delete(renamed)
		s.FormerNames = append(slices.Clone(s.FormerNames), state.FormerName{Name: renamed.Name, Until: d.Now})
		if len(s.FormerNames) > maxFormerNames {
			s.FormerNames = slices.Delete(s.FormerNames, 1, 2) // the first determines the jitter
		}
	}
	if pausedLike != nil && !s.Paused {
		s.Paused, s.PausedAt, s.Reason = true, d.Now, "it may replace "+pausedLike.Name+", which was paused"
	}
	return savePlan(d, &s, old)
}

// scheduleRenames relates the schedules that a version adds, by name, to those that it drops.
type scheduleRenames struct {
	from, pausedLike map[string]*state.Schedule
	unmatched        []*state.Schedule // dropped, and not renamed
}

// matchRenames pairs added schedules with dropped schedules of the same workflow, best match first.
func matchRenames(d *core.Decision, added, dropped []*state.Schedule) scheduleRenames {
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

// mayHaveRenamedWorkflow reports whether two schedules differ only in their workflows' names or
// modules.
func mayHaveRenamedWorkflow(a, b *state.Schedule) bool {
	isOtherWorkflow := a.Plan.Target != b.Plan.Target || a.Plan.Module != b.Plan.Module
	_, aName, _ := strings.Cut(a.Name, ":")
	_, bName, _ := strings.Cut(b.Name, ":")
	return isOtherWorkflow && aName == bName && sameTiming(a.Plan, b.Plan) && sameArguments(a.Plan, b.Plan)
}

// hasGivenName reports whether the code has chosen the name of a declared schedule.
func hasGivenName(s *state.Schedule) bool {
	return strings.HasPrefix(s.Name, s.Plan.Module+"/"+s.Plan.Target+":")
}
