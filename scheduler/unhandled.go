package scheduler

import (
	"math"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file finds the calls that have failed although nothing has requested their results. See
// "Unhandled failures" in DESIGN.md.

// requestReportsSchema is the first schema whose agents send AddDependency.Requested.
const requestReportsSchema = 5

// withUnrequested returns e, marked if its result is a final failure that nothing has requested yet.
func (d *decision) withUnrequested(e *state.Execution, result *state.Result) *state.Execution {
	if !result.Type.Failed() || d.Step(e.ID().StepID()).Item != nil { // the map has received an item's failure
		return e
	}
	if caller := originalCaller(&d.View, e); caller == nil || caller.Session == state.ClientSession {
		return e
	}
	if d.Schema() < requestReportsSchema && len(outdatedNodes(&d.View, requestReportsSchema)) > 0 {
		return e
	}
	for shared := range Chain(&d.View, e.ID()) {
		if shared.Facts != nil && shared.Facts.Requested {
			return e
		}
	}
	return e.WithFacts(func(f *state.Facts) { f.Unrequested = true })
}

// markRequested records that an execution in a workspace has requested the result of a handle.
func (d *decision) markRequested(workspace, handle string) {
	e := Visible(&d.View, workspace, handle)
	if e != nil {
		e = Last(&d.View, e.ID())
	}
	if e != nil && (e.Result == nil && !factsOf(e).Requested || factsOf(e).Unrequested) {
		d.Put(e.WithFacts(func(f *state.Facts) { f.Requested, f.Unrequested = true, false }))
	}
}

// originalCaller is like parentOf, but a continuation has the caller of its first run.
func originalCaller(v *state.View, e *state.Execution) *state.Execution {
	if e.Step == 1 {
		if e = submittedRoot(v, e); e == nil {
			return nil
		}
	}
	return parentOf(v, e.ID().StepID())
}

// UnhandledFailures summarizes the unhandled failures of one run.
type UnhandledFailures struct {
	Count int
	// Latest is the failure that was the last to become unhandled, at the log time At.
	Latest *state.Execution
	At     int64
}

func (u *UnhandledFailures) add(e *state.Execution, at int64) {
	if u.Count++; at >= u.At {
		u.Latest, u.At = e, at
	}
}

// Reason returns the error of the latest failure in one line.
func (u UnhandledFailures) Reason() string { return failureReason(u.Latest.Result) }

// FailureFinder finds unhandled failures. It visits each execution of its view at most once.
type FailureFinder struct {
	view    *state.View
	ends    map[*state.Execution]int64
	settled map[*state.Execution]settlement
}

// unfinished is the end time of work that is still in progress.
const unfinished = math.MaxInt64

// settlement says whether and when the unrequested failures of a caller's calls are unhandled.
type settlement struct {
	// at is when everything that may hold their handles has ended, or unfinished.
	at int64
	// counts is false if a caller has failed, or was cancelled or rerun.
	counts bool
}

// NewFailureFinder returns a finder for a view, which must not change while it is used.
func NewFailureFinder(v *state.View) *FailureFinder {
	return &FailureFinder{v, map[*state.Execution]int64{}, map[*state.Execution]settlement{}}
}

// InRun returns the unhandled failures of a run's tasks in its own workspace.
func (f *FailureFinder) InRun(run *state.Run) (found UnhandledFailures) {
	for e := range f.view.UnrequestedFailures(run.ID) {
		if e.Step == 1 || e.Workspace != run.Workspace {
			continue
		}
		if at, ok := f.unhandledAt(e); ok {
			found.add(e, at)
		}
	}
	return found
}

// unhandledAt returns the time at which an unrequested failure became unhandled, if it has.
func (f *FailureFinder) unhandledAt(e *state.Execution) (at int64, ok bool) {
	if f.wasRerun(e) {
		return 0, false
	}
	if e.MemoKey != "" {
		for range f.view.Memoized(e.Run, e.Workspace, e.MemoKey) {
			return 0, false // the call was made again
		}
	}
	s := f.settleCallers(e)
	return max(s.at, e.CompletedAt), s.counts && s.at != unfinished
}

// wasRerun reports whether a later attempt in the same workspace has replaced e.
func (f *FailureFinder) wasRerun(e *state.Execution) bool {
	for id := e.ID(); ; {
		id.Attempt++
		if later := f.view.Execution(id); later == nil || later.Workspace == e.Workspace {
			return later != nil
		}
	}
}

// settleCallers returns the settlement of e's caller or, if that does not count, of a caller that
// has reused its step.
func (f *FailureFinder) settleCallers(e *state.Execution) settlement {
	caller := originalCaller(f.view, e)
	if caller == nil || caller.Session == state.ClientSession {
		return settlement{counts: true}
	}
	s := f.settle(caller)
	for attempt := range f.view.Attempts(e.ID().StepID()) {
		for hit := range f.view.HitsByExecution(attempt.ID()) {
			if s.counts {
				return s
			}
			id, _ := state.ParseExecutionID(hit.Parent)
			if other := f.view.Execution(id); other != nil && other.Workspace == e.Workspace {
				s = f.settle(other)
			}
		}
	}
	return s
}

// settle returns the settlement of the calls that an attempt has made.
func (f *FailureFinder) settle(e *state.Execution) settlement {
	s, known := f.settled[e]
	if known {
		return s
	}
	f.settled[e] = s // memoized calls can form a cycle
	switch r, next := e.Result, f.nextAttempt(e); {
	case r == nil:
		s = settlement{unfinished, true}
	case next != nil:
		s = f.settle(next)
		isResumed := r.Type == state.ResultSuspended || r.Lost() && f.view.Step(e.ID().StepID()).Durable
		s.counts = s.counts && isResumed
	case r.Type == state.ResultRecurred, e.Step == 1 && hasContinued(f.view, e.Run):
		s = settlement{f.end(e), true} // its callers may never end
	default:
		s = f.settleCallers(e)
		s.counts = (s.counts || e.Step == 1) && !r.Type.Failed() && r.Type != state.ResultCancelled && !f.wasRerun(e)
		if s.at != unfinished {
			s.at = max(s.at, f.end(e))
		}
	}
	f.settled[e] = s
	return s
}

// nextAttempt returns the attempt that retries or resumes e, or nil.
func (f *FailureFinder) nextAttempt(e *state.Execution) *state.Execution {
	if e.Result == nil || e.Result.Retry == 0 || e.Result.Type == state.ResultRecurred {
		return nil
	}
	return f.view.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Result.Retry})
}

