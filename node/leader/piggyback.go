package leader

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// This file lets results and Celery's acknowledgements share the entry that is about to follow, instead
// of causing their own (DESIGN.md).

const (
	// piggybackDelay is how long such a request waits while no entry is being committed.
	piggybackDelay = 10 * time.Millisecond
	// minOverlaps is the number of overlapping submissions after which another one is expected.
	minOverlaps = 8
	// predictionPause is how long none is expected after one has failed to arrive.
	predictionPause = 250 * time.Millisecond
)

// submissions predicts whether another run is about to be submitted. It is guarded by leader.mu.
type submissions struct {
	latest   state.ExecutionID // the root of the latest run
	latestAt time.Duration     // when it was committed
	// overlaps counts the submissions that have arrived before the latest run had finished. A single
	// client that waits for each result never causes one.
	overlaps int
	resumeAt time.Duration
}

func (s *submissions) recordArrival(view *state.View, now time.Duration) {
	if now-s.latestAt > recentStartWindow {
		s.overlaps = 0
	} else if e := view.Execution(s.latest); e != nil && e.Result == nil && now >= s.resumeAt {
		s.overlaps++
	}
}

// recordMiss is called when a request has waited in full. The clients may all be waiting for it.
func (s *submissions) recordMiss(now time.Duration) {
	if s.overlaps >= minOverlaps {
		s.overlaps, s.resumeAt = 0, now+predictionPause
	}
}

func (s *submissions) expected(now time.Duration) bool {
	return s.overlaps >= minOverlaps && now-s.latestAt <= recentStartWindow
}

// recordSubmission is called with the root of a run that has been committed.
func (l *leader) recordSubmission(root string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.submissions.latest, _ = state.ParseExecutionID(root)
	l.submissions.latestAt = l.committedAt
}

// canPiggyback reports whether an agent's request should wait for the next entry.
func (l *leader) canPiggyback(session string, r core.Request) bool {
	l.mu.Lock()
	expected := l.submissions.expected(l.Clock())
	l.mu.Unlock()
	a := l.Agents
	a.mu.Lock()
	defer a.mu.Unlock()
	k := a.conns[session]
	if k == nil {
		return false
	}
	switch r := r.(type) {
	case *executions.ReportResult:
		e := k.held[r.Execution]
		if e == nil || r.Result.Type != state.ResultValue {
			return false
		}
		return e.prefetched && len(k.withheld) > 0 || expected && e.roots > 0 && len(a.waiters[r.Execution]) == 0
	case *calls.SaveCheckpoints:
		if !expected || len(k.withheld) > 0 { // the task keeps its slot while it waits
			return false
		}
		id, _ := state.ParseExecutionID(r.Execution)
		e := l.Store.View().Execution(id)
		return e != nil && e.Job.CeleryQueue != ""
	}
	return false
}
