package archive

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/scheduler/packs"
)

const (
	// restoreBytes is the approximate size of the rows that one request restores to the tables.
	restoreBytes = 256 << 10
	// restoreTimeout limits how long restoring a run may take.
	restoreTimeout = time.Minute
	// restoreRetryDelay is the delay before the state is read again.
	restoreRetryDelay = 5 * time.Millisecond
	// restoreGracePeriod is the minimum time that a restored run stays in the tables.
	restoreGracePeriod = time.Minute
)

// restoreTracker tracks the runs that are being restored or were restored recently.
type restoreTracker struct {
	work sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	closed  bool       // the term has ended, so no new restore starts
	waiting map[string][]func(error)
	// restored records when runs were restored. They are not archived again immediately, because
	// the request that needed them has yet to be decided.
	restored map[string]time.Duration
}

// errTermEnded is the error that Restore reports after the term has ended.
var errTermEnded = errors.New("this node is no longer the leader")

// Restore moves an archived run back into the tables, and calls done with the result.
func (p *Archiver) Restore(run string, done func(error)) {
	tracker := &p.restoreTracker
	tracker.mu.Lock()
	if tracker.closed {
		tracker.mu.Unlock()
		done(errTermEnded)
		return
	}
	defer tracker.mu.Unlock()
	tracker.waiting[run] = append(tracker.waiting[run], done)
	if len(tracker.waiting[run]) > 1 {
		return
	}
	tracker.work.Go(func() {
		err := p.restore(run)
		tracker.mu.Lock()
		waiting := tracker.waiting[run]
		delete(tracker.waiting, run)
		tracker.mu.Unlock()
		for _, done := range waiting {
			done(err)
		}
	})
}

// Close waits for all restores to finish. The term must have ended.
func (p *Archiver) Close() {
	p.restoreTracker.mu.Lock()
	p.closed = true
	p.restoreTracker.mu.Unlock()
	p.work.Wait()
}

// restore moves an archived run, and the runs that its results link to, back into the tables.
func (p *Archiver) restore(run string) error {
	ctx, cancel := context.WithTimeout(p.ctx, restoreTimeout)
	defer cancel()
	for {
		runs, err := p.Reader.withLinked(ctx, p.State.View(), run)
		if err != nil {
			return err
		}
		if len(runs) == 0 {
			return nil // the run is in the tables or does not exist
		}
		p.restoreTracker.mu.Lock()
		for _, r := range runs {
			p.restored[r.run] = p.Clock()
		}
		p.restoreTracker.mu.Unlock()
		for _, request := range restoreRequests(runs) {
			reply, err := p.Do(ctx, request)
			if err != nil {
				return err
			}
			if reply.Err != nil { // the state has changed, so read it again
				p.Logger.Debug("cannot restore a run yet", "run", run, "reason", reply.Err)
				break
			}
		}
		if !clock.Sleep(ctx, restoreRetryDelay) {
			return ctx.Err()
		}
	}
}

// restoreRequests returns the requests that restore runs, in order. Small runs share a request, and
// a large one is split across several.
func restoreRequests(runs []*archivedRun) (out []*packs.UnpackRuns) {
	bytes := restoreBytes + 1
	for _, r := range runs {
		part := packs.UnpackedRun{Run: r.run, Pack: r.pack, Digest: state.RowsDigest(r.rows)}
		size, from := 0, 0
		for i, row := range r.rows {
			if size += row.Size(); size > restoreBytes && i > from {
				chunk := part
				chunk.Rows, chunk.More = r.rows[from:i], true
				out = append(out, &packs.UnpackRuns{Runs: []packs.UnpackedRun{chunk}})
				size, from, bytes = row.Size(), i, restoreBytes+1
			}
		}
		if part.Rows = r.rows[from:]; bytes+size > restoreBytes {
			out, bytes = append(out, &packs.UnpackRuns{}), 0
		}
		last := out[len(out)-1]
		last.Runs, bytes = append(last.Runs, part), bytes+size
	}
	return out
}

// justRestored reports whether a run was restored within the last restoreGracePeriod.
func (p *Archiver) justRestored(run string) bool {
	p.restoreTracker.mu.Lock()
	defer p.restoreTracker.mu.Unlock()
	at, ok := p.restored[run]
	if ok && p.Clock()-at > restoreGracePeriod {
		delete(p.restored, run)
		return false
	}
	return ok
}
