package runs

import (
	"io"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// wideRun returns a run of 10,000 steps.
func wideRun(b *testing.B) (m *apitest.MemoryNode, s *api.Server, w, run string) {
	m = apitest.NewClockedNode(b)
	s, w = m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"))
	a := m.Submit(w, "m", "flow")
	for n := range int64(9999) {
		m.Must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n + 1, Module: "m", Target: "task", Type: state.TypeTask,
			Arguments: []state.Value{{Data: []byte("1")}}})
	}
	return m, s, w, a.RunID
}

func BenchmarkRunDocument(b *testing.B) {
	m, _, w, run := wideRun(b)
	b.ResetTimer()
	for b.Loop() {
		body, err := base.EncodeJSON(runs.NewRunDoc(m.Store.View(), w, run))
		if err != nil {
			b.Fatal(err)
		}
		_, _ = io.Discard.Write(body)
	}
}

// BenchmarkRunDelta measures the cost to a watcher of one more result in a wide run.
func BenchmarkRunDelta(b *testing.B) {
	m, _, _, run := wideRun(b)
	watch := runs.NewRunWatch(runs.VisibleRun{Run: m.Store.View().Run(run)})
	watch.Scan(m.Store.View())
	b.ResetTimer()
	for b.Loop() {
		if docs, _ := watch.Scan(m.Store.View()); len(docs) != 0 {
			b.Fatal("scan reported changes although nothing changed")
		}
	}
}

func BenchmarkSubmit(b *testing.B) {
	m := apitest.NewMemoryNode(b)
	s, w := m.Server(nil)
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["json","{\"a\":[1,2,3]}"]]}`
	for b.Loop() {
		if resp := apitest.DoRequest(s, "POST", "/api/submit_workflow", body); resp.Code != 200 {
			b.Fatal(resp.Body)
		}
	}
}
