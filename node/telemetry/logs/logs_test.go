package logs

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// Stored definitions are returned promptly while newer points wait for a slow disk, whether or not
// the other nodes respond.
func TestDefinitionsOnBusyNode(t *testing.T) {
	t.Parallel()
	for name, nodes := range map[string]int{"alone": 1, "with frozen peers": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := startLogMesh(t, nodes)
				l := m.nodes["n0"]
				add := func(metric journal.Metric) {
					l.Add(journal.Entry{RunID: "R1", ExecutionID: "R1:1:1", WorkspaceID: "W1", Metric: &metric})
				}
				add(journal.Metric{Key: "loss", Definition: json.RawMessage(`{"units":"%"}`)})
				l.Drain(t.Context())

				m.set(func() { m.frozen["n1"], m.frozen["n2"] = true, true })
				l.writeSem <- struct{}{}
				defer func() { <-l.writeSem }()
				add(journal.Metric{Key: "loss", Value: 1})

				start := time.Now()
				if got := l.Definitions(t.Context(), "R1"); len(got) != 1 {
					t.Errorf("got %d definitions, want 1", len(got))
				}
				if elapsed := time.Since(start); elapsed > definitionsTimeout {
					t.Errorf("the query took %s", elapsed)
				}
			})
		})
	}
}

// A node whose search has stopped early does not hide the definitions that another node has found.
func TestDefinitionsWithUnfinishedSearch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := startLogMesh(t, 3).nodes["n0"]
		for _, key := range []string{"a", "b", "c"} {
			l.Add(journal.Entry{RunID: "R1", ExecutionID: "R1:1:1", WorkspaceID: "W1", Metric: &journal.Metric{Key: key, Definition: json.RawMessage(`{}`)}})
		}
		l.Flush(t.Context())
		partial, err := l.QueryLocal(t.Context(), journal.Query{RunID: "R1", Kind: journal.Definitions, Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range []journal.Page{partial, {More: true}} {
			page.Journal = "other"
			synctest.Wait()
			l.Post = func(context.Context, string, string, []byte) (io.ReadCloser, error) {
				body, err := json.Marshal(page)
				return io.NopCloser(bytes.NewReader(body)), err
			}
			if got := l.Definitions(t.Context(), "R1"); len(got) != 3 {
				t.Errorf("the peers found %d: got %d definitions, want 3", len(page.Entries), len(got))
			}
		}
	})
}

// A reader finds entries that are only queued, and those that its own node has missed. It leaves out
// the nodes that have nothing to add.
func TestRunReader(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		oldNode  string
		wasDown  bool
		requests int32
	}{
		"same entries":    {requests: 2},
		"older node":      {oldNode: "n1", requests: 3},
		"missed an entry": {wasDown: true, requests: 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := startLogMesh(t, 3)
				m.set(func() {
					m.oldNode = test.oldNode
					m.dead["n0"] = test.wasDown
				})
				m.logLines("n1", 0, 1)
				m.set(func() { clear(m.dead) })
				m.nodes["n1"].Add(textLine("queued"))

				var requests atomic.Int32
				l := m.nodes["n0"]
				l.Post = func(ctx context.Context, node, path string, body []byte) (io.ReadCloser, error) {
					requests.Add(1)
					return m.post(ctx, node, path, body)
				}
				start := time.Now()
				run := textLine("").RunID
				page, err := l.RunReader(t.Context(), run)(t.Context(), journal.Query{RunID: run, Last: 10})
				if err != nil || len(page.Entries) != 2 {
					t.Errorf("got %d entries and error %v, want 2", len(page.Entries), err)
				}
				if got := requests.Load(); got != test.requests {
					t.Errorf("got %d requests, want %d", got, test.requests)
				}
				if !time.Now().Equal(start) { // the clock is fake
					t.Error("the reader has waited for a timer")
				}
			})
		})
	}
}
