package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// replicate copies a local blob to enough nodes. It falls back to other nodes if some fail, and
// starts over when the membership changes.
func (m *Mesh) replicate(ctx context.Context, key string, size int64) error {
	have := map[string]bool{m.Self: true}
	warned := false
	for backoff := minRetryDelay; ; backoff = min(2*backoff, maxRetryDelay) {
		roundErr := m.replicateRound(ctx, key, size, have)
		if roundErr == nil || errors.Is(roundErr, ErrFull) {
			return roundErr // full disks may stay full for a long time
		}
		if !warned && ctx.Err() == nil {
			m.Log.Warn("blob is waiting for more copies", "blob", key, "error", roundErr)
			warned = true
		}
		if !clock.Sleep(ctx, backoff) {
			return fmt.Errorf("%w: %w", roundErr, ctx.Err())
		}
	}
}

// requiredCopies returns the number of copies that a blob needs: one per node, at most three, but
// never fewer than a majority of the voters.
func requiredCopies(live, majority int) int { return max(min(replicationFactor, live), majority, 1) }

type copyResult struct {
	node string
	err  error
}

// A copy that takes longer than hedgeAfter is hedged with a copy to another node. minTransferRate
// is the rate, in bytes per second, below which a peer counts as stuck.
const (
	hedgeAfter      = 500 * time.Millisecond
	minTransferRate = 1 << 20
)

// replicateRound copies a blob concurrently to the highest-ranked nodes for key, and to the next
// node for each one that fails or is slow. If there are too few copies, it returns the reason.
func (m *Mesh) replicateRound(ctx context.Context, key string, size int64, have map[string]bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*peerTimeout+time.Duration(size/minTransferRate)*time.Second)
	defer cancel()
	hedge := time.NewTicker(hedgeAfter)
	defer hedge.Stop()
	live, required := m.targets(key)
	results := make(chan copyResult, len(live))
	next, inFlight, copies, hedges := 0, 0, 0, 0
	var failed, fullErrs []error
	for copies < required {
		for next < len(live) && copies+inFlight < required+hedges {
			node := live[next]
			next++
			if have[node] {
				copies++
				continue
			}
			inFlight++
			go func() { results <- copyResult{node, m.copyTo(ctx, node, key)} }()
		}
		if inFlight == 0 {
			break
		}
		select {
		case res := <-results:
			inFlight--
			if res.err != nil {
				err := fmt.Errorf("node %s: %w", res.node, res.err)
				if errors.Is(err, ErrFull) { // a node with a full disk does not count as live
					fullErrs = append(fullErrs, err)
					required = requiredCopies(len(live)-len(fullErrs), m.Peers.VotersMajority())
				} else {
					failed = append(failed, err)
				}
				continue
			}
			have[res.node] = true
			copies++
		case <-hedge.C:
			hedges++
			current, _ := m.targets(key) // an unresponsive node may have been marked as gone by now
			required = requiredCopies(len(current)-len(fullErrs), m.Peers.VotersMajority())
		}
	}
	if copies >= required {
		return nil
	}
	shortfallErr := fmt.Errorf("%w: %s is on %d of %d required nodes; %d are live", ErrUnderReplicated, key, copies, required, len(live))
	switch {
	case len(failed) > 0: // these failures may be transient
		for _, err := range fullErrs {
			failed = append(failed, errors.New(err.Error()))
		}
		return fmt.Errorf("%w: %w", shortfallErr, errors.Join(failed...))
	case len(fullErrs) > 0:
		return fmt.Errorf("%w: %w", shortfallErr, errors.Join(fullErrs...))
	}
	return shortfallErr
}

// targets returns the live nodes that can hold copies, in rank order for key, and the required
// number of copies.
func (m *Mesh) targets(key string) (live []string, required int) {
	live = m.Peers.Live()
	if m.Leaving != nil {
		live = slices.DeleteFunc(live, m.Leaving)
	}
	live = Rank(key, live)
	if !slices.Contains(live, m.Self) {
		live = append(live, m.Self)
	}
	return live, requiredCopies(len(live), m.Peers.VotersMajority())
}

func (m *Mesh) copyTo(ctx context.Context, node, key string) error {
	return m.Peers.Put(ctx, node, key, func() (io.ReadCloser, error) {
		r, _, err := m.Local.Open(ctx, key)
		return r, err
	})
}
