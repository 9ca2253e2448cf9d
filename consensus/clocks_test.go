package consensus

import (
	"testing"
	"time"
)

// One wrong clock affects neither Reached nor NotPassed, even while another voter is down.
func TestMajorityDeterminesTime(t *testing.T) {
	t.Parallel()
	const quorum = 2 // of three
	for name, tt := range map[string]struct {
		clocks             []int
		reached, notPassed int64
	}{
		"all are correct":            {[]int{100, 100, 100}, 100, 100},
		"one is ahead":               {[]int{100, 900, 101}, 101, 101},
		"one is behind, one is down": {[]int{100, 10}, 10, 100}, // log time neither advances to the first clock nor goes back to the second
		"one is ahead, one is down":  {[]int{900, 100}, 100, 900},
	} {
		var clocks []time.Time
		for _, s := range tt.clocks {
			clocks = append(clocks, time.Unix(int64(s), 0))
		}
		got := summarizeClocks(clocks, quorum, time.Second)
		if got.Reached.Unix() != tt.reached+1 || got.NotPassed.Unix() != tt.notPassed+1 {
			t.Errorf("%s: reached %d, not passed %d", name, got.Reached.Unix(), got.NotPassed.Unix())
		}
	}
}
