package runs

import (
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	schedruns "github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/oklog/ulid/v2"
)

func TestInputDocuments(t *testing.T) {
	t.Parallel()
	m, s, w, run := apitest.NodeWithInputs(t)
	checkGolden := func(name, method, path, body string) {
		t.Helper()
		resp := apitest.DoRequest(s, method, path, body)
		if resp.Code != 200 {
			t.Fatal(path, resp.Code, resp.Body)
		}
		apitest.Golden(t, name, resp.Body.Bytes())
	}
	get := func(name, id string) {
		t.Helper()
		checkGolden(name, "POST", "/api/get_input", `{"inputId":"`+run+`/`+id+`"}`)
	}
	checkGolden("inputs", "GET", "/topics/workspaces/"+w+"/inputs", "")
	get("input", "i1")
	checkGolden("input_topic", "GET", "/topics/inputs/"+url.PathEscape(run+"/i3"), "")
	for i, value := range []string{`{"a":3.0,"b":[1e2]}`, `false`} {
		m.Must(&calls.RespondInput{RequestID: ulidAt(m.Now()), Input: run + "/i" + strconv.Itoa(i+1), Value: state.Value{Data: []byte(value)}})
	}
	m.Must(&calls.DismissInput{RequestID: ulidAt(m.Now()), Input: run + "/i3"})
	m.Must(&schedruns.CancelHandles{Session: "sess1", Execution: run + ":1:1", Handles: []string{run + "/i4"}})
	get("input_value", "i1")
	get("input_false", "i2")
	get("input_dismissed", "i3")
	checkGolden("run_inputs", "GET", "/topics/workspaces/"+w+"/runs/"+run, "")
}

// ulidAt returns the ID of a request made at the given time, in milliseconds.
func ulidAt(ms int64) string {
	var id ulid.ULID
	_ = id.SetTime(uint64(ms))
	return id.String()
}

func TestRespondToInput(t *testing.T) {
	t.Parallel()
	_, s, w, run := apitest.NodeWithInputs(t)
	body := func(id, extraFields string) string { return `{"inputId":"` + run + `/` + id + `"` + extraFields + `}` }
	post := func(path, body string) int {
		t.Helper()
		resp := apitest.DoRequest(s, "POST", path, body)
		if resp.Code == 200 && strings.TrimSpace(resp.Body.String()) != "{}" {
			t.Errorf("%s returned %s", path, resp.Body)
		}
		return resp.Code
	}
	invalid := apitest.DoRequest(s, "POST", "/api/respond_input", body("i1", `,"value":{"a":"x"}`))
	if invalid.Code != 422 || !strings.Contains(invalid.Body.String(), `"details":"/a: type; properties"`) || !strings.Contains(invalid.Body.String(), `"error":"validation_failed"`) {
		t.Errorf("invalid answer: %d %s", invalid.Code, invalid.Body)
	}
	if resp := apitest.DoRequest(s, "POST", "/api/respond_input", body("i1", "")); resp.Code != 422 {
		t.Errorf("null, which does not match the schema: %d %s", resp.Code, resp.Body)
	}
	long := `,"value":{"a":3,"b":"` + strings.Repeat("x", 10_000) + `"}`
	if code := post("/api/respond_input", body("i1", long)); code != 200 {
		t.Error("large answer: status", code)
	}
	if resp := apitest.DoRequest(s, "POST", "/api/get_input", body("i1", "")); !strings.Contains(resp.Body.String(), `"value":{"a":3,"b":"xxx`) {
		t.Errorf("the large answer is shown as %.300s", resp.Body)
	}
	for target, value := range map[string]string{"i2": "false", "i3": "null", "i4": "0"} { // answers that could be mistaken for no answer
		if code := post("/api/respond_input", body(target, `,"value":`+value)); code != 200 {
			t.Errorf("answer %s: status %d", value, code)
		}
		resp := apitest.DoRequest(s, "POST", "/api/get_input", body(target, ""))
		if got := strings.Contains(resp.Body.String(), `"value":`+value); got != (value != "null") || !strings.Contains(resp.Body.String(), `"type":"value"`) {
			t.Errorf("the answer %s is shown as %s", value, resp.Body)
		}
	}
	for _, target := range []string{"i1", "i2", "i3"} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/respond_input", body(target, `,"value":{"a":1}`)), 409, "already_responded", nil)
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/dismiss_input", body(target, "")), 409, "already_responded", nil)
	}
	for _, bad := range []string{`{"inputId":"` + run + `/i99"}`, `{"inputId":"` + run + `"}`, `{"inputId":"x"}`} {
		for _, path := range []string{"get_input", "respond_input", "dismiss_input"} {
			apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/"+path, bad), 404, "not_found", nil)
		}
	}
	for _, path := range []string{"get_input", "respond_input", "dismiss_input"} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/"+path, `{}`), 400, "bad_request", apitest.Details{"inputId": "required"})
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/"+path, body("i1", ""), "X-Project", "other"), 404, "not_found", nil)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/inputs/"+url.PathEscape(run+"/i99"), ""), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/inputs", "", "X-Project", "other"), 404, "not_found", nil)
	if resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/inputs", ""); strings.TrimSpace(resp.Body.String()) != "{}" {
		t.Errorf("still listed: %s", resp.Body)
	}
}

