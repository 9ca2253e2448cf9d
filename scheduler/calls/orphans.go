package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// An orphan is a call that its caller has not made again since its code has changed, or a descendant of
// one. It keeps running beside the new code, so no history has all of its calls.

// orphanedBy returns the attempt whose new code has not called a step or one of its callers, or nil.
func orphanedBy(d *core.Decision, id state.StepID) *state.Execution {
	for parent := query.ParentOf(&d.View, id); parent != nil; parent = query.ParentOf(&d.View, id) {
		latest := d.LatestAttempt(parent.ID().StepID())
		hasChanged := parent.RecurrenceStart == latest.RecurrenceStart && codeDiffers(parent, latest)
		if id.Number > 1 && hasChanged && isStillUnmatched(d, id) {
			return latest
		}
		if id.Number == 1 && query.FirstRunID(d.Run(id.Run)) != "" { // it has started over
			break
		}
		id = parent.ID().StepID()
	}
	return nil
}

// codeChangeFor is like codeChangeAbove, but also finds the change that has made e an orphan.
func codeChangeFor(d *core.Decision, e *state.Execution) *codeChange {
	change, by := codeChangeAbove(d, e), orphanedBy(d, e.ID().StepID())
	if by == nil {
		return change
	}
	outer := codeChangeAbove(d, by)
	if outer == nil {
		return change
	}
	outer.orphanedBy, outer.oldCode = by, change == nil
	if change != nil {
		outer.since, outer.reuse = change.since, append(outer.reuse, change.reuse...)
	}
	return outer
}

// isAcrossOrphan reports whether a step and the one that runs under the change are on different sides of
// a call that is an orphan. at is the log time of the step's call or input.
func isAcrossOrphan(d *core.Decision, id state.StepID, at int64, change *codeChange) bool {
	by := orphanedBy(d, id)
	if by == nil {
		return change.orphanedBy != nil && at >= change.since // an orphan may equal what the old code did
	}
	return change.orphanedBy == nil || by.ID() != change.orphanedBy.ID()
}

// racesWithOrphan reports whether a new call may repeat the equal step s, although no history has both.
func racesWithOrphan(d *core.Decision, c *stepCall, s *state.Step, change *codeChange) bool {
	// A step stores only the oldest unmatched call of a target, and s may be a later one.
	isUnmatched := slices.ContainsFunc(inheritedUnmatched(d, c.caller), func(u state.UnmatchedCall) bool { return u.Target == s.Target })
	return (isUnmatched || s.CreatedAt >= change.since) && isAcrossOrphan(d, s.ID(), s.CreatedAt, change)
}
