package activation

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/google/go-cmp/cmp"
)

// expectLines returns a reporter that must have printed the given lines when the test ends.
func expectLines(t *testing.T, want ...string) Reporter {
	var got []string
	t.Cleanup(func() {
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	})
	return Reporter{
		Print: func(text string, warning bool) {
			if warning {
				text = "warning: " + text
			}
			got = append(got, text)
		},
		HowTo:     func(command string) string { return "with " + command },
		AlertHint: ": add one",
	}
}

func TestSchedules(t *testing.T) {
	t.Parallel()
	hours := func(n int64) *int64 { return new(n * 3_600_000) }
	hourly := apitype.Schedule{Declared: true, Every: hours(1)}
	paused := apitype.Schedule{Declared: true, Every: hours(1), Paused: true}
	before := map[string]apitype.Schedule{
		"args": hourly, "gone": paused, "manual": {}, "moved": hourly, "old": paused, "same": hourly,
		"slower": {Declared: true, Every: hours(48)},
	}
	after := map[string]apitype.Schedule{
		"back": paused, "new": hourly, "same": hourly, "x": {Blocked: "no calendar"}, "y": {Blocked: "no calendar"},
		"args":    {Declared: true, Every: hours(1), Arguments: []apitype.Value{{Data: json.RawMessage("1")}}},
		"moved":   {Declared: true, Cron: new("0 2 * * *"), Timezone: "UTC", Calendar: "bank"},
		"renamed": {Declared: true, Every: hours(1), Paused: true, RenamedFrom: "old"},
		"slower":  {Declared: true, Every: hours(49)},
	}
	r := expectLines(t,
		"schedule changed: args has new arguments",
		"schedule resumed: back, every 1h",
		"schedule back starts paused: activate it with schedules resume back",
		"schedule changed: moved, 0 2 * * * (UTC), calendar bank",
		"schedule added: new, every 1h",
		"schedule renamed: old to renamed, every 1h",
		"schedule renamed is paused: activate it with schedules resume renamed",
		"schedule changed: slower, every 2 days",
		"schedule removed: gone, every 1h",
		"warning: gone was paused. If new replaces it, pause that with schedules pause NAME",
		"warning: schedule x and 1 more cannot start: no calendar",
	)
	want := &apitype.ScheduleChanges{
		Added:   []string{"back", "new", "renamed"},
		Removed: []string{"gone", "old"},
		Changed: []string{"args", "moved", "slower"},
	}
	if diff := cmp.Diff(want, r.Schedules(NewSnapshot(before, nil), after, []string{"back"})); diff != "" {
		t.Error(diff)
	}
	if got := r.Schedules(NewSnapshot(after, nil), after, nil); got != nil {
		t.Errorf("unchanged schedules: %+v", got)
	}
	r.BlockedSchedules(after)
}

func TestTriggers(t *testing.T) {
	t.Parallel()
	files := apitype.Trigger{Watches: "/in", Source: apitype.Source{Kind: "files", What: []string{"/in"}}}
	paused, moved, renamed := files, files, files
	paused.Paused, moved.Source.Exclude, renamed.Succeeds = true, []string{"*.tmp"}, "old"
	before := map[string]apitype.Trigger{"gone": files, "moved": files, "old": files, "same": files}
	after := map[string]apitype.Trigger{"back": paused, "moved": moved, "new": files, "renamed": renamed, "same": files}
	r := expectLines(t,
		"trigger resumed: back watches /in (paused)",
		"activate it with triggers resume back",
		"trigger changed: moved watches /in. All newly matching files start runs, including old ones.",
		"trigger added: new watches /in",
		"trigger renamed: old to renamed, with its state",
		"trigger removed: gone watched /in",
	)
	want := &apitype.TriggerChanges{
		Added:   []string{"back", "new"},
		Removed: []string{"gone"},
		Changed: []string{"moved"},
		Renamed: map[string]string{"renamed": "old"},
	}
	if diff := cmp.Diff(want, r.Triggers(NewSnapshot(nil, before), after, []string{"back"})); diff != "" {
		t.Error(diff)
	}
	if got := r.Triggers(NewSnapshot(nil, after), after, nil); got != nil {
		t.Errorf("unchanged triggers: %+v", got)
	}
}

func TestTriggerWarnings(t *testing.T) {
	t.Parallel()
	expecting := apitype.Source{Kind: "files", What: []string{"in/missing"}, Expect: "0 8 * * *"}
	triggers := map[string]apitype.Trigger{
		"a": {Source: expecting, Overdue: "no calendar"},
		"b": {Source: expecting},
		"c": {Source: apitype.Source{Kind: "finished", What: []string{"shop/ship", "shop/missing"}}},
	}
	r := expectLines(t,
		"warning: trigger a: no calendar",
		"warning: trigger b has expect=, but no alert on 'missed' covers it, so no notification will be sent: add one",
		"warning: trigger c depends on shop/missing, which does not exist. If it was renamed, update finished(...) now: runs that finish in the meantime will not trigger it",
	)
	r.Expectations(triggers, func() ([]apitype.Alert, error) {
		return []apitype.Alert{{On: []string{"missed"}, Workflow: new("a")}, {On: []string{"failed"}}}, nil
	})
	r.MissingUpstreams(triggers, func(_, target string) bool { return target == "missing" })

	r = expectLines(t, "warning: trigger a: no calendar")
	r.Expectations(triggers, func() ([]apitype.Alert, error) { return nil, errors.New("forbidden") })
}
