//go:build e2e

package faults

import (
	"fmt"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// manyWorkers is the number of workers attached to one node.
const manyWorkers = 40

// TestManyWorkers attaches forty workers with one slot each to one node, and kills the node while
// each runs a task. The node restarts, the workers reconnect, and each task runs once.
func TestManyWorkers(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	start := time.Now()
	for started := 0; started < manyWorkers; { // avoid starting all Python processes at once
		for range 10 {
			m.StartWorker(n.Host(), "--concurrency", "1")
			started++
		}
		m.AwaitAgents(n, started)
	}
	t.Logf("%d workers were connected after %s", manyWorkers, time.Since(start).Round(time.Millisecond))
	runs := map[string]string{}
	for i := range manyWorkers {
		token := fmt.Sprintf("w%d", i)
		runs[token] = m.Submit(n, "single", token, "gate")
	}
	for token := range runs {
		m.AwaitStart(token)
	}
	n.HardKill()
	n.Start()
	m.OpenGate("gate")
	for token, run := range runs {
		if got := m.Value(n, run); got != `"`+token+`"` {
			t.Errorf("the run for %s returned %s", token, got)
		}
	}
	m.Verify(true)
}
