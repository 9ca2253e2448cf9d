package maintenance

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// repairGrace is how long the live nodes must have stayed the same before missing copies are made. A node that restarts is back by then.
	repairGrace = time.Minute
	// repairEvery is how often missing copies are looked for in any case. scrubEvery is how often all blobs of this node are read; the
	// first time is after an hour, because some nodes are restarted every day.
	repairEvery = time.Hour
	scrubEvery  = 24 * time.Hour
)

// Repair keeps enough undamaged copies of the blobs that this node holds, until ctx ends.
func (j *Jobs) Repair(ctx context.Context) {
	var scrub sync.WaitGroup
	defer scrub.Wait()
	scrub.Go(func() {
		for wait := repairEvery; clock.Pause(ctx, wait); wait = scrubEvery {
			if damaged, lost, err := j.Mesh.Scrub(ctx); err == nil {
				j.Logger.Info("all blobs were read", "damaged", damaged, "lost", lost)
			}
		}
	})
	grace := cmp.Or(j.RepairGrace, repairGrace)
	changed, cancel := j.Changed()
	defer cancel()
	next := time.NewTimer(grace)
	defer next.Stop()
	for {
		select {
		case <-changed:
			next.Reset(j.repairIn(grace))
		case <-j.repairs.hurry:
			next.Reset(j.repairIn(grace))
		case <-next.C:
			holders, leaving := j.Holders(), j.Leavers()
			done, err := j.Mesh.Repair(ctx, j.Missing)
			if done.Copied > 0 || done.Failed > 0 {
				j.Logger.Info("missing copies of blobs were made", "looked", done.Looked, "copied", done.Copied, "failed", done.Failed, "error", done.Err)
			}
			if err == nil && done.Failed == 0 {
				j.repairs.complete(holders, leaving)
				next.Reset(min(repairEvery, j.repairIn(repairEvery)))
			} else {
				next.Reset(j.repairIn(grace))
			}
		case <-ctx.Done():
			return
		}
	}
}

// hurriedRepair is the interval between repairs while a node waits to be removed.
const hurriedRepair = 500 * time.Millisecond

// repairIn is how long to wait before the next repair: the usual time, unless a node waits to be removed.
func (j *Jobs) repairIn(usual time.Duration) time.Duration {
	for id, since := range j.Leavers() {
		if !j.repairs.without(id, since) {
			return min(usual, hurriedRepair)
		}
	}
	return usual
}

// repairs says how far this node is with the copies of the blobs that it holds.
type repairs struct {
	hurry chan struct{} // capacity 1; the nodes that are being removed have changed

	mu      sync.Mutex       // guards the rest
	holders []string         // of the last whole round; nil before the first
	leaving map[string]int64 // nodes that were being removed when it began
}

func (c *repairs) complete(holders []string, leaving map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holders, c.leaving = holders, leaving
}

// Hurry starts the next repair at once if a node waits to be removed.
func (j *Jobs) Hurry() {
	select {
	case j.repairs.hurry <- struct{}{}:
	default:
	}
}

// CopiedWithout tells whether the blobs of this node have enough copies without a node that is being removed since the given time.
func (j *Jobs) CopiedWithout(id string, since int64) bool { return j.repairs.without(id, since) }

func (c *repairs) without(id string, since int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leaving[id] == since
}

// CopiesDue tells whether this node still has to make copies, because the live nodes have changed since its last repair.
func (j *Jobs) CopiesDue() bool {
	j.repairs.mu.Lock()
	last := j.repairs.holders
	j.repairs.mu.Unlock()
	if last == nil || slices.Equal(last, j.Holders()) {
		return false
	}
	for range j.Local.Keys() {
		return true
	}
	return false
}
