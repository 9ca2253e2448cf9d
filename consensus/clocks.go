package consensus

import (
	"context"
	"slices"
	"sync"
	"time"
)

// lateClockTimeout is how long VotersTime waits for the remaining voters once a majority has
// answered.
const lateClockTimeout = 20 * time.Millisecond

// Clocks summarizes the wall clocks of the voters. If all answer, both times are the median.
// Regardless of which voters answer, a single fast clock cannot move Reached forward, and a single
// slow clock cannot move NotPassed back.
type Clocks struct {
	Reached   time.Time // the latest time that a majority of all voters has reached
	NotPassed time.Time // the earliest time that a majority has not passed
}

// VotersTime reads the wall clocks of the voters. It returns ErrNoQuorum if fewer than a majority
// answer.
func (h *Host) VotersTime(ctx context.Context) (Clocks, error) {
	voters := h.voterIDs()
	q := question{Kind: askStatus, Cluster: h.ClusterID()}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.scaled(tick))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	start := time.Now() // readings are adjusted to this instant using the monotonic clock
	answers := make(chan time.Time, len(voters))
	for _, id := range voters {
		wg.Go(func() {
			wall := h.cfg.Clock()
			if id != h.id {
				a, err := h.ask(ctx, id, q)
				if wall = time.Unix(0, a.Wall); err != nil {
					answers <- time.Time{}
					return
				}
			}
			answers <- wall.Add(-time.Since(start))
		})
	}
	var clocks []time.Time
	need := len(voters)/2 + 1
	var late <-chan time.Time
	for range voters {
		select {
		case at := <-answers:
			if !at.IsZero() {
				clocks = append(clocks, at)
			}
		case <-late:
			return clocksOf(clocks, need, time.Since(start)), nil
		}
		if len(clocks) == need && late == nil {
			late = time.After(lateClockTimeout)
		}
	}
	if len(clocks) < need {
		return Clocks{}, ErrNoQuorum
	}
	return clocksOf(clocks, need, time.Since(start)), nil
}

// clocksOf computes Clocks for a majority of size need, and advances the result by ago, the age of
// the readings.
func clocksOf(clocks []time.Time, need int, ago time.Duration) Clocks {
	slices.SortFunc(clocks, time.Time.Compare)
	return Clocks{Reached: clocks[len(clocks)-need].Add(ago), NotPassed: clocks[need-1].Add(ago)}
}
