package configuration

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/google/go-cmp/cmp"
)

func TestCompareAutomation(t *testing.T) {
	t.Parallel()
	s, w := apitest.NewMemoryNode(t).Server(nil)
	register := func(option string) {
		t.Helper()
		apitest.MustChange(t, s, "register_manifests", `{"workspaceId":"`+w+`","manifests":{"shop":{"report":{"parameters":[],"waitFor":[],"delay":0,`+option+`}}}}`)
	}
	compare := func(snapshot string, want ...apitype.ReportLine) string {
		t.Helper()
		var doc apitype.AutomationReport
		resp := apitest.DoRequest(s, "POST", "/api/compare_automation", apitest.JSONText(apitype.CompareAutomationRequest{WorkspaceID: w, Snapshot: snapshot}))
		if resp.Code != 200 || json.Unmarshal(resp.Body.Bytes(), &doc) != nil {
			t.Fatal(resp.Body)
		}
		if diff := cmp.Diff(apitype.OrEmpty(want), doc.Lines); diff != "" {
			t.Error(diff)
		}
		return doc.Snapshot
	}
	register(`"schedule":{"every":3600000}`)
	before := compare("")
	compare(before)
	register(`"trigger":{"kind":"finished","what":["other/missing"]}`)
	compare(before,
		apitype.ReportLine{Text: "schedule removed: shop/report, every 1h"},
		apitype.ReportLine{Text: "trigger added: shop/report watches successful runs of other/missing"},
		apitype.ReportLine{Warning: true, Text: "trigger shop/report depends on other/missing, which does not exist. " +
			"If it was renamed, update finished(...) now: runs that finish in the meantime will not trigger it"})
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/compare_automation", `{"workspaceId":"`+w+`","snapshot":"["}`), 400, "bad_request", apitest.Details{"snapshot": "invalid"})
}
