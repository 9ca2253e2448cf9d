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

// source is a blob to copy to other nodes.
type source struct {
	key     string
	size    int64    // of a stored blob
	pending *pending // set instead of size for a large blob that is still being stored
	existed bool     // this node had the blob already, so the others probably have it too
}

// awaitSize returns the blob's size once all its content has arrived, or 0 if ctx is done first.
func (s source) awaitSize(ctx context.Context) int64 {
	if s.pending == nil {
		return s.size
	}
	size, _ := s.pending.await(ctx, maxOffset)
	return size
}

// write calls store to write a blob locally, and replicates it: concurrently if store calls its
// argument, and otherwise afterward.
func (m *Mesh) write(ctx context.Context, store func(context.Context, replicateFunc) (string, int64, error)) (string, int64, error) {
	ctx, done := m.Local.asWriter(ctx)
	defer done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var replicated chan error
	key, size, err := store(ctx, func(key string, p *pending) {
		m.Local.claim(ctx, key)
		replicated = make(chan error, 1)
		go func() { replicated <- m.replicate(ctx, source{key: key, pending: p}) }()
	})
	switch {
	case err != nil:
		return "", 0, err
	case replicated != nil:
		err = <-replicated
	default:
		err = m.replicate(ctx, source{key: key, size: size})
	}
	m.Local.claim(ctx, key) // again, because the write may have taken long
	return key, size, err
}

// replicate copies a local blob to enough nodes. It falls back to other nodes if some fail, and
// starts over when the membership changes.
func (m *Mesh) replicate(ctx context.Context, src source) error {
	have := map[string]bool{m.Self: true}
	warned := false
	for backoff := minRetryDelay; ; backoff = min(2*backoff, maxRetryDelay) {
		roundErr := m.replicateRound(ctx, src, have)
		if roundErr == nil || errors.Is(roundErr, ErrFull) {
			return roundErr // full disks may stay full for a long time
		}
		if !warned && ctx.Err() == nil {
			m.Log.Warn("blob is waiting for more copies", "blob", src.key, "error", roundErr)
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

// A copy that takes hedgeAfter longer than it would at normalTransferRate is hedged with a copy to
// another node. Below minTransferRate, a peer counts as stuck. Rates are in bytes per second.
const (
	hedgeAfter         = 500 * time.Millisecond
	normalTransferRate = 32 << 20
	minTransferRate    = 1 << 20
)

func transferTime(size, rate int64) time.Duration { return time.Duration(size/rate) * time.Second }

// replicateRound copies a blob concurrently to the highest-ranked nodes for key, and to the next
// node for each one that fails or is slow. If there are too few copies, it returns the reason.
func (m *Mesh) replicateRound(ctx context.Context, src source, have map[string]bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	key := src.key
	live, required := m.targets(key)
	results := make(chan copyResult, len(live))
	next, inFlight, copies, hedges := 0, 0, 0, 0
	var failed, fullErrs []error
	startCopies := func() {
		for next < len(live) && copies+inFlight < required+hedges {
			node := live[next]
			next++
			if have[node] {
				copies++
				continue
			}
			inFlight++
			go func() { results <- copyResult{node, m.copyTo(ctx, node, src)} }()
		}
	}
	startCopies()
	size := src.awaitSize(ctx) // a slow upload does not count against the peers
	timeout := time.AfterFunc(2*peerTimeout+transferTime(size, minTransferRate), func() { cancel(context.DeadlineExceeded) })
	defer timeout.Stop()
	hedgeFrom := time.Now().Add(transferTime(size, normalTransferRate))
	hedge := time.NewTicker(hedgeAfter)
	defer hedge.Stop()
	for copies < required {
		if startCopies(); inFlight == 0 {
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
			if time.Now().After(hedgeFrom) {
				hedges++
			}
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

// copyTo copies a blob to a node, unless the node has it. Only for a large or an existing blob is
// that worth a request.
func (m *Mesh) copyTo(ctx context.Context, node string, src source) error {
	if (src.pending != nil || src.existed || src.size >= largeSize) && m.Peers.Retain(ctx, node, src.key) {
		return nil
	}
	return m.Peers.Put(ctx, node, src.key, func() (io.ReadCloser, error) {
		if src.pending != nil {
			return src.pending.open(ctx, src.key)
		}
		r, _, err := m.Local.Open(ctx, src.key)
		return r, err
	})
}
