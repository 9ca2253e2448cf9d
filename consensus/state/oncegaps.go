package state

import (
	"iter"
	"strings"
)

// OnceGap records that a workspace may lack keys of once=, because the mesh was restored or
// recovered. It is stored in settings.
type OnceGap struct {
	// Since is the log time of the last entry before the first loss, and Until that before the latest.
	Since, Until int64
	// HoldsNewRuns reports that the calls of the runs created after Until are held too.
	HoldsNewRuns bool
}

// The settings of a OnceGap, which are scoped to its workspace.
const (
	SettingOnceGapSince   = "once_gap_since"
	SettingOnceGapUntil   = "once_gap_until"
	SettingOnceGapNewRuns = "once_gap_new_runs"
)

// OnceGap returns the gap of a workspace, or nil if it has none.
func (v *View) OnceGap(workspace string) *OnceGap {
	get := func(name string) int64 { return v.Setting(ScopedName(name, workspace, ""), 0) }
	until := get(SettingOnceGapUntil)
	if until == 0 {
		return nil
	}
	return &OnceGap{Since: get(SettingOnceGapSince), Until: until, HoldsNewRuns: get(SettingOnceGapNewRuns) != 0}
}

// OnceGapSettings walks the rows that store the gap of a workspace.
func (v *View) OnceGapSettings(workspace string) iter.Seq[*Setting] {
	return func(yield func(*Setting) bool) {
		for _, name := range []string{SettingOnceGapUntil, SettingOnceGapSince, SettingOnceGapNewRuns} {
			if s := getRow[*Setting](v, TableSettings, "id", ScopedName(name, workspace, "")); s != nil && !yield(s) {
				return
			}
		}
	}
}

// Includes reports whether the lost log entries may have done the work of a run.
func (g *OnceGap) Includes(run *Run) bool {
	return g != nil && (run.CreatedAt <= g.Until || run.InOnceGap)
}

// OnceRelease records that an operator has checked a key, so that a OnceGap no longer holds its calls.
type OnceRelease struct {
	rowCommon
	Workspace string `codec:"w"`
	Key       string `codec:"k"`
	// Until is that of the gap. After another loss, the key must be checked again.
	Until int64 `codec:"g"`
}

func (*OnceRelease) table() Table  { return TableOnceReleases }
func (r *OnceRelease) key() string { return join(r.Workspace, r.Key) }

// OnceRelease returns the release of a key, or nil if there is none.
func (v *View) OnceRelease(workspace, key string) *OnceRelease {
	return getRow[*OnceRelease](v, TableOnceReleases, "id", join(workspace, key))
}

// OnceReleases walks the releases of a workspace.
func (v *View) OnceReleases(workspace string) iter.Seq[*OnceRelease] {
	return walk[*OnceRelease](v, TableOnceReleases, "id", join(workspace), "")
}

// KindOnceKey is the kind of a Wait for the release of a key. Its subject is a OnceKeySubject.
const KindOnceKey = "once"

// OnceKeySubject identifies a key in a Wait or a Sweep.
func OnceKeySubject(workspace, key string) string { return workspace + " " + key }

// ParseOnceKeySubject is the inverse of OnceKeySubject.
func ParseOnceKeySubject(subject string) (workspace, key string) {
	workspace, key, _ = strings.Cut(subject, " ")
	return workspace, key
}

// OnceKeyWaits walks the waits for the keys of a workspace that have a prefix and sort after another
// key, in the order of the keys. It includes those of cancelled executions.
func (v *View) OnceKeyWaits(workspace, prefix, after string) iter.Seq[*Wait] {
	from := ""
	if after != "" && after >= prefix {
		from = join(KindOnceKey, OnceKeySubject(workspace, after)) + "\xff"
	}
	return walk[*Wait](v, TableWaits, "on", join(KindOnceKey)+OnceKeySubject(workspace, prefix), from)
}

// HeldOnceCalls is like OnceKeyWaits, but walks the executions that are still held, with their keys.
func (v *View) HeldOnceCalls(workspace, prefix, after string) iter.Seq2[string, *Execution] {
	return func(yield func(string, *Execution) bool) {
		for w := range v.OnceKeyWaits(workspace, prefix, after) {
			id, _ := ParseExecutionID(w.Execution)
			_, key := ParseOnceKeySubject(w.On)
			if e := v.Execution(id); e != nil && e.Result == nil && e.Wait != WaitNone && !yield(key, e) {
				return
			}
		}
	}
}

// HeldOnceKey returns the key for whose release an execution waits, or "".
func (v *View) HeldOnceKey(e *Execution) (key string) {
	if e.Result == nil && e.Wait == WaitAny {
		for w := range walk[*Wait](v, TableWaits, "id", join(e.ID().String(), KindOnceKey), "") {
			_, key = ParseOnceKeySubject(w.On)
		}
	}
	return key
}
