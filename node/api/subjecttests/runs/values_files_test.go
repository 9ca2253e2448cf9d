package runs

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

func TestUploadedFileAsArgument(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Register(w, "m", map[string]apitype.Definition{"f": {Parameters: []apitype.Parameter{{Name: "files", Schema: json.RawMessage(`{"type":"array","items":` + apitest.FileSchema + `}`)}}}})
	path := "/api/upload_file?workspaceId=" + w + "&name="
	for _, name := range []string{"", "..", "a/b", "a\nb", "\xff", strings.Repeat("n", values.MaxFileName+1)} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "PUT", path+url.QueryEscape(name), "x"), 400, "bad_request", map[string]any{"name": "invalid"})
	}
	file := apitest.DecodeReply[apitype.File](t, apitest.DoRequest(s, "PUT", path+url.QueryEscape("Umsätze 2026.csv"), "a;b"))
	m.Must(&assets.DeleteAssets{Assets: []string{file.Asset}, Before: m.Now() + auth.UploadWindow/2})
	if a := m.Store.View().Asset(file.Asset); a == nil || a.Entry.Path != "Umsätze 2026.csv" || a.Size != 3 {
		t.Fatalf("uploaded asset = %+v", a)
	}
	body := `{"workspaceId":"` + w + `","module":"m","target":"f","arguments":[["json","[{\"asset\":\"` + file.Asset + `\"}]"]]}`
	run := apitest.DecodeReply[apitype.Submitted](t, apitest.DoRequest(s, "POST", "/api/submit_workflow", body))
	arg := m.Store.View().Step(state.StepID{Run: run.RunID, Number: 1}).Arguments[0]
	if string(arg.Data) != `[{"type":"ref","index":0}]` || len(arg.References) != 1 || arg.References[0].ID != file.Asset {
		t.Errorf("the argument is %s with %+v", arg.Data, arg.References)
	}
}
