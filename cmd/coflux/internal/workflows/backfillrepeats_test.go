package workflows

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// A backfill leaves out a value only if the other one has made the same call.
func TestHasSameArguments(t *testing.T) {
	t.Parallel()
	parameters := []client.Parameter{{Name: "day"}, {Name: "mode", Default: new(`"real"`)}}
	for _, c := range []struct {
		given, stored string // "" if it is omitted
		want          bool
	}{
		{"", "", true},
		{"", `"real"`, true},
		{`"real"`, "", true},
		{"", `"dry"`, false},
		{`"dry"`, "", false},
		{"", defaultArgument, true},
		{`"a<b"`, `"a\u003cb"`, true},
		{`9007199254740993`, `9007199254740992`, false},
		{`{"eu": 1}`, `{"type":"dict","items":["eu",1]}`, true},
		{`{"us": 1}`, `{"type":"dict","items":["eu",1]}`, false},
	} {
		stored := []client.Value{{Data: json.RawMessage(`"2026-01-01"`)}}
		if c.stored != "" {
			stored = append(stored, client.Value{Data: json.RawMessage(c.stored)})
		}
		r := client.ScheduleRequest{Named: map[string]string{"mode": c.given}}
		if got := hasSameArguments(r, parameters, "day", stored); got != c.want {
			t.Errorf("%s against the stored %s: got %t", c.given, c.stored, got)
		}
	}
}
