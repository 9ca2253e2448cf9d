package definition

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestInvalidScheduleLists(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ list, want string }{
		{`null`, "schedule 1: it must be an object"},
		{`{"cron":"@daily"},{"cron":"61 * * * *"}`, "schedule 2: "},
		{`{"cron":"@daily","name":"a/b"}`, "letters, digits"},
		{`{"cron":"@daily"},{"cron":"@daily","timezone":"UTC"}`, "schedules 1 and 2 are duplicates"},
		{`{"cron":"@daily","name":"eu","arguments":{"n":"x"}}`, "schedule eu: the argument n"},
		{`{"cron":"@daily","arguments":{"m":1}}`, "has no parameter"},
		{`{"cron":"@daily","arguments":{"n":"` + strings.Repeat("x", 5000) + `"}}`, "maximum of 4096"},
		{strings.Repeat(`{},`, maxSchedules) + `{}`, "Client.set_schedule()"},
	} {
		var d apitype.Definition
		if err := json.Unmarshal([]byte(`{"parameters":[{"name":"n","default":"1","schema":{"type":"integer"}}],"schedules":[`+c.list+`]}`), &d); err != nil {
			t.Fatal(err)
		}
		if _, err := Registration("report", d); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.80s: error = %v, want %q", c.list, err, c.want)
		}
	}
}