// end returns when the attempts of e's call or recurrence and their descendants ended. It ignores
// reruns, so that a rerun of one step does not report the other failures again.
func (f *FailureFinder) end(e *state.Execution) int64 {
	for prev := predecessorOf(f.view, e); prev != nil && prev.Result.Type != state.ResultRecurred; prev = predecessorOf(f.view, e) {
		e = prev
	}
	at, known := f.ends[e]
	if !known {
		for attempt := e; attempt != nil && at != unfinished; attempt = f.nextAttempt(attempt) {
			at = max(at, f.attemptEnd(attempt))
		}
		f.ends[e] = at
	}
	return at
}

func (f *FailureFinder) attemptEnd(e *state.Execution) int64 {
	if e.Result == nil {
		return unfinished
	}
	at := e.CompletedAt
	if e.Step > 1 && e.Result.Link != "" {
		if last := Last(f.view, e.ID()); last != nil && last.Result == nil {
			return unfinished
		} else if last != nil {
			at = max(at, last.CompletedAt)
		}
	}
	for child := range f.view.LatestChildren(e.ID()) { // these are the most likely to be unfinished
		if first := f.view.Execution(state.ExecutionID{Run: e.Run, Step: child.Number, Attempt: 1}); first != nil {
			if at = max(at, f.end(first)); at == unfinished {
				break
			}
		}
	}
	return at
}
