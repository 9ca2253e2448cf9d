package runs

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"github.com/google/go-cmp/cmp"
)

// Users can view a stream's status and a range of its items without counting as readers.
func TestShowStream(t *testing.T) {
	t.Parallel()
	m, s, w := apitest.NewWatchFixture(t)
	a := m.Submit(w, "m", "flow")
	id := m.Must(&streams.OpenStream{Session: "s1", Execution: a.ExecutionID}).Stream
	write := func(items int, ending *state.StreamEnd) {
		v := m.Store.View()
		parsed, _ := state.ParseStreamID(id)
		r := &streams.WriteStream{Session: "s1", Execution: a.ExecutionID, First: v.StreamLength(parsed), Ending: ending}
		for n := range items {
			r.Items = append(r.Items, state.Value{Data: fmt.Append(nil, r.First+int64(n))})
		}
		m.Must(r)
	}
	show := func(query string) (summary string) {
		t.Helper()
		var doc apitype.Stream
		resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/streams/"+id+query, "")
		if err := json.Unmarshal(resp.Body.Bytes(), &doc); resp.Code != 200 || err != nil {
			t.Fatal(resp.Code, resp.Body)
		}
		summary = fmt.Sprint(doc.State, " ", doc.Length, " of ", doc.Writer.Target)
		if n := len(doc.Items); n > 0 {
			summary += fmt.Sprint(": ", doc.First, " to ", string(doc.Items[n-1].Data))
			if first := string(doc.Items[0].Data); first != fmt.Sprint(doc.First) {
				t.Errorf("the first item is %s, want %d", first, doc.First)
			}
		}
		if doc.Error != nil {
			summary += " " + doc.Error.Type
		}
		return summary
	}
	check := func(want, got string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	check("open 0 of flow", show(""))
	write(70, nil)
	write(70, nil)
	check("open 140 of flow: 40 to 139", show(""))
	check("open 140 of flow: 0 to 39", show("?before=40"))
	check("open 140 of flow", show("?before=0"))
	write(1, &state.StreamEnd{Reason: "errored", Error: &state.Error{Type: "E"}})
	check("errored 141 of flow: 41 to 140 E", show(""))
	if len(m.RequestedItems) > 0 {
		t.Errorf("viewing the stream counts as reading it: %v", m.RequestedItems)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/streams/"+a.RunID+":1_7", ""), 404, "not_found", nil)
}

// The steps of a run report their streams and checkpoints as soon as these change.
func TestStepsShowStreams(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		path := "/topics/workspaces/" + w + "/runs/" + a.RunID + "/steps"
		l, done := apitest.OpenEventStream(t.Context(), s, path)
		expect := func(want ...string) {
			t.Helper()
			var event apitype.Steps
			if err := json.Unmarshal([]byte(strings.TrimPrefix(<-l.Sent, "data: ")), &event); err != nil {
				t.Fatal(err)
			}
			var got []string
			for i := range len(event.Steps["1"].Streams) {
				got = append(got, event.Steps["1"].Streams[fmt.Sprintf("%s:1_%d", a.RunID, i)])
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		}
		expect()
		m.Must(&streams.OpenStream{Session: "s1", Execution: a.ExecutionID})
		expect("open")
		m.Must(&streams.OpenStream{Session: "s1", Execution: a.ExecutionID, Position: 1})
		expect("open", "open")
		m.Must(&calls.SaveCheckpoints{Session: "s1", Execution: a.ExecutionID, Writes: []query.CheckpointWrite{
			{Name: "page", Value: &state.Value{Data: []byte("7")}}, {Name: "_cursor", Value: &state.Value{Data: []byte("1")}}}})
		m.Finish("s1", a.ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
		expect("open", "open")
		time.Sleep(time.Second)
		m.Must(&streams.WriteStream{Session: "s1", Execution: a.ExecutionID, Items: []state.Value{{Data: []byte("5")}}, Ending: &state.StreamEnd{Reason: "complete"}})
		expect("complete", "open")

		var doc apitype.StepDoc
		if err := json.Unmarshal(apitest.DoRequest(s, "GET", path+"/1", "").Body.Bytes(), &doc); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(map[string]apitype.StreamFacts{a.RunID + ":1_0": {State: "complete", Length: 1}, a.RunID + ":1_1": {State: "open", Length: 0}}, doc.Streams); diff != "" {
			t.Error(diff)
		}
		if len(doc.Checkpoints) != 1 || string(doc.Checkpoints["page"].Data) != "7" {
			t.Errorf("the step's checkpoints are %v", doc.Checkpoints)
		}
		handle := `{"type":"dict","items":["a",[{"type":"stream","id":"` + a.RunID + `:1_0","stride":{"start":0,"stop":null,"step":2}}]]}`
		if got := runs.StepDependencies(&state.Step{Run: a.RunID, Arguments: []state.Value{{Data: []byte(handle)}}}); !slices.Equal(got, []int{1}) {
			t.Errorf("a step that reads the stream depends on %v, want [1]", got)
		}
		s.Stop()
		<-done
	})
}
