package consensus

import (
	"context"
	"slices"
	"sync"
	"time"
)

// lateClockTimeout is how long VotersTime waits for the remaining voters once a majority has
// responded.
const lateClockTimeout = 20 * time.Millisecond

// Clocks summarizes the wall clocks of the voters. If all voters respond, both times are the
// median. Regardless of which voters respond, a single fast clock cannot move Reached forward, and
// a single slow clock cannot move NotPassed back.
type Clocks struct {
	Reached   time.Time // the latest time that a majority of all voters has reached
	NotPassed time.Time // the earliest time that a majority has not passed
}

// VotersTime reads the wall clocks of the voters. It returns ErrNoQuorum if fewer than a majority
// respond.
func (h *Host) VotersTime(ctx context.Context) (Clocks, error) {
	voters := h.voterIDs()
	req := rpcRequest{Kind: rpcStatus, Cluster: h.ClusterID()}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.scaled(tick))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	start := time.Now() // readings are adjusted to this instant using the monotonic clock
	readings := make(chan time.Time, len(voters))
	for _, id := range voters {
		wg.Go(func() {
			wall := h.cfg.Clock()
			if id != h.id {
				resp, err := h.call(ctx, id, req)
				if wall = time.Unix(0, resp.WallTime); err != nil {
					readings <- time.Time{}
					return
				}
			}
			readings <- wall.Add(-time.Since(start))
		})
	}
	var clocks []time.Time
	quorum := len(voters)/2 + 1
	var graceTimeout <-chan time.Time
	for range voters {
		select {
		case at := <-readings:
			if !at.IsZero() {
				clocks = append(clocks, at)
			}
		case <-graceTimeout:
			return summarizeClocks(clocks, quorum, time.Since(start)), nil
		}
		if len(clocks) == quorum && graceTimeout == nil {
			graceTimeout = time.After(lateClockTimeout)
		}
	}
	if len(clocks) < quorum {
		return Clocks{}, ErrNoQuorum
	}
	return summarizeClocks(clocks, quorum, time.Since(start)), nil
}

// summarizeClocks computes Clocks for the given quorum size, and advances the result by the age of
// the readings.
func summarizeClocks(clocks []time.Time, quorum int, age time.Duration) Clocks {
	slices.SortFunc(clocks, time.Time.Compare)
	return Clocks{Reached: clocks[len(clocks)-quorum].Add(age), NotPassed: clocks[quorum-1].Add(age)}
}
