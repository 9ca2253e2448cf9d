package maintenance

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// gcInterval is how often the leader checks for unreferenced blobs.
	gcInterval = 10 * time.Minute
	// followUpInterval replaces it for one gcInterval after runs or values were removed, because
	// log lines, assets and writers release their blobs later.
	followUpInterval = 30 * time.Second
	// gcPauseFactor is how many times as long as a round took the leader pauses after it.
	gcPauseFactor = 10
)

// collections schedules the rounds of garbage collection.
type collections struct {
	wake         chan struct{} // capacity 1
	delayed      atomic.Value  // a string: see CollectionDelay
	claimedBytes atomic.Int64
}

// CollectSoon starts the next round of garbage collection promptly.
func (j *Jobs) CollectSoon() {
	select {
	case j.collections.wake <- struct{}{}:
	default:
	}
}

// ClaimedBytes returns the size of the local blobs that only a claim kept in the last round.
func (j *Jobs) ClaimedBytes() int64 { return j.collections.claimedBytes.Load() }

const leasesApply = "values stay for two hours after their last use, because "

// CollectionDelay returns why unreferenced blobs are not removed promptly, or "".
func (j *Jobs) CollectionDelay() string {
	if err := checkClaimsKnown(j.State.View(), j.liveNodes(), j.LogTime()); err != nil {
		return leasesApply + err.Error()
	}
	reason, _ := j.collections.delayed.Load().(string)
	return reason
}

func (j *Jobs) liveNodes() []string {
	nodes, _ := j.LiveNodes()
	return nodes
}

// Collect removes unreferenced blobs until ctx is done. It runs on the leader.
func (j *Jobs) Collect(ctx context.Context) {
	var followUpUntil time.Time
	changed, cancel := j.Changed()
	defer cancel()
	known := j.Holders()
	next := time.NewTimer(2 * time.Minute) // the previous leader may have just removed runs
	defer next.Stop()
	for {
		select {
		case <-j.collections.wake:
			followUpUntil = time.Now().Add(gcInterval)
		case <-changed:
			previous := known
			if known = j.Holders(); slices.Equal(known, previous) {
				continue
			}
			followUpUntil = time.Now().Add(gcInterval) // a node that returns has blobs that were removed
		case <-next.C:
		case <-ctx.Done():
			return
		}
		start := time.Now()
		removed, err := j.CollectOnce(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			j.Logger.Info("cannot remove unreferenced blobs right now", "removed", removed, "reason", err)
		case removed > 0:
			j.Logger.Info("removed unreferenced blobs", "copies", removed)
		}
		interval := gcInterval
		if removed >= maxKeysPerRound || time.Now().Before(followUpUntil) {
			interval = followUpInterval
		}
		clock.Sleep(ctx, min(gcPauseFactor*(time.Since(start)-readerGrace), gcInterval))
		next.Reset(interval)
	}
}

// CollectOnce runs one round of garbage collection. It returns how many copies were removed. While
// the claims of a node are unknown, it removes only blobs whose leases have expired.
func (j *Jobs) CollectOnce(ctx context.Context) (removed int, err error) {
	c := &collector{References: j.references(), members: j.liveNodes, read: j.Read, logTime: j.LogTime, deleteAssets: j.DeleteAssets,
		peers: j, claims: j, grace: readerGrace}
	if j.ReaderGrace > 0 {
		c.grace = j.ReaderGrace
	}
	var claimedBytes int64
	c.onClaimed = func(key string) { claimedBytes += j.Local.Size(key) }
	defer func() { j.collections.claimedBytes.Store(claimedBytes) }()
	if removed, err = c.reclaim(ctx); err == nil {
		reason := ""
		if c.assetsErr != nil {
			reason = c.assetsErr.Error()
		}
		j.collections.delayed.Store(reason)
		return removed, c.assetsErr
	}
	reason := leasesApply + err.Error()
	unleased, err := c.round(ctx)
	if err != nil {
		reason = err.Error()
	}
	j.collections.delayed.Store(reason)
	return removed + unleased, err
}
