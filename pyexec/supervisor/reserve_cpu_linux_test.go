//go:build !portable

package supervisor

import "testing"

func TestExtraNice(t *testing.T) {
	for _, c := range []struct {
		threads, cpus int64
		want          int
	}{{0, 1, 0}, {16, 1, 0}, {64, 4, 0}, {17, 1, 4}, {64, 1, 10}, {256, 4, 10}} {
		if got := extraNiceFor(c.threads, c.cpus); got != c.want {
			t.Errorf("%d threads on %d CPUs: %d, want %d", c.threads, c.cpus, got, c.want)
		}
	}
}

func TestSmallNeighborKeepsItsPriority(t *testing.T) {
	if got := findCulprits(map[int]int64{100: 33, 200: 4}, 37); len(got) != 1 || got[0] != 100 {
		t.Errorf("the culprits are %v", got)
	}
}
