package e2e

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// coflux runs a CLI command against a node.
func (m *mesh) coflux(n *node, args ...string) (stdout string, err error) {
	cmd := exec.CommandContext(m.t.Context(), filepath.Join(bin, "coflux"), append([]string{"--host", n.host()}, args...)...)
	cmd.Env = environment()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("coflux %s: %w\n%s", strings.Join(args, " "), err, stderr.String())
	}
	m.t.Logf("coflux %s: %s%s", strings.Join(args, " "), stderr.String(), out)
	return string(out), err
}

// TestReplaceAllMachines replaces three machines with three others, one at a time and as fast as
// 'coflux nodes remove' returns, while clients submit. The first and the last machine are alive
// when they are removed, and the second is dead. No acknowledged run is lost.
func TestReplaceAllMachines(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startMesh(t, 3)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mu sync.Mutex // guards nodes
	nodes := slices.Clone(m.nodes)
	var wg sync.WaitGroup
	for c := range 2 {
		wg.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				mu.Lock()
				first := (c + k) % len(nodes)
				targets := slices.Concat(nodes[first:], nodes[:first])
				mu.Unlock()
				submitCtx, cancelSubmit := context.WithTimeout(t.Context(), waitTimeout)
				if _, err := m.submitWithFailover(submitCtx, targets, "single", fmt.Sprintf("r%d.%d", c, k), ""); err != nil {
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
	for i, old := range m.nodes[:3] {
		replacement := m.add("--repo", "flows", "--join", net.JoinHostPort("127.0.0.1", strconv.Itoa(m.nodes[2].gossip)))
		await(t, waitTimeout, func() string {
			if err := replacement.client.Readyz(t.Context()); err != nil {
				return err.Error()
			}
			return ""
		})
		mu.Lock()
		nodes = append(slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == old }), replacement)
		mu.Unlock()
		if i == 1 {
			old.hardKill()
		}
		out, err := m.coflux(replacement, "nodes", "remove", old.name)
		if err != nil || !strings.Contains(out, "Removed node '"+old.name+"'") {
			t.Fatal(out, err)
		}
		if i != 1 {
			if status := old.wait(t, waitTimeout); status != removedExitStatus || !strings.Contains(old.tail(3), "was removed from its mesh") {
				t.Fatalf("%s exited with status %d:\n%s", old.name, status, old.tail(3))
			}
		}
	}
	cancel()
	wg.Wait()
	m.ready()
	m.settle(waitTimeout)
	acknowledged := 0
	for _, e := range m.hist.all() {
		if e.Op != "submit" || e.Phase != "ok" {
			continue
		}
		acknowledged++
		if _, err := m.result(m.nodes[5], e.Run, waitTimeout); err != nil {
			t.Errorf("acknowledged run %s was lost: %v", e.Run, err)
		}
	}
	started, _ := m.counts()
	for token, n := range started {
		if limit := m.maxStarts(token); n > limit {
			t.Errorf("%d executions of %s started, want at most %d", n, token, limit)
		}
	}
	t.Logf("%d runs were acknowledged, and all have an outcome", acknowledged)
}
