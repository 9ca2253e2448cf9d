package runindex

import (
	"cmp"
	"iter"
	"math"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// The current rate is measured over the shortest of rateWindows, in milliseconds, in which at least
// minStarts runs have started, so that it suits both mails and simulations.
var rateWindows = [...]int64{20_000, 60_000, 10 * 60_000, 60 * 60_000, 24 * 60 * 60_000}

const (
	minStarts = 5
	// The work has stalled if no run has started for stalledGaps times the usual interval.
	stalledGaps = 50
)

// tries iterates over all tries of the runs of the kinds that match, each with its kind.
func (s *Snapshot) tries(matches func(*Kind) bool) iter.Seq2[archive.Try, *Kind] {
	return func(yield func(archive.Try, *Kind) bool) {
		for r := range s.Runs(matches) {
			try := archive.Try{DueAt: r.DueAt, StartedAt: r.StartedAt, EndedAt: r.EndedAt}
			if r.Succeeded() {
				try.Result = state.ResultValue
			} else if r.Failed() && r.Outcome != state.ResultCancelled.String() {
				try.Result = state.ResultError
			}
			if !yield(try, r.Kind) {
				return
			}
		}
		for _, segment := range s.segments {
			for _, try := range segment.earlier {
				if kind := &segment.kinds[try.kind]; matches(kind) && !yield(try.Try, kind) {
					return
				}
			}
		}
	}
}

// Flow charts the runs of the kinds that match. A failure stays in its step after the run has been retried.
func (s *Snapshot) Flow(matches func(*Kind) bool, axis TimeAxis) *apitype.Flow {
	start, now, n, bucket := axis.Start, axis.now, axis.steps, axis.bucket
	f := &apitype.Flow{Start: start, StepMs: axis.step, Completed: make([]int, n), Failed: make([]int, n), Retried: make([]int, n), Backlog: make([]int, n), WaitMs: make([]*int64, n)}
	for attempts := range s.RetriedAttempts(matches, false) {
		if attempts.At >= start {
			f.Retried[bucket(attempts.At)] += attempts.Count
		}
	}
	starts, waited := make([]int64, n), make([]int64, n)
	var pace pace
	for try := range s.tries(matches) {
		if try.EndedAt >= start && try.Result == state.ResultValue {
			f.Completed[bucket(try.EndedAt)]++
		} else if try.EndedAt >= start && try.Result.Failed() {
			f.Failed[bucket(try.EndedAt)]++
		}
		left := cmp.Or(try.StartedAt, try.EndedAt) // when it left the queue
		if try.DueAt == 0 || try.DueAt > now || left != 0 && left < try.DueAt {
			continue
		}
		if pace.add(try, now); left != 0 && left < start {
			continue
		}
		if f.Backlog[bucket(try.DueAt)]++; left != 0 {
			f.Backlog[bucket(left)]--
		}
		if try.StartedAt != 0 {
			starts[bucket(left)]++
			waited[bucket(left)] += left - try.DueAt
		}
	}
	for i := range n {
		f.Queued += f.Backlog[i]
		if f.Backlog[i] = f.Queued; starts[i] > 0 {
			f.WaitMs[i] = new(waited[i] / starts[i])
		}
	}
	pace.forecast(f, now)
	return f
}

// pace counts the runs that have recently entered and left the backlog.
type pace struct {
	windows   [len(rateWindows)]struct{ starts, arrivals, firstStart int64 }
	lastStart int64
}

func (p *pace) add(try archive.Try, now int64) {
	p.lastStart = max(p.lastStart, try.StartedAt)
	for i := len(rateWindows) - 1; i >= 0 && now-max(try.DueAt, try.StartedAt) <= rateWindows[i]; i-- {
		w := &p.windows[i]
		if now-try.DueAt <= rateWindows[i] {
			w.arrivals++
		}
		if try.StartedAt != 0 {
			w.starts, w.firstStart = w.starts+1, min(cmp.Or(w.firstStart, now), try.StartedAt)
		}
	}
}

// forecast sets the current rate, and when the backlog will be empty.
func (p *pace) forecast(f *apitype.Flow, now int64) {
	for i, w := range p.windows {
		if w.starts < minStarts {
			continue
		}
		if meanGap := (p.lastStart - w.firstStart) / w.starts; i > 0 && now-p.lastStart > stalledGaps*meanGap {
			return
		}
		elapsed := float64(max(now-w.firstStart, rateWindows[0]))
		perMS := float64(w.starts) / elapsed
		f.StartsPerMinute = math.Round(perMS*60_000*1000) / 1000
		// A longer window may contain the burst that has created the backlog, which will not repeat.
		recent := max(i-1, 0)
		if perMS -= float64(p.windows[recent].arrivals) / float64(rateWindows[recent]); f.Queued > 0 && perMS > 0 {
			f.DoneAt = now + int64(float64(f.Queued)/perMS)
		}
		return
	}
}
