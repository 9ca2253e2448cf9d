package e2e

import (
	"fmt"
	"testing"
	"time"
)

// manyWorkers is the number of workers attached to one node.
const manyWorkers = 40

// TestManyWorkers attaches forty workers with one slot each to one node, and kills the node while
// each runs a task. The node restarts, the workers reconnect, and each task runs once.
func TestManyWorkers(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	n := m.add()
	m.ready()
	start := time.Now()
	for started := 0; started < manyWorkers; { // avoid starting all Python processes at once
		for range 10 {
			m.startWorker(n.host(), "--concurrency", "1")
			started++
		}
		m.awaitAgents(n, started)
	}
	t.Logf("%d workers were connected after %s", manyWorkers, time.Since(start).Round(time.Millisecond))
	runs := map[string]string{}
	for i := range manyWorkers {
		token := fmt.Sprintf("w%d", i)
		runs[token] = m.submit(n, "single", token, "gate")
	}
	for token := range runs {
		m.awaitStart(token)
	}
	n.hardKill()
	n.start()
	m.openGate("gate")
	for token, run := range runs {
		if got := m.value(n, run); got != `"`+token+`"` {
			t.Errorf("the run for %s returned %s", token, got)
		}
	}
	m.verify(true)
}
