package definition

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// planFields are the options of a schedule: their names in JSON, and in state.Plan.
var planFields = map[string][]string{"cron": {"Cron", "Every"}, "every": {"Cron", "Every"}, "timezone": {"Zone"}, "overlap": {"Overlap"}, "catchUp": {"CatchUp"},
	"jitter": {"Jitter"}, "requires": {"Requires"}, "priority": {"Priority"}, "labels": {"Labels"}, "calendar": {"Calendar"}, "freeDay": {"FreeDay"}}

// ParsePlan reads when a schedule is due and what happens then. What is wrong with the timing is said by the scheduler.
func ParsePlan(b *fields.Object) (p state.Plan, given []string) {
	for field, names := range planFields {
		if b.Raw(field) != nil {
			given = append(given, names...)
		}
	}
	slices.Sort(given)
	b.Field("cron", &p.Cron)
	b.Field("timezone", &p.Zone)
	b.Field("calendar", &p.Calendar)
	b.Field("freeDay", &p.FreeDay)
	b.Field("overlap", &p.Overlap)
	if p.Every = b.Millis("every"); len(p.Cron) > 200 {
		b.Invalid("cron", "at most 200 characters")
	}
	p.Jitter, p.Requires = b.Millis("jitter"), parseTags(b, "requires")
	b.Field("priority", &p.Priority)
	b.Field("labels", &p.Labels)
	switch {
	case !b.Has("catchUp"):
		p.CatchUp = scheduler.DefaultCatchUp
	case string(b.Raw("catchUp")) == `"all"`:
		p.CatchUp = state.CatchUpAll
	default:
		p.CatchUp = b.Millis("catchUp")
	}
	return p, slices.Compact(given)
}

// parseSchedule reads the schedule in the definition of a workflow, nil for none, and says in a sentence what is wrong with it.
func parseSchedule(text json.RawMessage) (*state.Plan, error) {
	if len(text) == 0 || string(text) == "null" {
		return nil, nil
	}
	in, err := fields.Parse(text)
	if err != nil {
		return nil, err
	}
	p, _ := ParsePlan(in)
	if in.Err() != nil {
		return nil, errors.New("its schedule: " + in.Message())
	}
	if _, err := scheduler.ParseTiming(p); err != nil {
		return nil, err
	}
	return &p, nil
}