// A request that is resent because its response was lost gets the same response as the first time.
func TestInputResponsesAreIdempotent(t *testing.T) {
	t.Parallel()
	m, s, _, run := apitest.NodeWithInputs(t)
	for path, id := range map[string]string{"/api/respond_input": "i2", "/api/dismiss_input": "i3"} {
		body := `{"inputId":"` + run + `/` + id + `","requestId":"` + ulidAt(m.Now()) + `"}`
		for range 2 {
			if resp := apitest.DoRequest(s, "POST", path, body); resp.Code != 200 {
				t.Errorf("%s: %d %s", path, resp.Code, resp.Body)
			}
		}
	}
	expired := `{"inputId":"` + run + `/i4","requestId":"` + ulidAt(m.Now()-2*core.RequestWindow) + `"}`
	if resp := apitest.DoRequest(s, "POST", "/api/respond_input", expired); resp.Code != 409 || !strings.Contains(resp.Body.String(), `"error":"expired"`) {
		t.Errorf("expired request: %d %s", resp.Code, resp.Body)
	}
}

// A question shows the newest files of the run until it is answered.
func TestQuestionsShowFiles(t *testing.T) {
	t.Parallel()
	m, s, _, run := apitest.NodeWithInputs(t)
	var want []string
	for i := range 7 {
		a := m.Must(&assets.PersistAsset{Session: "sess1", Execution: run + ":1:1", Name: "plot", Count: 2, Size: int64(i), BlobKey: blob.KeyOf([]byte{byte(i)})})
		want = append(want, a.Asset.ID)
	}
	files := func() (ids []string) {
		var doc apitype.InputDoc
		if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/inputs/"+url.PathEscape(run+"/i2"), "").Body.Bytes(), &doc); err != nil {
			t.Fatal(err)
		}
		for _, f := range doc.Files {
			ids = append(ids, f.AssetID)
		}
		return ids
	}
	got := files()
	for _, id := range got {
		if !slices.Contains(want, id) {
			t.Errorf("%s is not a file of the run", id)
		}
	}
	if len(got) != runs.MaxQuestionFiles {
		t.Errorf("%d files are shown", len(got))
	}
	m.Must(&calls.DismissInput{RequestID: ulidAt(m.Now()), Input: run + "/i2"})
	if got := files(); got != nil {
		t.Errorf("an answered question shows %v", got)
	}
}

// Lists show a question in readable form.
func TestQuestionLine(t *testing.T) {
	t.Parallel()
	in := &state.Input{Template: "\nPay **{amount} EUR** to {who}?\nIt cannot be taken back.", Placeholders: []state.Placeholder{
		{Name: "amount", Value: state.Value{Data: []byte("129.9")}}, {Name: "who", Value: state.Value{Data: []byte(`"{amount}"`)}}}}
	if got := runs.QuestionLine(in); got != "Pay 129.9 EUR to {amount}?" {
		t.Error(got)
	}
	if in.Title = "Refund"; runs.QuestionLine(in) != "Refund: Pay 129.9 EUR to {amount}?" {
		t.Error(runs.QuestionLine(in))
	}
	if in.Template = ""; runs.QuestionLine(in) != "Refund" {
		t.Error(runs.QuestionLine(in))
	}
}
