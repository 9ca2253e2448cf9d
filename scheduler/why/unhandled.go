package why

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file finds the calls that have failed although nothing has received their errors. See
// "Unhandled failures" in DESIGN.md.

// UnhandledFailures summarizes unhandled failures of one run.
type UnhandledFailures struct {
	Count int
	// Latest is the call whose failure was the last to become unhandled, at the log time At.
	Latest *state.Execution
	At     int64
	// Failed is Latest or, if that has started a workflow that is in the view, the workflow's attempt.
	Failed *state.Execution
}

func (u *UnhandledFailures) Add(other UnhandledFailures) {
	if u.Count += other.Count; other.Count > 0 && other.At >= u.At {
		u.Latest, u.At, u.Failed = other.Latest, other.At, other.Failed
	}
}

// Reason returns the error of the latest failure in one line.
func (u UnhandledFailures) Reason() string {
	if link := u.Failed.Result.Link; link != "" {
		return "run " + state.ExtractRunID(link) + " failed"
	}
	return query.FailureReason(u.Failed.Result)
}

// FailureFinder finds unhandled failures. It caches what the failures of a run have in common.
type FailureFinder struct {
	view          *state.View
	uses          map[string]handleUses
	runs          map[string]runFailures
	finalAttempts map[*state.Execution]*state.Execution
	current       map[*state.Execution]bool
}

// runFailures is what applies to all failures of a run.
type runFailures struct {
	query.Replacements
	// coveredUntil is when the run stopped being a failed run, which is reported as such. It is 0 if it
	// has never failed, and unfinished until a rerun has ended otherwise.
	coveredUntil int64
}

// NewFailureFinder returns a finder for a view, which must not change while it is used.
func NewFailureFinder(v *state.View) *FailureFinder {
	return &FailureFinder{v, map[string]handleUses{}, map[string]runFailures{}, map[*state.Execution]*state.Execution{}, map[*state.Execution]bool{}}
}

// InRun returns the unhandled failures of a run's calls in its own workspace.
func (f *FailureFinder) InRun(run *state.Run) (found UnhandledFailures) {
	for e := range f.view.UnrequestedFailures(run.ID) {
		found.Add(f.InCall(run, e))
	}
	return found
}

// InCall returns the failure of a marked call if it is unhandled, and otherwise a count of 0.
func (f *FailureFinder) InCall(run *state.Run, call *state.Execution) (none UnhandledFailures) {
	if !f.IsCurrent(call) {
		return none
	}
	failed := f.failedAttempt(run, call)
	if failed == nil {
		return none
	}
	at := f.releasedAt(call)
	if at == unfinished {
		return none
	}
	r := f.failuresOf(run)
	if r.coveredUntil == unfinished || r.Of(f.view.Step(call.ID().StepID())) != 0 {
		return none
	}
	return UnhandledFailures{Count: 1, Latest: call, At: max(at, failed.CompletedAt, r.coveredUntil), Failed: failed}
}

// ChildGracePeriod is how long, in milliseconds, a caller that is still running has to receive the
// failure of a workflow that it has submitted.
const ChildGracePeriod = 10 * 60_000

// InChild is like InCall for a call that has started a workflow. The failure of that run counts
// whatever happens to its caller, but its time may be in the future.
func (f *FailureFinder) InChild(run *state.Run, call *state.Execution) (none UnhandledFailures) {
	failed := f.failedAttempt(run, call)
	if failed == nil {
		return none
	}
	at := max(failed.CompletedAt, min(f.releasedAt(call), failed.CompletedAt+ChildGracePeriod))
	return UnhandledFailures{Count: 1, Latest: call, At: at, Failed: failed}
}

// failedAttempt returns UnhandledFailures.Failed for a marked call, or nil if it does not count.
func (f *FailureFinder) failedAttempt(run *state.Run, call *state.Execution) *state.Execution {
	if call.Step == 1 || call.Workspace != run.Workspace {
		return nil
	}
	root := query.SpawnedRoot(f.view, call)
	if root == nil {
		return call
	}
	for e := range f.view.Attempts(root.ID().StepID()) { // a user may have rerun it
		if e.Workspace == call.Workspace {
			root = e
		}
	}
	failed := query.Last(f.view, root.ID())
	if failed == nil {
		return call
	}
	if failed.Result == nil || !failed.Result.Type.Failed() {
		return nil
	}
	return failed
}

func (f *FailureFinder) failuresOf(run *state.Run) runFailures {
	r, known := f.runs[run.ID]
	if known {
		return r
	}
	r.Replacements = query.NewReplacements(f.view, run.ID, run.Workspace)
	for e := range f.view.Attempts(state.StepID{Run: run.ID, Number: 1}) {
		switch {
		case run.Parent != "" || e.Workspace != run.Workspace || e.Result == nil || f.finalAttempt(e) != e:
		case e.Result.Type == state.ResultRecurred: // otherwise a rerun would report all recurrences again
			r.coveredUntil = 0
		case e.Result.Type.Failed():
			r.coveredUntil = unfinished
		case r.coveredUntil == unfinished:
			r.coveredUntil = e.CompletedAt
		}
	}
	f.runs[run.ID] = r
	return r
}

// IsCurrent reports whether e is still part of its run: it was not rerun, and a current attempt has
// made or reused its call.
func (f *FailureFinder) IsCurrent(e *state.Execution) bool {
	current, known := f.current[e]
	if known {
		return current
	}
	f.current[e] = false // memoized calls can form a cycle
	current = e.Result == nil || e.Result.Type == state.ResultRecurred || !f.wasRerun(e)
	if current && e.Step > 1 {
		current = slices.ContainsFunc(query.CallersOf(f.view, e.ID().StepID()), func(caller *state.Execution) bool { return f.IsCurrent(f.finalAttempt(caller)) })
	}
	f.current[e] = current
	return current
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

func (f *FailureFinder) usesIn(run string) handleUses {
	uses, known := f.uses[run]
	if known {
		return uses
	}
	uses = handleUses{map[state.StepID][]*state.Execution{}, map[state.StepID][]*state.Execution{}}
	for e := range f.view.RunExecutions(run, 0) {
		if s := f.view.Step(e.ID().StepID()); s != nil && e.Attempt == 1 {
			indexHandles(uses.arguments, e, s.Arguments...)
		}
		if e.Result != nil && e.Result.Value != nil {
			indexHandles(uses.results, e, *e.Result.Value)
		}
	}
	f.uses[run] = uses
	return uses
}

// releasedAt returns when the last holder of a call's handle ended, or unfinished.
func (f *FailureFinder) releasedAt(call *state.Execution) int64 {
	s := holderSearch{FailureFinder: f, handles: map[state.StepID]bool{}}
	s.addHandle(call)
	for size := 0; s.at != unfinished && size < len(s.handles)+len(s.runs); {
		size = len(s.handles) + len(s.runs)
		for _, run := range s.runs {
			s.follow(f.usesIn(run))
		}
	}
	return s.at
}

// finalAttempt follows the retries and resumptions of e, but not its recurrences or reruns.
func (f *FailureFinder) finalAttempt(e *state.Execution) *state.Execution {
	if e.Result == nil || e.Result.Retry == 0 || e.Result.Type == state.ResultRecurred {
		return e
	}
	if f.finalAttempts[e] == nil {
		f.finalAttempts[e] = e
		if next := f.view.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Result.Retry}); next != nil {
			f.finalAttempts[e] = f.finalAttempt(next)
		}
	}
	return f.finalAttempts[e]
}
