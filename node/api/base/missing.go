package base

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// MissingTimes returns the gaps of a schedule that nobody has dismissed, oldest first.
func MissingTimes(v *state.View, s *state.Schedule) (list []apitype.MissingTimes) {
	if len(s.Gaps) == 0 || s.Removed {
		return nil
	}
	zone, err := timezones.Load(s.Plan.Zone)
	if err != nil {
		zone = time.UTC
	}
	for _, gap := range s.Gaps {
		if gap.IsDismissed {
			continue
		}
		list = append(list, apitype.MissingTimes{
			Schedule: s.Name,
			Workflow: s.Plan.Module + "/" + s.Plan.Target,
			First:    gap.First,
			Last:     gap.Last,
			From:     time.UnixMilli(gap.First).In(zone).Format(time.RFC3339),
			To:       time.UnixMilli(gap.Last).In(zone).Format(time.RFC3339),
			Count:    schedules.CountGap(v, s, gap),
			Reason:   schedules.GapReason(gap),
			Merged:   gap.Merged > 0,
		})
	}
	return list
}
