package state

import "iter"

// A variable is what the Python package calls a State: a named value that outlives runs.

// Variable is one version of a variable. The newest version is the committed value, and the others
// are its recent history.
type Variable struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	Version   int64  `codec:"i"`
	// Value is nil if this version deleted the variable.
	Value *Value `codec:"v,omitempty"`
	// SetAt is the log time in milliseconds.
	SetAt int64 `codec:"t"`
	// Run is the run that committed the version, and Workflow its "module/target". Both are "" if a
	// client set it.
	Run      string `codec:"r,omitempty"`
	Workflow string `codec:"f,omitempty"`
	// SetBy is the name of that client, or "" if it had none.
	SetBy string `codec:"b,omitempty"`
}

func (*Variable) table() Table  { return TableVariables }
func (x *Variable) key() string { return join(x.Workspace, x.Name) + be8(x.Version) }

// Variable returns the newest version of a variable in the workspace itself, or nil.
func (v *View) Variable(workspace, name string) *Variable {
	return lastRow[*Variable](v, TableVariables, "id", join(workspace, name))
}

// InheritedVariable returns the version that a workspace reads: its own value, or else the value in
// the nearest workspace that it inherits from. It returns nil if none of them has a value.
func (v *View) InheritedVariable(workspace, name string) *Variable {
	for w := range v.Lineage(workspace) {
		if x := v.Variable(w.ID, name); x != nil && x.Value != nil {
			return x
		}
	}
	return nil
}

// VariableHistory walks the versions of a variable, newest first.
func (v *View) VariableHistory(workspace, name string) iter.Seq[*Variable] {
	return walkBack[*Variable](v, TableVariables, "id", join(workspace, name), 0, "")
}

// VariableVersions walks all versions of a workspace's variables, by name and oldest first.
func (v *View) VariableVersions(workspace string) iter.Seq[*Variable] {
	return walk[*Variable](v, TableVariables, "id", join(workspace), "")
}

// Variables walks the newest version of each variable of a workspace, by name.
func (v *View) Variables(workspace string) iter.Seq[*Variable] {
	return func(yield func(*Variable) bool) {
		var previous *Variable
		for x := range v.VariableVersions(workspace) {
			if previous != nil && previous.Name != x.Name && !yield(previous) {
				return
			}
			previous = x
		}
		if previous != nil {
			yield(previous)
		}
	}
}

// OldestVariableDeletion returns the oldest version that deleted a variable, or nil.
func (v *View) OldestVariableDeletion() *Variable {
	return firstRow[*Variable](v, TableVariables, "deleted", "")
}

// VariableCount counts the variables that have a value in a workspace.
type VariableCount struct {
	rowCommon
	Workspace string `codec:"w"`
	Values    int    `codec:"n,omitempty"`
}

func (*VariableCount) table() Table  { return TableVariableCounts }
func (c *VariableCount) key() string { return c.Workspace }

// VariableCount returns the number of variables that have a value in the workspace itself.
func (v *View) VariableCount(workspace string) int {
	if c := getRow[*VariableCount](v, TableVariableCounts, "id", workspace); c != nil {
		return c.Values
	}
	return 0
}

// VariableLock records a run's use of a variable. While the run is in progress, the row is the
// run's entry in the variable's queue, and the head of the queue holds the lock. Afterward the row
// is kept with the run, so that a rerun can be compared with it.
type VariableLock struct {
	rowCommon
	Run       string `codec:"r"`
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// Recurrence is the RecurrenceStart of the attempts that use the variable.
	Recurrence int `codec:"c,omitempty"`
	// Ticket orders the queue, and Handle is what the run waits on until it reaches the head of the
	// queue. Both are zero once the lock is released.
	Ticket int64  `codec:"t,omitempty"`
	Handle string `codec:"h,omitempty"`
	// Read is the number of the VariableRead that every attempt starts from, or 0 until the run has
	// read the variable.
	Read int64 `codec:"d,omitempty"`
	// Unverified reports that the lock was released after Read, and that the value has not been
	// compared with it since.
	Unverified bool `codec:"u,omitempty"`
	// Write is the uncommitted value, or nil.
	Write *VariableWrite `codec:"x,omitempty"`
	// Committed reports that the run has committed a value.
	Committed bool `codec:"m,omitempty"`
}

