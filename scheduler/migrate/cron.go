package migrate

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/cron"
)

// RewrittenSchedule is a schedule whose cron expression meant other days to the build that stored it.
type RewrittenSchedule struct {
	*state.Schedule
	// Equivalent is the expression that has the old meaning now.
	Equivalent string
}

// RewrittenSchedules returns the schedules whose expressions the migration replaces. There are none
// once any node has had the current parser, because that may have written or applied them.
func RewrittenSchedules(v *state.View) (found []RewrittenSchedule) {
	hasOldParser := false
	for m := range v.Members() {
		if m.Supports(state.SchemaCronSyntax) {
			return nil
		}
		hasOldParser = true
	}
	if !hasOldParser {
		return nil
	}
	for s := range v.AllSchedules() {
		if equivalent, differs := cron.Legacy(s.Plan.Cron); differs && !s.Removed {
			found = append(found, RewrittenSchedule{Schedule: s, Equivalent: equivalent})
		}
	}
	return found
}

func rewriteCronExpressions(v *state.View) (changes []change) {
	for _, s := range RewrittenSchedules(v) {
		changes = append(changes, func(d *core.Decision) {
			updated := *s.Schedule
			updated.Plan.Cron = s.Equivalent
			d.Put(&updated)
		})
	}
	return changes
}
