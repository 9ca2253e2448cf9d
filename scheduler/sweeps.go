package scheduler

import (
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// sweep processes pending bulk changes, at most maxSweep rows per batch. It uses small
// transactions, so that large rows cannot make a sweep exceed a log entry, and a sweep that hits a
// bug does not block the others.
func (b *batch) sweep() {
	remaining, seen := b.Sizes.Sweep, map[string]bool{}
	defer func() {
		for s := range b.scratch.View().Sweeps() {
			b.out.More = b.out.More || !seen[s.ID] // started by another sweep
		}
	}()
	for s := range b.scratch.View().Sweeps() {
		seen[s.ID] = true
		if s.Held {
			continue
		}
		chunk := sweepChunk
		for done := false; !done; {
			if remaining <= 0 || b.scratch.Bytes() >= 2*state.BatchBytes {
				b.out.More = true
				return
			}
			used := 0
			err := b.try(func(d *decision) error {
				used, done = d.advanceSweep(s.ID, min(remaining, chunk))
				return nil
			})
			var tooLargeErr *state.TooLargeError
			if errors.As(err, &tooLargeErr) && chunk > 1 { // waiters may become runs, which carry their arguments
				chunk, done = chunk/2, false
				continue
			}
			if errors.Is(err, state.ErrBatchFull) {
				b.out.More = true
				return
			}
			if err != nil {
				break
			}
			remaining -= used
		}
		// The session sweeps that a workspace sweep created run in the next batch.
		b.out.More = b.out.More || s.Kind == state.SweepWorkspace
	}
}

// advanceSweep processes at most limit rows of a sweep. It returns how much of the limit it used
// and whether the sweep is done.
func (d *decision) advanceSweep(id string, limit int) (used int, done bool) {
	s := d.Sweep(id)
	switch s.Kind {
	case state.SweepCancel:
		used, done = d.sweepCancel(s, limit)
	case state.SweepSession:
		used, done = d.sweepSession(s, limit)
	case state.SweepWorkspace:
		used, done = d.sweepWorkspace(s, limit)
	case state.SweepWake:
		used, done = d.sweepWake(s, limit)
	case state.SweepErase:
		used, done = d.sweepErase(s, limit)
	case state.SweepEvents:
		used, done = d.sweepEvents(s, limit)
	case state.SweepMove:
		used, done = d.sweepMove(s, limit)
	default:
		panic("sweep kind is unknown to this version: " + id)
	}
	if done {
		d.Delete(s)
	}
	return used, done
}

// sweepCancel cancels the descendants of the subject. Children have higher step numbers than their
// parents, so one ascending pass through the run finds them all. Scanning rows that need no change
// also counts a little toward the limit.
func (d *decision) sweepCancel(s *state.Sweep, limit int) (used int, done bool) {
	const scansPerRow = 20
	subject, _ := state.ParseExecutionID(s.Subject)
	targets, seen := cancelTargets(nil).with(&d.View, s), map[state.StepID]bool{}
	workspace := ""
	if e := d.Execution(subject); e != nil {
		workspace = e.Workspace
	}
	changed, scanned, step := 0, 0, 0
	for e := range d.RunExecutions(subject.Run, s.NextStep) {
		// Pause only between steps, because the next pass starts at a step.
		if used = changed + scanned/scansPerRow; used >= limit && e.Step != step {
			rest := *s
			rest.NextStep = e.Step
			d.Put(&rest)
			return used, false
		}
		scanned, step = scanned+1, e.Step
		root := d.spawned(e)
		if e.Result != nil && root == nil && !d.streaming(e) || e.Workspace != workspace || !covered(&d.View, e, targets, seen) {
			continue
		}
		reason := "its ancestor " + s.Subject + " was cancelled"
		if changed++; root != nil {
			d.cancelRun(root, reason, s.Force)
		} else if e.Result != nil {
			d.cancelStreams(e, reason)
		} else {
			d.finish(e, &state.Result{Type: state.ResultCancelled, Reason: reason})
		}
	}
	return changed + scanned/scansPerRow, true
}

// sweepSession abandons the executions of a lost session, then removes its row. An unknown session
// is fenced just like a lost one.
func (d *decision) sweepSession(s *state.Sweep, limit int) (used int, done bool) {
	for e := range d.Leased(s.Subject) {
		if used == limit {
			return used, false
		}
		d.endLease(e, s.Reason)
		used++
	}
	if session := d.Session(s.Subject); session != nil {
		d.Delete(session)
	}
	if tally := d.Tally(s.Subject); tally != nil {
		d.Delete(tally)
	}
	return used, true
}
