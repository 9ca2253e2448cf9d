package state

import "iter"

// Observer receives changes to executions, for metrics about the mesh. Its methods are called by
// the goroutine that applies entries, one at a time and without a lock, so they must be fast.
type Observer interface {
	// Applied is called after each entry that changed executions. The view shows the state right
	// after the entry.
	Applied(v *View, changed []ExecutionChange)
	// Restored is called after a snapshot has replaced the whole state.
	Restored(v *View)
}

// ExecutionChange is an execution before and after an entry. Before is nil for a new row, After for
// one that was removed.
type ExecutionChange struct{ Before, After *Execution }

// Observe sets the store's only observer. Call it before the first entry is applied.
func (s *Store) Observe(o Observer) { s.observer = o }

// recordChange records the change of one row for the observer.
func (s *Store) recordChange(before, after Row) {
	if s.observer == nil {
		return
	}
	var c ExecutionChange
	c.Before, _ = before.(*Execution)
	c.After, _ = after.(*Execution)
	if c.Before != nil || c.After != nil {
		s.executionChanges = append(s.executionChanges, c)
	}
}

// AllUnfinished walks the executions of all workspaces that have no result.
func (v *View) AllUnfinished() iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "open", "", "")
}
