package modules

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Old code is imported when it has queued executions, and unloaded when it is idle. Its targets stay
// declared for as long as it has queued or running executions, so that limits, pools and 'coflux why'
// know their needs. An assignment then loads it again.

const (
	// idleTimeout is how long old code stays loaded without an execution.
	idleTimeout = time.Minute
	// maxIdle is the number of idle versions that stay loaded, apart from those in frequent use.
	maxIdle = 4
	// maxOldImports is the number of old versions that are imported at once. An import that takes
	// longer than slowImport does not count, so that it cannot block the others.
	maxOldImports = 2
	slowImport    = 30 * time.Second
	// The maxComplete most recently used versions declare all their targets, as far as they and the
	// current ones fit in completeBytes. The others share partialBytes for the targets in demand.
	maxComplete   = 8
	completeBytes = state.MaxEntry / 2
	partialBytes  = state.MaxEntry / 8
	// maxOldErrors is the number of old versions whose import errors are published in full.
	maxOldErrors = 10
	// spareEnvironments is the number of environments of unloaded old code that stay on disk.
	spareEnvironments = 3
	// demandInterval is the minimum time between two reads of the demand.
	demandInterval = 100 * time.Millisecond
)

// oldCode is what a loader knows about old code that is in demand or was recently used.
type oldCode struct {
	targets     []state.DeclaredTarget // nil until it has been imported
	usedAt      time.Time              // its last import or execution
	importingAt time.Time              // when tryImport was started; zero if it is not running
	frequent    bool                   // it was needed again soon after it was unloaded
}

// oldLocked returns the record of old code, and adds it if necessary. The caller must hold mu.
func (l *loader) oldLocked(name string) *oldCode {
	if l.old[name] == nil {
		l.old[name] = &oldCode{usedAt: time.Now()}
	}
	old := l.old[name]
	if c := l.codes[name]; old.targets == nil && c != nil && c.isReady() {
		old.targets = c.targets(name)
	}
	return old
}

// awaitedLocked returns the old code whose queued executions wait for an import. Urgent code comes
// first. The rest is in random order, so that the agents share the work when many runs wake at once.
// The caller must hold mu.
func (l *loader) awaitedLocked() (names []string) {
	for name, demand := range l.needs.Old {
		switch old := l.old[name]; {
		case !demand.Queued || old != nil && old.targets != nil:
		case demand.Urgent:
			names = slices.Insert(names, 0, name)
		default:
			names = append(names, name)
		}
	}
	return names
}

// mayImportOldLocked reports whether an import of old code may start. The caller must hold mu.
func (l *loader) mayImportOldLocked(name string) bool {
	running := 0
	for _, old := range l.old {
		if time.Since(old.importingAt) < slowImport {
			running++
		}
	}
	return running < maxOldImports && (l.old[name] == nil || l.old[name].importingAt.IsZero())
}

// updateOldLocked brings the records up to date, and returns the old code that stays loaded. The
// caller must hold mu.
func (l *loader) updateOldLocked(now time.Time, lastUsed func(name string) (time.Time, bool)) (keep map[string]bool) {
	keep = map[string]bool{}
	for name, c := range l.codes {
		if _, inDemand := l.needs.Old[name]; c.isReady() && (inDemand || l.old[name] != nil) {
			old := l.oldLocked(name)
			if at, running := lastUsed(name); running {
				old.usedAt, keep[name] = now, true
			} else if at.After(old.usedAt) {
				old.usedAt = at
			}
		}
	}
	idle := 0
	for _, name := range l.oldByUseLocked() {
		_, isCurrent := l.needs.Current[name]
		_, inDemand := l.needs.Old[name]
		old, c := l.old[name], l.codes[name]
		isRecent := now.Sub(old.usedAt) < idleTimeout && (l.needs.isStored == nil || l.needs.isStored(name))
		switch {
		case isCurrent || !inDemand && !isRecent && old.importingAt.IsZero():
			delete(l.old, name)
		case c == nil || keep[name] || !isRecent:
		case old.frequent:
			keep[name] = true
		case idle < maxIdle:
			keep[name] = true
			idle++
		}
	}
	return keep
}

// oldByUseLocked returns the names of the records, most recently used first. The caller must hold mu.
func (l *loader) oldByUseLocked() []string {
	names := slices.Sorted(maps.Keys(l.old))
	slices.SortStableFunc(names, func(a, b string) int { return l.old[b].usedAt.Compare(l.old[a].usedAt) })
	return names
}

// oldTargetsLocked returns the targets to declare for old code. The caller must hold mu.
func (l *loader) oldTargetsLocked() (targets []state.DeclaredTarget) {
	complete, room, partialRoom := 0, completeBytes-l.currentBytes, partialBytes
	if len(l.needs.Old) > maxComplete {
		complete = maxComplete // the declaration now changes constantly, and each one is a log entry
	}
	for _, name := range l.oldByUseLocked() {
		all := l.old[name].targets
		demand, inDemand := l.needs.Old[name]
		if len(all) == 0 || !inDemand && l.codes[name] == nil {
			continue
		}
		if _, isCurrent := l.needs.currentOnDemand[name]; isCurrent {
			room -= state.DeclaredBytes(all)
			targets = append(targets, all...)
			continue
		}
		var wanted []state.DeclaredTarget
		for _, t := range all {
			if _, found := slices.BinarySearch(demand.Targets, t.Module+"/"+t.Name); found {
				wanted = append(wanted, t)
			}
		}
		// Only a complete declaration shows that the code lacks a target.
		if (complete < maxComplete || len(wanted) < len(demand.Targets)) && state.DeclaredBytes(all) <= room {
			complete, room, targets = complete+1, room-state.DeclaredBytes(all), append(targets, all...)
			continue
		}
		if inDemand && len(wanted) == 0 {
			wanted = all[:1] // sent code needs any target of the version
		}
		for i, t := range wanted {
			if partialRoom -= state.DeclaredBytes(wanted[i : i+1]); partialRoom >= 0 {
				t.Partial = true
				targets = append(targets, t)
			}
		}
	}
	slices.SortStableFunc(targets, func(a, b state.DeclaredTarget) int { return strings.Compare(a.Code, b.Code) })
	return targets
}

// loadAssigned imports the code of an assigned execution, and keeps it until release is called. If
// that fails, its targets are withdrawn, so that further executions stay queued.
func (l *loader) loadAssigned(ctx context.Context, name string) (release func(), err error) {
	l.mu.Lock()
	old := l.oldLocked(name)
	if l.codes[name] == nil {
		old.frequent, old.usedAt = time.Since(old.usedAt) < idleTimeout, time.Now()
	}
	l.mu.Unlock()
	return l.acquireStored(ctx, name)
}