// VariableWrite is a value that is committed if the attempt that wrote it succeeds.
type VariableWrite struct {
	Attempt int `codec:"a"`
	// Request is the number of the write among the attempt's requests.
	Request int64 `codec:"q"`
	Value   Value `codec:"v"`
}

func (*VariableLock) table() Table  { return TableVariableLocks }
func (l *VariableLock) key() string { return join(l.Run, l.Workspace, l.Name) }

// VariableLock returns a run's use of a variable, or nil if there is none.
func (v *View) VariableLock(run, workspace, name string) *VariableLock {
	return getRow[*VariableLock](v, TableVariableLocks, "id", join(run, workspace, name))
}

// VariableLockByHandle returns the held or awaited lock with the handle, or nil.
func (v *View) VariableLockByHandle(handle string) *VariableLock {
	return getRow[*VariableLock](v, TableVariableLocks, "handle", join(ExtractRunID(handle), handle))
}

// VariableLocks walks a run's uses of variables in a workspace, including released locks.
func (v *View) VariableLocks(run, workspace string) iter.Seq[*VariableLock] {
	return walk[*VariableLock](v, TableVariableLocks, "id", join(run, workspace), "")
}

// ActiveVariableLocks walks the locks that a run holds or waits for.
func (v *View) ActiveVariableLocks(run string) iter.Seq[*VariableLock] {
	return walk[*VariableLock](v, TableVariableLocks, "handle", join(run), "")
}

// VariableQueue walks the queue of a variable, starting at a ticket. The holder comes first.
func (v *View) VariableQueue(workspace, name string, from int64) iter.Seq[*VariableLock] {
	prefix := join(workspace, name)
	return walk[*VariableLock](v, TableVariableLocks, "queue", prefix, prefix+be8(from))
}

// VariableQueues walks the queues of all variables of a workspace, by name.
func (v *View) VariableQueues(workspace string) iter.Seq[*VariableLock] {
	return walk[*VariableLock](v, TableVariableLocks, "queue", join(workspace), "")
}

// VariableHolder returns the head of a variable's queue, or nil if the queue is empty.
func (v *View) VariableHolder(workspace, name string) *VariableLock {
	return firstRow[*VariableLock](v, TableVariableLocks, "queue", join(workspace, name))
}

// LastInVariableQueue returns the tail of a variable's queue, or nil if the queue is empty.
func (v *View) LastInVariableQueue(workspace, name string) *VariableLock {
	return lastRow[*VariableLock](v, TableVariableLocks, "queue", join(workspace, name))
}

// VariableRead is a committed value that a run has read. It is a copy, because a replay may need it
// after the version has left the variable's history.
type VariableRead struct {
	rowCommon
	Run  string `codec:"r"`
	Name string `codec:"n"`
	// Number counts the run's reads of the variable, from 1. Equal consecutive reads share a row.
	Number int64 `codec:"i"`
	// Value is nil if the variable had no value.
	Value *Value `codec:"v,omitempty"`
	// FromClient reports that a client set the value, in which case Python converts it to the
	// variable's type.
	FromClient bool `codec:"c,omitempty"`
}

func (*VariableRead) table() Table  { return TableVariableReads }
func (r *VariableRead) key() string { return join(r.Run, r.Name) + be8(r.Number) }

// VariableRead returns one of a run's reads of a variable, or nil if there is none.
func (v *View) VariableRead(run, name string, number int64) *VariableRead {
	return getRow[*VariableRead](v, TableVariableReads, "id", join(run, name)+be8(number))
}

// LastVariableRead returns a run's latest read of a variable, or nil if there is none.
func (v *View) LastVariableRead(run, name string) *VariableRead {
	return lastRow[*VariableRead](v, TableVariableReads, "id", join(run, name))
}

// VariableReads walks the reads of a run, by name and oldest first.
func (v *View) VariableReads(run string) iter.Seq[*VariableRead] {
	return walk[*VariableRead](v, TableVariableReads, "id", join(run), "")
}

// KindLock is the kind of a Wait for the lock of a variable.
const KindLock = "lock"
