//go:build !portable

package confine

import (
	"math"
	"testing"
)

func TestIsMemoryLow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		available, limit int64
		group            map[string]int64
		want             bool
	}{
		"idle machine": {900, math.MaxInt64, nil, false},
		"full machine": {200, math.MaxInt64, nil, true},
		"page cache":   {900, 100, map[string]int64{"anon": 10, "file": 90}, false},
		"full v2":      {900, 100, map[string]int64{"anon": 60, "shmem": 10, "kernel": 10}, true},
		"full v1":      {900, 100, map[string]int64{"total_rss": 80}, true},
	} {
		if got := isMemoryLow(map[string]int64{"MemTotal": 1000, "MemAvailable": c.available}, c.group, c.limit); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
