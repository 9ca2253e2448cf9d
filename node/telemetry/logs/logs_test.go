package logs

import (
	"encoding/json"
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
