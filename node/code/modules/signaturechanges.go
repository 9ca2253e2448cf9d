package modules

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// describeSignatureChanges returns a warning for each function whose parameters have moved, while
// something still passes arguments to it by position.
func describeSignatureChanges(v *state.View, workspace string, before, now []protocol.Target) (warnings []string) {
	type function struct{ module, name string }
	previous := map[function]protocol.Target{}
	for _, t := range before {
		previous[function{t.Module, t.Name}] = t
	}
	for _, t := range now {
		old := previous[function{t.Module, t.Name}]
		from, to := state.Signature(old.Signature), state.Signature(t.Signature)
		position := firstMovedParameter(from, to)
		if position < 0 {
			continue
		}
		change := fmt.Sprintf("%s/%s now has the parameter %s in place of %s", t.Module, t.Name, to.Names()[position], from.Names()[position])
		if position == 0 && old.Trigger != nil && t.Trigger != nil {
			warnings = append(warnings, change+". The first parameter receives the events of its trigger, including those that are waiting")
		}
		if sharesCache(old.Cache, t.Cache) {
			warnings = append(warnings, change+". Its cache compares arguments by position, and may return the result of another call: give the cache a new version, as in Cache(version=\"2\")")
		}
		for _, source := range positionalSources(v, workspace, t) {
			warnings = append(warnings, change+", but "+source)
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings) // several modules may import a function
}

// sharesCache reports whether two versions of a function find each other's results. Either may be nil.
func sharesCache(a, b *protocol.Cache) bool {
	return a != nil && b != nil && a.Version == b.Version && a.Namespace == b.Namespace
}

// firstMovedParameter returns the first position at which an argument would reach another parameter
// than its own, or -1. An argument without a name is not affected if only the name at its position changes.
func firstMovedParameter(from, to state.Signature) int {
	oldNames, newNames := from.Names(), to.Names()
	for i, position := range from.Positions(to) {
		if position == i || i >= len(newNames) {
			continue
		}
		if position >= 0 || len(oldNames) != len(newNames) || slices.Contains(oldNames, newNames[i]) {
			return i
		}
	}
	return -1
}

// positionalSources describes what passes arguments to a function without their names.
func positionalSources(v *state.View, workspace string, t protocol.Target) (sources []string) {
	d := v.DeploymentByModule(workspace, t.Module)
	if d == nil {
		return nil
	}
	for version := range v.Versions(d) {
		if !version.StoresSignatures {
			sources = append(sources, fmt.Sprintf("the runs of version %d and earlier may have stored their arguments by position: rerun them with --same-version, and do not move them", version.Number))
			break
		}
	}
	for _, s := range createdSchedules(v, workspace, t) {
		if s.Plan.Signature == "" {
			sources = append(sources, "the schedule or backfill "+s.Name+" has stored its arguments by position: set them again")
		}
	}
	return sources
}

// createdSchedules returns the schedules and backfills of a function whose arguments need no exact names.
func createdSchedules(v *state.View, workspace string, t protocol.Target) (schedules []*state.Schedule) {
	for s := range v.Schedules(workspace) {
		p := s.Plan
		isCreated := len(p.Arguments) > 0 && !p.BindsByName() && !s.Declared
		hasEnded := s.Removed || p.Each != nil && s.Started >= len(p.Each.Values) && len(s.Waiting) == 0
		if p.Module == t.Module && p.Target == t.Name && isCreated && !hasEnded {
			schedules = append(schedules, s)
		}
	}
	return schedules
}
