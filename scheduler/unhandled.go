package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file finds the calls that have failed although nothing has received their errors. See
// "Unhandled failures" in DESIGN.md.

// withUnrequested marks the call of e if result is its final failure, and returns the updated e.
func (d *decision) withUnrequested(e *state.Execution, result *state.Result) *state.Execution {
	if !result.Type.Failed() {
		return e
	}
	call := originatingCall(&d.View, e)
	if call == nil {
		return e
	}
	if s := d.Step(call.ID().StepID()); s == nil || s.Item != nil || CalledByClient(&d.View, s) { // the map has received an item's failure
		return e
	}
	if !state.FeatureRequestReports.Available(&d.View) {
		return e
	}
	for shared := range Chain(&d.View, e.ID()) {
		if shared.Facts != nil && shared.Facts.Requested {
			return e
		}
	}
	marked := call.WithFacts(func(f *state.Facts) { f.Unrequested = true })
	if call == e {
		return marked
	}
	d.Put(marked)
	return e
}

// markRequested records that an execution in a workspace has received the failure of a handle, or is
// cancelling it.
func (d *decision) markRequested(workspace, handle string) {
	e := Visible(&d.View, workspace, handle)
	if e != nil {
		e = Last(&d.View, e.ID())
	}
	if e == nil {
		return
	}
	if call := originatingCall(&d.View, e); call != nil && (e.Result == nil && !factsOf(call).Requested || factsOf(call).Unrequested) {
		d.Put(call.WithFacts(func(f *state.Facts) { f.Requested, f.Unrequested = true, false }))
	}
}

// originatingCall returns the execution that has e's outcome in the run of its caller: e itself, or the
// call that has started its workflow. It returns nil if there is none.
func originatingCall(v *state.View, e *state.Execution) *state.Execution {
	if e.Step > 1 {
		return e
	}
	root := submittedRoot(v, e)
	if root == nil {
		return nil
	}
	var found *state.Execution
	if first := parentOf(v, root.ID().StepID()); first != nil && first.Step > 1 && v.Run(first.Run) != nil {
		for call := range v.Attempts(first.ID().StepID()) {
			if last := Last(v, call.ID()); last != nil && last.ID() == e.ID() {
				found = call
			}
		}
	}
	return found
}

// UnhandledFailures summarizes unhandled failures of one run.
type UnhandledFailures struct {
	Count int
	// Latest is the call whose failure was the last to become unhandled, at the log time At.
	Latest *state.Execution
	At     int64
	// failed is Latest or, if that has started a workflow that is in the view, the workflow's attempt.
	failed *state.Execution
}

func (u *UnhandledFailures) add(other UnhandledFailures) {
	if u.Count += other.Count; other.Count > 0 && other.At >= u.At {
		u.Latest, u.At, u.failed = other.Latest, other.At, other.failed
	}
}

// Reason returns the error of the latest failure in one line.
func (u UnhandledFailures) Reason() string {
	if link := u.failed.Result.Link; link != "" {
		return "run " + state.ExtractRunID(link) + " failed"
	}
	return failureReason(u.failed.Result)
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
	replacements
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
		found.add(f.inCall(run, e))
	}
	return found
}

// inCall returns the failure of a marked call if it is unhandled, and otherwise a count of 0.
func (f *FailureFinder) inCall(run *state.Run, call *state.Execution) (none UnhandledFailures) {
	if call.Step == 1 || call.Workspace != run.Workspace || !f.isCurrent(call) {
		return none
	}
	failed := call
	if root := spawnedRoot(f.view, call); root != nil { // a user may have rerun it
		for e := range f.view.Attempts(root.ID().StepID()) {
			if e.Workspace == call.Workspace {
				root = e
			}
		}
		if failed = Last(f.view, root.ID()); failed == nil {
			failed = call
		} else if failed.Result == nil || !failed.Result.Type.Failed() {
			return none
		}
	}
	at := f.releasedAt(call)
	if at == unfinished {
		return none
	}
	r := f.failuresOf(run)
	if r.coveredUntil == unfinished || r.of(f.view.Step(call.ID().StepID())) != 0 {
		return none
	}
	return UnhandledFailures{Count: 1, Latest: call, At: max(at, failed.CompletedAt, r.coveredUntil), failed: failed}
}

func (f *FailureFinder) failuresOf(run *state.Run) runFailures {
	r, known := f.runs[run.ID]
	if known {
		return r
	}
	r.replacements = newReplacements(f.view, run.ID, run.Workspace)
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

// isCurrent reports whether e is still part of its run: it was not rerun, and a current attempt has
// made or reused its call.
func (f *FailureFinder) isCurrent(e *state.Execution) bool {
	current, known := f.current[e]
	if known {
		return current
	}
	f.current[e] = false // memoized calls can form a cycle
	current = e.Result == nil || e.Result.Type == state.ResultRecurred || !f.wasRerun(e)
	if current && e.Step > 1 {
		current = slices.ContainsFunc(callersOf(f.view, e.ID().StepID()), func(caller *state.Execution) bool { return f.isCurrent(f.finalAttempt(caller)) })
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
