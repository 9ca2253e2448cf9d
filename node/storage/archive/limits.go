package archive

import (
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Default retention limits for archived runs: the age in milliseconds since a run ended and, per
// workspace, the number of runs and the total size of their files in bytes.
const (
	DefaultKeepAge   = 90 * 24 * 60 * 60 * 1000
	DefaultKeepRuns  = 1_000_000
	DefaultKeepBytes = 20 << 30
)

// Unset is the value of a setting that does not exist.
const Unset = -1

// Limits reads the retention settings of a view. Changes holds the settings that are being
// previewed, by name.
type Limits struct {
	View    *state.View
	Changes map[string]int64
}

// First returns the value of the first setting that has one, or fallback.
func (l Limits) First(fallback int64, names ...string) int64 {
	for _, name := range names {
		value, isChanged := l.Changes[name]
		if !isChanged {
			value = l.View.Setting(name, Unset)
		}
		if value != Unset {
			return value
		}
	}
	return fallback
}

func (l Limits) ofWorkspace(name, workspace string, fallback int64) int64 {
	return l.First(fallback, state.ScopedName(name, workspace, ""), name)
}

func (l Limits) ofWorkflow(name, workspace, workflow string) int64 {
	return l.First(Unset, state.ScopedName(name, workspace, workflow))
}

// HasOwn reports whether a workflow has its own limit on the age or number of its runs.
func (l Limits) HasOwn(workspace, workflow string) bool {
	return l.ofWorkflow(state.SettingKeepAge, workspace, workflow) != Unset ||
		l.ofWorkflow(state.SettingKeepRuns, workspace, workflow) != Unset
}

// FinishedRun is a run as the limits see it.
type FinishedRun struct {
	ID, Workflow string
	FinishedAt   int64
	Pack         *state.Pack // nil if the run is not archived yet
}

// typicalRecordBytes stands in for the size of a run that is not archived yet.
const typicalRecordBytes = 100

// recordBytes returns the average size of a pack's runs. Removed runs stay in the file for a while.
func recordBytes(pack *state.Pack) int64 {
	if pack == nil {
		return typicalRecordBytes
	}
	return max(1, pack.Size/int64(pack.Count()+pack.RemovedCount()))
}

// allowance is how many more runs and bytes a workspace, or a workflow with its own limits, may keep.
type allowance struct {
	maxAge, runs, bytes int64
}

// take deducts runs from the allowance, and reports whether they fit.
func (a *allowance) take(runs, bytes int64) bool {
	a.runs -= runs
	a.bytes -= bytes
	return a.runs >= 0 && a.bytes >= 0
}

// allowances holds the allowances of one workspace.
type allowances struct {
	limits     Limits
	workspace  string
	shared     *allowance
	byWorkflow map[string]*allowance
}

func newAllowances(limits Limits, workspace string) *allowances {
	shared := &allowance{
		maxAge: limits.ofWorkspace(state.SettingKeepAge, workspace, DefaultKeepAge),
		runs:   limits.ofWorkspace(state.SettingKeepRuns, workspace, DefaultKeepRuns),
		bytes:  limits.ofWorkspace(state.SettingKeepBytes, workspace, DefaultKeepBytes),
	}
	return &allowances{limits: limits, workspace: workspace, shared: shared, byWorkflow: map[string]*allowance{}}
}

// of returns the allowance of a workflow. One with its own limits does not share that of the
// workspace, so other workflows cannot displace its runs.
func (all *allowances) of(workflow string) *allowance {
	if a := all.byWorkflow[workflow]; a != nil {
		return a
	}
	a := all.shared
	if all.limits.HasOwn(all.workspace, workflow) {
		a = &allowance{
			maxAge: all.limits.First(a.maxAge, state.ScopedName(state.SettingKeepAge, all.workspace, workflow)),
			runs:   all.limits.First(math.MaxInt64, state.ScopedName(state.SettingKeepRuns, all.workspace, workflow)),
			bytes:  math.MaxInt64,
		}
	}
	all.byWorkflow[workflow] = a
	return a
}

// keep reports whether a run is within its limits, after the runs that were passed before.
func (all *allowances) keep(run FinishedRun, bytes, now int64) bool {
	a := all.of(run.Workflow)
	return run.FinishedAt+a.maxAge >= now && a.take(1, bytes)
}

// areShared reports whether no run of a pack can have limits of its own.
func (all *allowances) areShared(pack *state.Pack) bool {
	if len(pack.Targets) > 0 {
		return !slices.ContainsFunc(pack.Targets, func(workflow string) bool { return all.of(workflow) != all.shared })
	}
	for _, name := range []string{state.SettingKeepAge, state.SettingKeepRuns} {
		for range all.limits.View.SettingsWithPrefix(state.ScopedName(name, all.workspace, "") + " ") {
			return false
		}
	}
	return len(all.limits.Changes) == 0
}
