//go:build e2e

package faults

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// TestStormAcrossFailover sends 200 submissions to all nodes while the leader is killed. Each is
// acknowledged and finishes exactly once. The leader serves no modules, so that no task dies with
// it.
func TestStormAcrossFailover(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Add()
	m.Add("--repo", "flows")
	m.Add("--repo", "flows")
	m.Ready()
	faulttest.NoRetry(t)
	leader := m.Leader()
	for i := 0; leader != m.Nodes[0]; i++ {
		if i == 10 {
			t.Fatalf("%s did not become the leader", m.Nodes[0].Name)
		}
		leader.GracefulStop() // transfers leadership
		leader.Start()
		m.Ready()
		leader = m.Leader()
	}
	start, killedAt := storm(m, 200, leader)
	t.Logf("all submissions were acknowledged %s after the leader died", time.Since(killedAt).Round(time.Millisecond))
	m.Settle(e2e.WaitTimeout)
	t.Logf("all runs finished %s after the first submission", time.Since(start).Round(time.Millisecond))
	m.Verify(true)
	values := values(m)
	for _, e := range m.History.All() {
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
func storm(m *e2e.Mesh, submissions int, victim *e2e.Node) (start, killedAt time.Time) {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.T.Context(), e2e.WaitTimeout)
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
				nodes := slices.Concat(m.Nodes[i%len(m.Nodes):], m.Nodes[:i%len(m.Nodes)])
				if _, err := m.SubmitWithFailover(ctx, nodes, target, fmt.Sprintf("s%d", i), ""); err != nil {
					m.T.Errorf("submission %d through %s: %v", i, nodes[0].Name, err)
				}
			}
		})
	}
	start = time.Now()
	for i := range submissions {
		if i == submissions/3 {
			victim.HardKill()
			killedAt = time.Now()
		}
		jobs <- i
	}
	close(jobs)
	wg.Wait()
	return start, killedAt
}

// values returns the outcome of each run as JSON: its value, or else its result.
func values(m *e2e.Mesh) map[string]string {
	m.T.Helper()
	n, out := m.Running()[0], map[string]string{}
	for run := range m.Runs(n) {
		_, root := m.Document(n, run).Steps[run+":1"].Latest()
		switch {
		case root == nil || root.Result == nil:
			out[run] = "nothing"
		case root.Result.Value != nil:
			out[run] = e2e.Compact(string(root.Result.Value.Data))
		default:
			out[run] = string(root.Result.Raw)
		}
	}
	return out
}
