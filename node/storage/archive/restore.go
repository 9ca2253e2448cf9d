package archive

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// restoreBytes is about how many bytes of rows return to the tables with one request.
	restoreBytes = 256 << 10
	// restoreFor is how long restoring a run may take.
	restoreFor = time.Minute
	// restoreAgain is the pause before the state is read again.
	restoreAgain = 5 * time.Millisecond
	// keepRestored is how long a restored run stays in the tables at least.
	keepRestored = time.Minute
)

// restoring are the runs that are being restored, and those that were lately.
type restoring struct {
	work sync.WaitGroup

	mu      sync.Mutex // guards the rest
	over    bool       // the term has ended: nothing begins any more
	waiting map[string][]func(error)
	// restored are the runs that were restored, and when. They are not archived again at once: the request that needed one has yet to be
	// decided.
	restored map[string]time.Duration
}

// errOver is the error of Restore after the end of the term.
var errOver = errors.New("this node no longer leads")

// Restore returns an archived run to the tables, and then calls then.
func (p *Archiver) Restore(run string, then func(error)) {
	b := &p.restoring
	b.mu.Lock()
	if b.over {
		b.mu.Unlock()
		then(errOver)
		return
	}
	defer b.mu.Unlock()
	b.waiting[run] = append(b.waiting[run], then)
	if len(b.waiting[run]) > 1 {
		return
	}
	b.work.Go(func() {
		err := p.restore(run)
		b.mu.Lock()
		waiting := b.waiting[run]
		delete(b.waiting, run)
		b.mu.Unlock()
		for _, then := range waiting {
			then(err)
		}
	})
}

// Close waits until no run is being restored any more. The term must have ended.
func (p *Archiver) Close() {
	p.restoring.mu.Lock()
	p.over = true
	p.restoring.mu.Unlock()
	p.work.Wait()
}

// restore returns an archived run to the tables, and those that its results link to.
func (p *Archiver) restore(run string) error {
	ctx, cancel := context.WithTimeout(p.ctx, restoreFor)
	defer cancel()
	for {
		runs, err := p.Reader.withLinked(ctx, p.State.View(), run)
		if err != nil {
			return err
		}
		if len(runs) == 0 {
			return nil // the run is in the tables, or nowhere
		}
		p.restoring.mu.Lock()
		for _, r := range runs {
			p.restored[r.run] = p.Clock()
		}
		p.restoring.mu.Unlock()
		for _, request := range restoreRequests(runs) {
			reply, err := p.Do(ctx, request)
			if err != nil {
				return err
			}
			if reply.Err != nil { // something has changed: look again
				p.Logger.Debug("a run cannot be restored yet", "run", run, "reason", reply.Err)
				break
			}
		}
		if !clock.Pause(ctx, restoreAgain) {
			return ctx.Err()
		}
	}
}

// restoreRequests makes the requests that restore runs, in their order. Small runs share a request, a large one is sent in parts.
func restoreRequests(runs []*archivedRun) (out []*scheduler.UnpackRuns) {
	bytes := restoreBytes + 1
	for _, r := range runs {
		// The scheduler compares the rows as this version writes them. The version that has archived them may have known other fields, and so had another order.
		_, digest, _ := state.EncodeRun(r.view, r.run) // they were decoded a moment ago
		part := scheduler.UnpackedRun{Run: r.run, Pack: r.pack, Digest: digest}
		size, from := 0, 0
		for i, row := range r.rows {
			if size += row.Size(); size > restoreBytes && i > from {
				some := part
				some.Rows, some.More = r.rows[from:i], true
				out = append(out, &scheduler.UnpackRuns{Runs: []scheduler.UnpackedRun{some}})
				size, from, bytes = row.Size(), i, restoreBytes+1
			}
		}
		if part.Rows = r.rows[from:]; bytes+size > restoreBytes {
			out, bytes = append(out, &scheduler.UnpackRuns{}), 0
		}
		last := out[len(out)-1]
		last.Runs, bytes = append(last.Runs, part), bytes+size
	}
	return out
}

// justRestored tells whether a run was restored a moment ago.
func (p *Archiver) justRestored(run string) bool {
	p.restoring.mu.Lock()
	defer p.restoring.mu.Unlock()
	at, ok := p.restored[run]
	if ok && p.Clock()-at > keepRestored {
		delete(p.restored, run)
		return false
	}
	return ok
}
