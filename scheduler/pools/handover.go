package pools

import (
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CheckHandover validates the checkpoint grace period and the lease of a pool or a worker. Each
// duration is 0 if it is not set.
func CheckHandover(timeLimit, checkpointGrace, lease time.Duration) error {
	// A worker takes work during the first half of its working time.
	if limit := WorkingTime(timeLimit) / 2; timeLimit != 0 && checkpointGrace > limit {
		return &PoolSpecError{"checkpoint-grace", fmt.Sprintf("leaves too little time for work: use at most %s, or a longer time-limit", limit.Truncate(time.Second))}
	}
	if checkpointGrace != 0 && checkpointGrace < time.Second {
		return &PoolSpecError{"checkpoint-grace", "must be at least 1s"}
	}
	if lease != 0 && (lease.Milliseconds() < query.ShortLease || lease.Milliseconds() > query.MaxLease) {
		return &PoolSpecError{"lease", "must be from 10s to 365d"}
	}
	return nil
}
