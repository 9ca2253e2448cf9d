package api

import (
	"io"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// wideRun returns a run of 10,000 steps.
func wideRun(b *testing.B) (m *memoryNode, s *Server, w, run string) {
	m = newClockedNode(b)
	s, w = m.server(nil)
	m.openSession("s1", "n1", "alpha", workflowTarget("m", "flow"))
	a := m.submit(w, "m", "flow")
	for n := range int64(9999) {
		m.must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n + 1, Module: "m", Target: "task", Type: state.TypeTask,
			Arguments: []state.Value{{Data: []byte("1")}}})
	}
	return m, s, w, a.RunID
}

func BenchmarkRunDocument(b *testing.B) {
	m, _, w, run := wideRun(b)
	b.ResetTimer()
	for b.Loop() {
		body, err := encodeJSON(newRunDoc(m.store.View(), w, run))
		if err != nil {
			b.Fatal(err)
		}
		_, _ = io.Discard.Write(body)
	}
}

// BenchmarkRunDelta measures the cost to a watcher of one more result in a wide run.
func BenchmarkRunDelta(b *testing.B) {
	m, _, _, run := wideRun(b)
	watch := newRunWatch(visibleRun{Run: m.store.View().Run(run)})
	watch.scan(m.store.View())
	b.ResetTimer()
	for b.Loop() {
		if docs, _ := watch.scan(m.store.View()); len(docs) != 0 {
			b.Fatal("scan reported changes although nothing changed")
		}
	}
}

func BenchmarkSubmit(b *testing.B) {
	m := newMemoryNode(b)
	s, w := m.server(nil)
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["json","{\"a\":[1,2,3]}"]]}`
	for b.Loop() {
		if resp := doRequest(s, "POST", "/api/submit_workflow", body); resp.Code != 200 {
			b.Fatal(resp.Body)
		}
	}
}
