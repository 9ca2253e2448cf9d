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
	// repairGrace is how long the set of live nodes must be stable before missing copies are made.
	// A restarting node is back by then.
	repairGrace = time.Minute
	// repairInterval is how often a repair runs even if nothing has changed. scrubInterval is how
	// often all local blobs are read; the first scrub runs after an hour, because some nodes are
	// restarted every day.
	repairInterval = time.Hour
	scrubInterval  = 24 * time.Hour
)

// Repair maintains enough intact copies of the blobs that this node holds, until ctx is done.
func (j *Jobs) Repair(ctx context.Context) {
	var scrub sync.WaitGroup
	defer scrub.Wait()
	scrub.Go(func() {
		for wait := repairInterval; clock.Sleep(ctx, wait); wait = scrubInterval {
			if corrupt, lost, err := j.Mesh.Scrub(ctx); err == nil {
				j.Logger.Info("finished scrubbing blobs", "damaged", corrupt, "lost", lost)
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
			next.Reset(j.repairDelay(grace))
		case <-j.repairs.wake:
			next.Reset(j.repairDelay(grace))
		case <-next.C:
			holders, leaving := j.Holders(), j.LeavingNodes()
			result, err := j.Mesh.Repair(ctx, j.Missing, j.wantedBlobs(ctx))
			if result.Copied > 0 || result.Failed > 0 {
				j.Logger.Info("replicated missing copies of blobs", "examined", result.Examined, "copied", result.Copied, "failed", result.Failed, "error", result.Err)
			}
			if err == nil && result.Failed == 0 {
				j.repairs.complete(holders, leaving)
				next.Reset(min(repairInterval, j.repairDelay(repairInterval)))
			} else {
				next.Reset(j.repairDelay(grace))
			}
		case <-ctx.Done():
			return
		}
	}
}

// wantedBlobs returns a function that reports whether a blob is referenced or claimed, so that a node
// which was offline does not spread blobs that were removed meanwhile. If that is unknown, all are.
func (j *Jobs) wantedBlobs(ctx context.Context) func(key string) bool {
	load := sync.OnceValue(func() map[string]bool {
		nodes, claimed := j.liveNodes(), map[string]bool{}
		for _, node := range nodes { // before the state, which has the rows of released claims
			if j.claimed(ctx, node, func(key string) { claimed[key] = true }) != nil {
				return nil
			}
		}
		view, err := j.Read(ctx)
		if err != nil {
			return nil
		}
		if _, err := j.references().forEachReference(ctx, view, nodes, func(key string) { claimed[key] = true }); err != nil {
			return nil
		}
		return claimed
	})
	return func(key string) bool {
		wanted := load()
		return wanted == nil || wanted[key]
	}
}

// removalRepairInterval is the interval between repairs while a node waits to be removed.
const removalRepairInterval = 500 * time.Millisecond

// repairDelay returns the delay before the next repair: defaultDelay, unless a node is waiting to
// be removed.
func (j *Jobs) repairDelay(defaultDelay time.Duration) time.Duration {
	for id, since := range j.LeavingNodes() {
		if !j.repairs.replicatedWithout(id, since) {
			return min(defaultDelay, removalRepairInterval)
		}
	}
	return defaultDelay
}

// repairs tracks this node's progress in replicating the blobs that it holds.
type repairs struct {
	wake chan struct{} // capacity 1; signaled when the set of leaving nodes changes

	mu      sync.Mutex       // guards the fields below
	holders []string         // as of the last complete round; nil before the first
	leaving map[string]int64 // nodes that were being removed when that round started
}

func (c *repairs) complete(holders []string, leaving map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holders, c.leaving = holders, leaving
}

// RepairSoon starts the next repair promptly if a node is waiting to be removed.
func (j *Jobs) RepairSoon() {
	select {
	case j.repairs.wake <- struct{}{}:
	default:
	}
}

// ReplicatedWithout reports whether this node's blobs have enough copies without node id, whose
// removal was requested at since.
func (j *Jobs) ReplicatedWithout(id string, since int64) bool {
	return j.repairs.replicatedWithout(id, since)
}

func (c *repairs) replicatedWithout(id string, since int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leaving[id] == since
}

// NeedsRepair reports whether this node still has copies to make, because the live nodes have
// changed since its last repair.
func (j *Jobs) NeedsRepair() bool {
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
