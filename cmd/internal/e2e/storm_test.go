package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// TestStormAcrossFailover sends 200 submissions to all nodes while the leader is killed. Each is
// acknowledged and finishes exactly once. The leader serves no modules, so that no task dies with
// it.
func TestStormAcrossFailover(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.add()
	m.add("--repo", "flows")
	m.add("--repo", "flows")
	m.ready()
	faulttest.NoRetry(t)
	leader := m.leader()
	for i := 0; leader != m.nodes[0]; i++ {
		if i == 10 {
			t.Fatalf("%s did not become the leader", m.nodes[0].name)
		}
		leader.gracefulStop() // transfers leadership
		leader.start()
		m.ready()
		leader = m.leader()
	}
	start, killedAt := m.storm(200, leader)
	t.Logf("all submissions were acknowledged %s after the leader died", time.Since(killedAt).Round(time.Millisecond))
	m.settle(waitTimeout)
	t.Logf("all runs finished %s after the first submission", time.Since(start).Round(time.Millisecond))
	m.verify(true)
	values := m.values()
	for _, e := range m.hist.all() {
		if e.Op != "submit" || e.Phase != "ok" {
			continue
		}
		if got := values[e.Run]; got != fmt.Sprintf("%q", e.Token) && got != fmt.Sprintf(`[%q,%q]`, e.Token, e.Token+".1") {
			t.Errorf("run %s of %s ended with %s (I8)", e.Run, e.Token, got)
		}
	}
}

// storm sends submissions to all nodes, and kills victim after a third of them have received a
// response.
func (m *mesh) storm(submissions int, victim *node) (start, killedAt time.Time) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), waitTimeout)
	defer cancel()
	var wg sync.WaitGroup
	jobs := make(chan int)
	for range 16 {
		wg.Go(func() {
			for i := range jobs {
				target := "single"
				if i%4 == 0 {
					target = "parent"
				}
				nodes := slices.Concat(m.nodes[i%len(m.nodes):], m.nodes[:i%len(m.nodes)])
				if _, err := m.submitWithFailover(ctx, nodes, target, fmt.Sprintf("s%d", i), ""); err != nil {
					m.t.Errorf("submission %d through %s: %v", i, nodes[0].name, err)
				}
			}
		})
	}
	start = time.Now()
	for i := range submissions {
		if i == submissions/3 {
			victim.hardKill()
			killedAt = time.Now()
		}
		jobs <- i
	}
	close(jobs)
	wg.Wait()
	return start, killedAt
}

// values returns the outcome of each run as JSON: its value, or else its result.
func (m *mesh) values() map[string]string {
	m.t.Helper()
	n, out := m.running()[0], map[string]string{}
	for run := range m.runs(n) {
		_, root := m.document(n, run).Steps[run+":1"].Latest()
		switch {
		case root == nil || root.Result == nil:
			out[run] = "nothing"
		case root.Result.Value != nil:
			out[run] = compact(string(root.Result.Value.Data))
		default:
			out[run] = string(root.Result.Raw)
		}
	}
	return out
}
