//go:build e2e

package faults

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestReplaceAllMachines replaces three machines with three others, one at a time and as fast as
// 'coflux nodes remove' returns, while clients submit. The first and the last machine are alive
// when they are removed, and the second is dead. No acknowledged run is lost.
func TestReplaceAllMachines(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mu sync.Mutex // guards nodes
	nodes := slices.Clone(m.Nodes)
	var wg sync.WaitGroup
	for c := range 2 {
		wg.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				mu.Lock()
				first := (c + k) % len(nodes)
				targets := slices.Concat(nodes[first:], nodes[:first])
				mu.Unlock()
				submitCtx, cancelSubmit := context.WithTimeout(t.Context(), e2e.WaitTimeout)
				if _, err := m.SubmitWithFailover(submitCtx, targets, "single", fmt.Sprintf("r%d.%d", c, k), ""); err != nil {
					t.Error(err)
				}
				cancelSubmit()
				select {
				case <-time.After(100 * time.Millisecond):
				case <-ctx.Done():
				}
			}
		})
	}
	for i, old := range m.Nodes[:3] {
		replacement := m.Add("--repo", "flows", "--join", net.JoinHostPort("127.0.0.1", strconv.Itoa(m.Nodes[2].Gossip)))
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if err := replacement.Client.Readyz(t.Context()); err != nil {
				return err.Error()
			}
			return ""
		})
		mu.Lock()
		nodes = append(slices.DeleteFunc(slices.Clone(nodes), func(n *e2e.Node) bool { return n == old }), replacement)
		mu.Unlock()
		if i == 1 {
			old.HardKill()
		}
		out, err := m.Coflux(replacement, "nodes", "remove", old.Name)
		if err != nil || !strings.Contains(out, "Removed node '"+old.Name+"'") {
			t.Fatal(out, err)
		}
		if i != 1 {
			if status := old.Wait(t, e2e.WaitTimeout); status != e2e.RemovedExitStatus || !strings.Contains(old.Tail(3), "was removed from its mesh") {
				t.Fatalf("%s exited with status %d:\n%s", old.Name, status, old.Tail(3))
			}
		}
	}
	cancel()
	wg.Wait()
	m.Ready()
	m.Settle(e2e.WaitTimeout)
	acknowledged := 0
	for _, e := range m.History.All() {
		if e.Op != "submit" || e.Phase != "ok" {
			continue
		}
		acknowledged++
		if _, err := m.Result(m.Nodes[5], e.Run, e2e.WaitTimeout); err != nil {
			t.Errorf("acknowledged run %s was lost: %v", e.Run, err)
		}
	}
	started, _ := m.Counts()
	for token, n := range started {
		if limit := m.MaxStarts(token); n > limit {
			t.Errorf("%d executions of %s started, want at most %d", n, token, limit)
		}
	}
	t.Logf("%d runs were acknowledged, and all have an outcome", acknowledged)
}
