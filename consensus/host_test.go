package consensus

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestOneNodeCommits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.write("a")
		c.write("b")
		if diff := cmp.Diff([]string{"a", "b"}, c.nodes[0].machine.snapshot()); diff != "" {
			t.Fatal(diff)
		}
	})
}

// A single node waits for no other node, either at bootstrap or at a restart.
func TestSingleNodeBecomesLeaderImmediately(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		n := c.add("n0")
		n.start()
		time.Sleep(time.Minute)
		for range 3 {
			if !n.host.HasState() {
				if err := n.host.Bootstrap(); err != nil {
					t.Fatal(err)
				}
			}
			eventually(t, "leadership", 20*time.Millisecond, func() bool { return n.host.Barrier(t.Context()) == nil })
			n.kill()
			n.start()
		}
	})
}

func TestFailoverLosesNoWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		var want []string
		for i := range 20 {
			text := fmt.Sprint("w", i)
			want = append(want, text)
			c.write(text)
			if i%2 == 0 {
				l := c.leader()
				l.kill()
				text := fmt.Sprint("x", i)
				want = append(want, text)
				c.write(text)
				l.start()
				eventually(t, "all nodes have caught up", time.Minute, func() bool { return c.allApplied(len(want)) })
			}
		}
		c.awaitApplied(want...)
		for _, n := range c.nodes {
			if f := n.fatals(); len(f) > 0 {
				t.Fatalf("node %s: %v", n.name, f)
			}
		}
	})
}
