package scheduler

import (
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// sweep processes pending bulk changes, at most MaxSweep rows per batch. It uses small
// transactions, so that large rows cannot make a sweep exceed a log entry, and a sweep that hits a
// bug does not block the others.
func sweep(b *core.Batch) {
	remaining, seen := b.Sizes.Sweep, map[string]bool{}
	defer func() {
		for s := range b.Scratch.View().Sweeps() {
			b.Out.More = b.Out.More || !seen[s.ID] // started by another sweep
		}
	}()
	for s := range b.Scratch.View().Sweeps() {
		seen[s.ID] = true
		if s.Held {
			continue
		}
		chunk := sweepChunk
		for done := false; !done; {
			if remaining <= 0 || b.Scratch.Bytes() >= 2*state.BatchBytes {
				b.Out.More = true
				return
			}
			used := 0
			err := b.Try(func(d *core.Decision) error {
				used, done = advanceSweep(d, s.ID, min(remaining, chunk))
				return nil
			})
			var tooLargeErr *state.TooLargeError
			if errors.As(err, &tooLargeErr) && chunk > 1 { // waiters may become runs, which carry their arguments
				chunk, done = chunk/2, false
				continue
			}
			if errors.Is(err, state.ErrBatchFull) {
				b.Out.More = true
				return
			}
			if err != nil {
				break
			}
			remaining -= used
		}
		// The session sweeps that a workspace sweep created run in the next batch.
		b.Out.More = b.Out.More || s.Kind == state.SweepWorkspace
	}
}

// advanceSweep processes at most limit rows of a sweep. It returns how much of the limit it used
// and whether the sweep is done.
func advanceSweep(d *core.Decision, id string, limit int) (used int, done bool) {
	s := d.Sweep(id)
	switch s.Kind {
	case state.SweepCancel:
		used, done = d.SweepCancel(s, limit)
	case state.SweepSession:
		used, done = d.SweepSession(s, limit)
	case state.SweepWorkspace:
		used, done = workspaces.SweepWorkspace(d, s, limit)
	case state.SweepWake:
		used, done = d.SweepWake(s, limit)
	case state.SweepErase:
		used, done = packs.SweepErase(d, s, limit)
	case state.SweepEvents:
		used, done = calls.SweepEvents(d, s, limit)
	case state.SweepMove:
		used, done = backlog.SweepMove(d, s, limit)
	case state.SweepOnceKeys:
		used, done = d.SweepOnceKeys(s, limit)
	default:
		panic("sweep kind is unknown to this version: " + id)
	}
	if done {
		d.Delete(s)
	}
	return used, done
}
