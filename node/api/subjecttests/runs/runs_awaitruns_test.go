package runs

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/google/go-cmp/cmp"
)

// awaitRuns requests the status of runs.
func awaitRuns(t *testing.T, s *api.Server, body map[string]any) map[string]apitype.AwaitedRun {
	t.Helper()
	encoded, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	var doc struct{ Runs map[string]apitype.AwaitedRun }
	if w := apitest.DoRequest(s, "POST", "/api/await_runs", string(encoded)); w.Code != 200 || json.Unmarshal(w.Body.Bytes(), &doc) != nil {
		t.Fatal(w.Code, w.Body)
	}
	return doc.Runs
}

func TestAwaitRuns(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("sess1", "n1", "alpha", apitest.WorkflowTarget("m", "t"))
	var submitted []apitest.SubmitResponse
	var ids []string
	for range 3 {
		submitted = append(submitted, apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}}))
		ids = append(ids, submitted[len(submitted)-1].RunID)
	}
	all := map[string]any{"workspaceId": w, "runIds": ids, "timeoutMs": 0}
	for id, run := range awaitRuns(t, s, all) {
		if run.Status == "completed" || run.Result != nil || run.ExecutionID != id+":1:1" {
			t.Errorf("%s: %+v", id, run)
		}
	}

	go func() {
		time.Sleep(10 * time.Millisecond)
		m.Finish("sess1", submitted[1].ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("7"), Pickle: "gA=="}})
	}()
	all["timeoutMs"] = 60_000
	value := map[string]any{"type": "value", "createdBy": nil, "value": map[string]any{"type": "raw", "data": 7.0, "references": []any{}}}
	if diff := cmp.Diff(map[string]apitype.AwaitedRun{ids[1]: {Status: "completed", Result: value, Exact: "gA=="}}, awaitRuns(t, s, all)); diff != "" {
		t.Error(diff)
	}
	all["runIds"] = []string{ids[0], "Rnone"}
	if got := awaitRuns(t, s, all); len(got) != 1 || got["Rnone"].Status != "missing" || len(got["Rnone"].Reasons) != 1 {
		t.Errorf("%+v", got)
	}
	for _, bad := range []any{[]string{}, make([]string, runs.MaxAwaited+1), 1} {
		encoded, _ := json.Marshal(map[string]any{"workspaceId": w, "runIds": bad})
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/await_runs", string(encoded)), 400, "bad_request", apitest.Details{"runIds": "invalid"})
	}
}

// Arguments are stored with the metadata that the Python package sends along with the JSON.
func TestArgumentsFromPython(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Register(w, "m", map[string]apitype.Definition{"t": {Parameters: []apitype.Parameter{{Name: "a"}, {Name: "b"}, {Name: "c"}}}})
	content := []byte("content")
	key := blob.KeyOf(content)
	m.Blobs.Content[key] = content
	body := func(values ...string) map[string]any {
		return map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{{"value", values[0]}, {"value", values[1]}},
			"namedArguments": map[string][]string{"c": {"json", "1"}}}
	}
	fragment := `{"type":"fragment","format":"pickle","blobKey":"` + key + `","size":7,"metadata":{"type":"Order"}}`
	got := apitest.Submit(t, s, body(`{"data":{"type":"tuple","items":[1]},"exact":"gA==","cacheKey":"abc","references":[]}`,
		`{"key":"`+key+`","size":7,"references":[`+fragment+`]}`))
	want := []state.Value{{Data: []byte(`{"type":"tuple","items":[1]}`), Pickle: "gA==", Key: "abc"}, {BlobKey: key, Size: 7, References: []state.Reference{
		{Kind: "fragment", Format: "pickle", BlobKey: key, Size: 7, Metadata: []byte(`{"type":"Order"}`)}}}, {Data: []byte("1")}}
	if diff := cmp.Diff(want, m.Store.View().Step(state.StepID{Run: got.RunID, Number: 1}).Arguments); diff != "" {
		t.Error(diff)
	}

	indexBefore := m.Store.Index()
	missing := strings.Replace(fragment, key, strings.Repeat("ab", 32), 1)
	for _, bad := range []string{``, `{}`, `{"data":1,"key":"` + key + `"}`, `{"key":"x"}`, `{"data":1,"references":[{"type":"execution"}]}`,
		`{"data":1,"references":[{"type":"fragment","blobKey":"../x"}]}`, `{"data":1,"exact":"` + strings.Repeat("x", 5000) + `"}`} {
		encoded, _ := json.Marshal(body("{\"data\":1}", bad))
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/submit_workflow", string(encoded)), 400, "bad_request", apitest.Details{"arguments.1": "invalid"})
	}
	encoded, _ := json.Marshal(body(`{"data":1}`, `{"data":1,"references":[`+missing+`]}`))
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/submit_workflow", string(encoded)), 404, "not_found", nil)
	if m.Store.Index() != indexBefore {
		t.Error("a refused request changed the state")
	}
}

// A request with namedArguments needs a workflow definition even if the map is empty, so that a
// client gets an error immediately if the workflow does not exist.
func TestNamedArgumentsNeedADefinition(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	body := `{"workspaceId":"` + w + `","module":"m","target":"none","arguments":[],"namedArguments":{}}`
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/submit_workflow", body), 404, "not_found", nil)
}
