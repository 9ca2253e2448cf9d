package state

import "iter"

// KeptLimit records that a step counts toward a concurrency limit while it has no process. It
// replaces the Hold of one attempt, and is replaced by that of the next.
type KeptLimit struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// Execution is the next attempt. It is unassigned, and has Name in its KeptLimits.
	Execution string `codec:"e"`
	// QueuedAt is the log time at which the attempt became ready to start, in milliseconds, or 0
	// while it waits for a timer or a handle.
	QueuedAt int64 `codec:"q,omitempty"`
}

func (*KeptLimit) table() Table  { return TableKeptLimits }
func (k *KeptLimit) key() string { return join(k.Workspace, k.Name, k.Execution) }

// KeptLimit returns the row with which an execution keeps the named limit, or nil.
func (v *View) KeptLimit(e *Execution, name string) *KeptLimit {
	return getRow[*KeptLimit](v, TableKeptLimits, "id", join(e.Workspace, name, e.ID().String()))
}

// KeptLimits walks the kept limits of a workspace, or only those with the given name.
func (v *View) KeptLimits(workspace string, name ...string) iter.Seq[*KeptLimit] {
	return walk[*KeptLimit](v, TableKeptLimits, "id", join(append([]string{workspace}, name...)...), "")
}
