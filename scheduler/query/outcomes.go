package query

import (
	"iter"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Last returns the execution that a wait for id currently resolves to: the execution itself, or the
// last one reached from it through retries and links. It returns nil if there is no such execution.
//
// The walk terminates because a link or retry leads to an execution that had either no result or a
// value when the link or retry was made.
func Last(v *state.View, id state.ExecutionID) *state.Execution {
	e := v.Execution(id)
	for e != nil {
		if e = LastAttempt(v, e); e.Result == nil || e.Result.Link == "" {
			return e
		}
		next, _ := state.ParseExecutionID(e.Result.Link)
		target := v.Execution(next)
		if target == nil && e.Result.Value != nil {
			return withLinkedValue(e)
		}
		if target == nil && IsDeleted(v, next.Run) {
			return withDeletedLink(e)
		}
		e = target
	}
	return nil
}

// withLinkedValue returns a copy of e whose result is the value of the packed execution that it
// links to.
func withLinkedValue(e *state.Execution) *state.Execution {
	resolved := *e
	resolved.Result = &state.Result{Type: state.ResultValue, Value: e.Result.Value}
	return &resolved
}

// Outcome returns the final result that a waiter of the execution sees, or nil if there is none
// yet.
func Outcome(v *state.View, id state.ExecutionID) *state.Result {
	if e := Last(v, id); e != nil {
		return e.Result
	}
	return nil
}

// Chain yields the execution and then, walking backward, all executions that lead to it through
// retries and links. They share its outcome.
func Chain(v *state.View, id state.ExecutionID) iter.Seq[*state.Execution] {
	return func(yield func(*state.Execution) bool) {
		stack := []*state.Execution{v.Execution(id)}
		for len(stack) > 0 {
			e := stack[len(stack)-1]
			stack = stack[:len(stack)-1]
			if e == nil {
				continue
			}
			if !yield(e) {
				return
			}
			for linked := range v.Linked(e.ID()) {
				stack = append(stack, linked)
			}
			stack = append(stack, PredecessorOf(v, e))
		}
	}
}

// SizeOf returns an upper bound on the size of values in a row, in bytes.
func SizeOf(values []state.Value) (bytes int) {
	const overhead = 64 // field names and lengths of a value or reference
	for i := range values {
		bytes += len(values[i].Data) + len(values[i].BlobKey) + len(values[i].Key) + len(values[i].Canonical) + len(values[i].Pickle) + overhead
		for _, r := range values[i].References {
			bytes += len(r.Kind) + len(r.ID) + len(r.Module) + len(r.Target) + len(r.Format) + len(r.BlobKey) + len(r.Metadata) + len(r.Name) + overhead
		}
	}
	return bytes
}

// StoredSize is like SizeOf, but includes the encrypted copies of values that contain secrets.
func StoredSize(values ...state.Value) int {
	bytes := SizeOf(values)
	for i := range values {
		if sealed := values[i].Sealed; sealed != nil {
			bytes += StoredSize(*sealed)
		}
	}
	return bytes
}

func SpawnedRoot(v *state.View, e *state.Execution) *state.Execution {
	if e.Result == nil || e.Result.Type != state.ResultSpawned {
		return nil
	}
	id, _ := state.ParseExecutionID(e.Result.Link)
	return v.Execution(id)
}

// FirstRunID returns the ID of the first run that a run continues, or "" if it continues none.
func FirstRunID(run *state.Run) string {
	if parent, ok := state.ParseExecutionID(run.Parent); ok && parent.Step == 1 {
		return parent.Run
	}
	return ""
}

// FirstRun returns the run that was submitted or called, and that run continues. It returns run
// itself if there is none in the tables.
func FirstRun(v *state.View, run *state.Run) *state.Run {
	if id := FirstRunID(run); id != "" && v.Run(id) != nil {
		return v.Run(id)
	}
	return run
}

// HasContinued reports whether a run has continued as new, so that its end is not its workflow's.
func HasContinued(v *state.View, id string) bool {
	run := v.Run(id)
	return run != nil && run.Continuation != nil
}

// SubmittedRoot returns the execution that represents the root execution e to users: e itself, or
// the latest attempt in the first run that e continues.
func SubmittedRoot(v *state.View, e *state.Execution) *state.Execution {
	if run := v.Run(e.Run); run != nil {
		if first := FirstRun(v, run); first.ID != run.ID {
			return v.LatestAttempt(state.StepID{Run: first.ID, Number: 1})
		}
	}
	return e
}

// IsDeleted reports whether a user or the retention settings have removed a run.
func IsDeleted(v *state.View, run string) bool {
	if p := v.PackByRun(run); p != nil {
		return p.HasRemoved(run)
	}
	return v.IsForgotten(run)
}

// withDeletedLink returns a copy of e whose result replaces that of the deleted run it links to.
// Without an outcome, the run of e would appear to be unfinished forever.
func withDeletedLink(e *state.Execution) *state.Execution {
	resolved := *e
	resolved.Result = &state.Result{Type: state.ResultAbandoned, Reason: state.ReasonOutcomeDeleted.Text()}
	return &resolved
}

// VisiblePack returns the pack of a run as seen from a workspace, or nil if the run is not packed
// or belongs to another project.
func VisiblePack(v *state.View, workspace, run string) *state.Pack {
	p := v.PackByRun(run)
	if p == nil || p.Workspace != workspace && v.Project(p.Workspace) != v.Project(workspace) {
		return nil
	}
	return p
}
