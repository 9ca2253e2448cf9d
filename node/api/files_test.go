package api

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const fileSchema = `{"title": "a file", "type": "object", "properties": {"asset": {"type": "string"}}, "required": ["asset"], "additionalProperties": false}`

func TestUploadedFileAsArgument(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	m.register(w, "m", map[string]apitype.Definition{"f": {Parameters: []apitype.Parameter{{Name: "files", Schema: json.RawMessage(`{"type":"array","items":` + fileSchema + `}`)}}}})
	path := "/api/upload_file?workspaceId=" + w + "&name="
	for _, name := range []string{"", "..", "a/b", "a\nb", "\xff", strings.Repeat("n", maxFileName+1)} {
		checkRefusal(t, doRequest(s, "PUT", path+url.QueryEscape(name), "x"), 400, "bad_request", map[string]any{"name": "invalid"})
	}
	file := decodeReply[apitype.File](t, doRequest(s, "PUT", path+url.QueryEscape("Umsätze 2026.csv"), "a;b"))
	m.must(&core.DeleteAssets{Assets: []string{file.Asset}, Before: m.now() + auth.UploadWindow/2})
	if a := m.store.View().Asset(file.Asset); a == nil || a.Entry.Path != "Umsätze 2026.csv" || a.Size != 3 {
		t.Fatalf("uploaded asset = %+v", a)
	}
	body := `{"workspaceId":"` + w + `","module":"m","target":"f","arguments":[["json","[{\"asset\":\"` + file.Asset + `\"}]"]]}`
	run := decodeReply[apitype.Submitted](t, doRequest(s, "POST", "/api/submit_workflow", body))
	arg := m.store.View().Step(state.StepID{Run: run.RunID, Number: 1}).Arguments[0]
	if string(arg.Data) != `[{"type":"ref","index":0}]` || len(arg.References) != 1 || arg.References[0].ID != file.Asset {
		t.Errorf("the argument is %s with %+v", arg.Data, arg.References)
	}
}
