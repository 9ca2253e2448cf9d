package pools

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file handles jobs that the engine has accepted but never listed. See "Pools" in DESIGN.md.

// isUnlisted reports whether the job of a launch was submitted, and has not been seen since.
func isUnlisted(l *state.Launch) bool {
	return l.Submitted && l.JobID == "" && l.Node == "" && l.Missing >= ListsUntilGone
}

// unlistedUntil returns when the pool gives up on an unlisted job.
func unlistedUntil(l *state.Launch) int64 { return l.CreatedAt + max(l.TimeLimit, hourMillis) }

// awaitsUnlisted reports whether a launch stays live although no list has had its job.
func (s *poolSync) awaitsUnlisted(l *state.Launch) bool {
	p := &s.pool
	return isUnlisted(l) && s.Now < unlistedUntil(l) && !p.Disabled && !p.Spec.Check && l.CreatedAt >= p.ChangedAt
}

// unlistedLaunch returns the oldest live launch whose job is unlisted, or nil.
func (p *poolPlan) unlistedLaunch(v *state.View) *state.Launch {
	for l := range v.LiveLaunches(p.Pool) {
		if isUnlisted(l) {
			return l
		}
	}
	return nil
}

const unlistedReason = "its job was submitted, but the engine has never listed it, so the launcher cannot cancel it"

func describeUnlisted(l *state.Launch) string {
	return describeLaunch(l) + " is missing: " + unlistedReason + ". It counts against max-workers until " +
		query.FormatUTCTime(unlistedUntil(l)) + ", or until the pool is disabled"
}
