package runs

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/oklog/ulid/v2"
)

// newProgressFixture gives each decision its own millisecond, as a rerun is later than the calls
// that it replaces.
func newProgressFixture(t *testing.T) (m *apitest.MemoryNode, s *api.Server, w string) {
	m, s, w = apitest.NewWatchFixture(t)
	now := m.Now()
	m.Now = func() int64 { now++; return now }
	return m, s, w
}

func TestProgress(t *testing.T) {
	t.Parallel()
	m, s, w := newProgressFixture(t)
	run := m.Submit(w, "m", "flow")
	workflow, task := run.ExecutionID, run.RunID+":2:1"
	path := "/api/run_progress?workspaceId=" + w + "&runId="
	add := func(execution string, metric journal.Metric) {
		m.Metrics.List = append(m.Metrics.List, journal.Entry{RunID: run.RunID, ExecutionID: execution, WorkspaceID: w, Metric: &metric})
	}
	define := func(execution, key, definition string) {
		add(execution, journal.Metric{Key: key, Definition: json.RawMessage(definition)})
	}
	expect := func(query, want string) {
		t.Helper()
		var p apitype.RunProgress
		resp := apitest.DoRequest(s, "GET", path+run.RunID+query, "")
		if resp.Code != 200 || json.Unmarshal(resp.Body.Bytes(), &p) != nil {
			t.Fatal(resp.Code, resp.Body)
		}
		total, _ := json.Marshal(p.Total)
		if got := fmt.Sprintf("%v/%s %q %v %d", p.Count, total, p.Message, p.Waiting, len(p.Questions)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		again := apitest.DoRequest(s, "GET", path+run.RunID+query, "")
		if index := resp.Header().Get("Coflux-Index"); index == "" || index != again.Header().Get("Coflux-Index") {
			t.Errorf("the log has moved from index %q: %v", index, again.Header())
		}
	}
	expect("", `0/null "" false 0`)

	define(workflow, "loss", `{"upper":1}`)
	define(workflow, "convert #1", `{"progress":true,"upper":200}`)
	add(workflow, journal.Metric{Key: "convert #1", Value: 40, At: 1})
	add(workflow, journal.Metric{Key: "loss", Value: 0.5, At: 2})
	define(task, "progress", `{"progress":true,"lower":10,"upper":15}`)
	add(task, journal.Metric{Key: "progress", Value: 12, At: 1})
	expect("", `40/200 "convert" false 0`) // the workflow's count is incomplete

	add(workflow, journal.Metric{Key: "convert #1", Value: 200, At: 3})
	add(task, journal.Metric{Key: "progress", Value: 13, At: 2})
	expect("", `3/5 "" false 0`)

	define(workflow, "Saving", `{"progress":true}`)
	add(workflow, journal.Metric{Key: "Saving", Value: 7, At: 5})
	add(workflow, journal.Metric{Key: "convert #1", Value: 200, At: 4}) // delayed by its throttle
	expect("", `7/null "Saving" false 0`)

	var questions []string
	for n, template := range []string{"Publish?", "Notify?", "Only submitted"} {
		questions = append(questions, m.Must(&calls.SubmitInput{Session: "s1", Execution: workflow, Number: int64(n + 1), Template: template}).InputID)
	}
	m.Must(&calls.AddDependency{Session: "s1", Execution: workflow, On: questions[:2]})
	expect("", `7/null "Publish?" true 0`)
	expect("&questions=5", `7/null "Publish?" true 3`)

	m.Must(&runs.Cancel{Workspace: w, Execution: workflow})
	expect("", `7/null "Saving" false 0`)
	m.Metrics.List = slices.DeleteFunc(m.Metrics.List, func(e journal.Entry) bool { return e.ExecutionID == task }) // it has no row
	m.Must(&runs.RerunStep{RequestID: ulid.Make().String(), Workspace: w, Step: run.RunID + ":1"})
	expect("", `0/null "" false 0`)

	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", path+"Rnone", ""), 404, "not_found", nil)
}

func TestRerunDropsTheProgressOfAnUnfinishedCall(t *testing.T) {
	t.Parallel()
	m, s, w := newProgressFixture(t)
	run := m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "m", Target: "flow",
		Options: state.Options{Durable: true}, Given: []string{"Durable"}})
	task := m.Must(&calls.SubmitStep{Session: "s1", Parent: run.ExecutionID, Number: 1, Type: state.TypeTask, Module: "m", Target: "task"}).ExecutionID
	for _, metric := range []*journal.Metric{{Key: "progress", Definition: json.RawMessage(`{"progress":true}`)}, {Key: "progress", Value: 6}} {
		m.Metrics.List = append(m.Metrics.List, journal.Entry{RunID: run.RunID, ExecutionID: task, WorkspaceID: w, Metric: metric})
	}
	count := func() float64 {
		var p apitype.RunProgress
		resp := apitest.DoRequest(s, "GET", "/api/run_progress?workspaceId="+w+"&runId="+run.RunID, "")
		if resp.Code != 200 || json.Unmarshal(resp.Body.Bytes(), &p) != nil {
			t.Fatal(resp.Code, resp.Body)
		}
		return p.Count
	}
	m.Must(&runs.Cancel{Workspace: w, Execution: run.ExecutionID})
	before := count()
	m.Must(&runs.RerunStep{RequestID: ulid.Make().String(), Workspace: w, Step: run.RunID + ":1"})
	if after := count(); before != 6 || after != 0 {
		t.Errorf("the count is %v before the rerun and %v after it, want 6 and 0", before, after)
	}
}
