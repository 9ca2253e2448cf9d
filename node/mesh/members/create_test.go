package members

import (
	"testing"
)

func TestShouldYield(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		hasRuns bool
		voters  int
		want    bool
	}{{false, 1, true}, {false, 3, true}, {true, 1, false}, {true, 3, true}} {
		if got := shouldYield(c.hasRuns, c.voters); got != c.want {
			t.Errorf("shouldYield(%v, %d) = %v", c.hasRuns, c.voters, got)
		}
	}
}
