package definition

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// planFields maps the JSON names of schedule options to their fields in state.Plan.
var planFields = map[string][]string{"cron": {"Cron", "Every"}, "every": {"Cron", "Every"}, "timezone": {"Zone"}, "overlap": {"Overlap"}, "catchUp": {"CatchUp"},
	"jitter": {"Jitter"}, "requires": {"Requires"}, "priority": {"Priority"}, "labels": {"Labels"}, "calendar": {"Calendar"}, "freeDay": {"FreeDay"}}

// ParsePlan converts the options of a schedule, which were decoded from b, and records validation
// errors in b. setFields names the fields of the plan that b sets. The scheduler validates the
// timing.
func ParsePlan(b *fields.Object, o apitype.ScheduleOptions) (p state.Plan, setFields []string) {
	for field, names := range planFields {
		if b.Raw(field) != nil {
			setFields = append(setFields, names...)
		}
	}
	slices.Sort(setFields)
	p = state.Plan{Cron: o.Cron, Every: o.Every, Zone: o.Timezone, Calendar: o.Calendar, FreeDay: o.FreeDay, Overlap: o.Overlap,
		Jitter: o.Jitter, Requires: parseTags(b, o.Requires), Priority: o.Priority, Labels: o.Labels}
	if len(p.Cron) > 200 {
		b.Invalid("cron", "at most 200 characters")
	}
	switch {
	case !b.Has("catchUp"):
		p.CatchUp = schedules.DefaultCatchUp
	case string(b.Raw("catchUp")) == `"all"`:
		p.CatchUp = state.CatchUpAll
	default:
		p.CatchUp = b.Millis("catchUp")
	}
	return p, slices.Compact(setFields)
}

// parseSchedule decodes and validates the schedule of a definition. It returns nil if there is
// none.
func parseSchedule(raw json.RawMessage) (*state.Plan, error) {
	if len(raw) == 0 || string(raw) == "null" {
		return nil, nil
	}
	in, err := fields.Parse(raw)
	if err != nil {
		return nil, err
	}
	var options apitype.ScheduleOptions
	in.Decode(&options)
	p, _ := ParsePlan(in, options)
	if in.Err() != nil {
		return nil, errors.New("invalid schedule: " + in.Message())
	}
	if _, err := schedules.ParseTiming(p); err != nil {
		return nil, err
	}
	return &p, nil
}
