package workflows

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestWorkflowSchedules(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Register(w, "shop", map[string]apitype.Definition{"report": {Parameters: []apitype.Parameter{{Name: "day"}}}, "other": {}})
	create := func(name, fields string) {
		t.Helper()
		apitest.MustChange(t, s, "create_schedule", fmt.Sprintf(`{"workspaceId":%q,"name":%q,"module":"shop",%s}`, w, name, fields))
	}
	check := func(want string) {
		t.Helper()
		var doc apitype.WorkflowSchedules
		if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/workflows/shop/report/schedules", "").Body.Bytes(), &doc); err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(doc.Count)
		for _, next := range doc.Next {
			got += " " + next.Name
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	create("other", `"target":"other","arguments":[],"cron":"0 2 * * *"`)
	create("backfill", `"target":"report","arguments":[],"each":{"argument":"day","atMost":1,"values":[1]}`)
	check("0")
	const report = `"target":"report","arguments":[["json","1"]],"cron":"0 0 29 2 *"`
	create("a", report+`,"paused":true`)
	create("b", report)
	create("c", `"target":"report","arguments":[["json","1"]],"every":1000`)
	check("3 c b a")
	for _, name := range []string{"d", "e", "f", "g"} {
		create(name, report)
	}
	check("7 c b d e f")
}
