package runs

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

func TestStepSummaries(t *testing.T) {
	t.Parallel()
	_, s, w, run := apitest.Example(t)
	path := "/topics/workspaces/" + w + "/runs/" + run + "/steps"
	apitest.Golden(t, "steps", apitest.DoRequest(s, "GET", path, "").Body.Bytes())
	apitest.Golden(t, "step", apitest.DoRequest(s, "GET", path+"/2", "").Body.Bytes())
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", path+"/99", ""), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", path+"/x", ""), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", strings.Replace(path, run, "Rnone", 1), ""), 404, "not_found", nil)
}

// A step is not resent just because it has called other steps. Otherwise a run of n steps would
// send O(n²) data.
func TestStepSummariesSendOnlyChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		ctx, cancel := context.WithCancel(t.Context())
		l, done := apitest.OpenEventStream(ctx, s, "/topics/workspaces/"+w+"/runs/"+a.RunID+"/steps")
		expect := func(wantRun bool, want map[string]string) {
			t.Helper()
			var event apitype.Steps
			if err := json.Unmarshal([]byte(strings.TrimPrefix(<-l.Sent, "data: ")), &event); err != nil {
				t.Fatal(err)
			}
			got := map[string]string{}
			for number, step := range event.Steps {
				got[number] = step.Attempts[len(step.Attempts)-1].Status
			}
			if diff := cmp.Diff(want, got); diff != "" || (event.Run != nil) != wantRun {
				t.Errorf("the event includes the run: %v; %s", event.Run != nil, diff)
			}
		}
		expect(true, map[string]string{"1": "running"})
		call := func(n int64) string {
			return m.Must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
		}
		first := call(1)
		call(2)
		expect(false, map[string]string{"2": "running", "3": "running"})
		m.Finish("s1", first, state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Message: "no"}})
		expect(false, map[string]string{"2": "failed"})
		cancel()
		<-done
	})
}

// A step's summary identifies the attempt that called it.
func TestStepSummariesIdentifyCallingAttempt(t *testing.T) {
	t.Parallel()
	m, s, w := apitest.NewWatchFixture(t)
	a := m.Submit(w, "m", "flow")
	first := m.Must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: 1, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
	m.Finish("s1", first, state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}})
	m.Finish("s1", a.ExecutionID, state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}})
	if resp := apitest.DoRequest(s, "POST", "/api/rerun_step", `{"workspaceId": "`+w+`", "stepId": "`+a.RunID+`:1"}`); resp.Code != 200 {
		t.Fatal(resp.Code, resp.Body)
	}
	m.Must(&calls.SubmitStep{Session: "s1", Parent: a.RunID + ":1:2", Number: 1, Module: "m", Target: "task", Type: state.TypeTask})

	var doc apitype.Steps
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+a.RunID+"/steps", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	if before, after := doc.Steps["2"], doc.Steps["3"]; before.ParentAttempt != 0 || after.ParentAttempt != 2 || after.Memoized {
		t.Errorf("before the rerun: %+v; after it: %+v", before, after)
	}
}

// A step's summary includes the steps whose results it received, its files, and any non-default
// priority.
func TestStepSummariesIncludeDependenciesAssetsAndPriority(t *testing.T) {
	t.Parallel()
	m, s, w := apitest.NewWatchFixture(t)
	low := 0
	a := m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "m", Target: "flow", Options: state.Options{Priority: &low}})
	call := func(n int64, dependencies ...string) string {
		value := state.Value{Data: []byte(`1`)}
		for _, id := range dependencies {
			value.References = append(value.References, state.Reference{Kind: state.KindExecution, ID: id})
		}
		return m.Must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n, Module: "m", Target: "task", Type: state.TypeTask, Arguments: []state.Value{value}}).ExecutionID
	}
	first := call(1)
	second := call(2, first)
	call(3, first, second, first)
	asset := m.Must(&assets.PersistAsset{Session: "s1", Execution: first, Name: "plot", Count: 2, Size: 9, BlobKey: blob.KeyOf([]byte("list"))}).Asset.ID

	var doc apitype.Steps
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+a.RunID+"/steps", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	got := map[string][]int{}
	for number, step := range doc.Steps {
		got[number] = step.Uses
	}
	if diff := cmp.Diff(map[string][]int{"1": nil, "2": nil, "3": {2}, "4": {2, 3}}, got); diff != "" {
		t.Error(diff)
	}
	name := "plot"
	if diff := cmp.Diff(map[string]apitype.AssetSummary{asset: {Name: &name, TotalCount: 2, TotalSize: 9}}, doc.Steps["2"].Attempts[0].Assets); diff != "" {
		t.Error(diff)
	}
	if p := doc.Run.Priority; p == nil || *p != 0 {
		t.Errorf("the run has priority %v", p)
	}
	if page := apitest.DoRequest(s, "GET", "/api/runs?workspaceId="+w, "").Body.String(); !strings.Contains(page, `"priority":0`) {
		t.Errorf("the run list does not include the priority: %s", page)
	}
}

// Each repeated call replaces the failure just before it. The search starts there, because skipping
// the later failures would take quadratic time.
func TestStepSummariesReplacePrecedingFailure(t *testing.T) {
	t.Parallel()
	m, s, w := apitest.NewWatchFixture(t)
	a := m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "m", Target: "flow", Options: state.Options{Memo: true}})
	failure := state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}
	failThreeCalls := func(parent string) {
		for n := range int64(3) {
			m.Finish("s1", m.Must(&calls.SubmitStep{Session: "s1", Parent: parent, Number: n + 1, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID, failure)
		}
		m.Finish("s1", parent, failure)
	}
	failThreeCalls(a.ExecutionID)
	if resp := apitest.DoRequest(s, "POST", "/api/rerun_step", `{"workspaceId": "`+w+`", "stepId": "`+a.RunID+`:1"}`); resp.Code != 200 {
		t.Fatal(resp.Code, resp.Body)
	}
	failThreeCalls(a.RunID + ":1:2")

	var doc apitype.Steps
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+a.RunID+"/steps", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for number, step := range doc.Steps {
		got[number] = step.Replaces
	}
	if diff := cmp.Diff(map[string]int{"1": 0, "2": 0, "3": 0, "4": 0, "5": 4, "6": 5, "7": 6}, got); diff != "" {
		t.Error(diff)
	}
}
