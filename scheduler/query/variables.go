package query

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Limits on variables, which the user-facing API calls state.
const (
	// MaxVariableBytes is the maximum size of a value, including its blobs.
	MaxVariableBytes = 16 << 20
	// MaxVariables is the maximum number of variables with a value in a workspace.
	MaxVariables = 10_000
	// MaxVariableVersions is the number of versions retained per variable.
	MaxVariableVersions = 20
	// DeletedVariableRetention is how long the history of a deleted variable is kept, in
	// milliseconds.
	DeletedVariableRetention = 30 * 24 * 3600 * 1000
	// MaxRunVariables limits the number of locks per run, and MaxUncommittedBytes limits the total
	// size of a run's writes as counted by StoredSize, because one log entry commits them all.
	MaxRunVariables     = 100
	MaxUncommittedBytes = 192 << 10
)

func NextVariableExpiry(v *state.View) int64 {
	if deletion := v.OldestVariableDeletion(); deletion != nil {
		return deletion.SetAt + DeletedVariableRetention
	}
	return 0
}

// DescribeRun returns a run's ID and workflow, as in "run R (shop/order)".
func DescribeRun(v *state.View, id string) string {
	if run := v.Run(id); run != nil {
		return "run " + id + " (" + run.Module + "/" + run.Target + ")"
	}
	return "run " + id
}

// LockPending reports whether handle refers to a lock that another run holds.
func LockPending(v *state.View, handle string) bool {
	lock := v.VariableLockByHandle(handle)
	return lock != nil && v.VariableHolder(lock.Workspace, lock.Name).Run != lock.Run
}

// LockRoot returns the latest attempt of the workflow that holds or waits for a lock.
func LockRoot(v *state.View, lock *state.VariableLock) *state.Execution {
	latest := v.LatestAttempt(state.StepID{Run: lock.Run, Number: 1})
	if latest == nil || latest.Workspace == lock.Workspace {
		return latest
	}
	for e := range v.AttemptsBefore(latest.ID()) {
		if e.Workspace == lock.Workspace {
			return e
		}
	}
	return nil
}

// awaitedLock is the lock of a variable, and the workflow that holds it.
type awaitedLock struct {
	Name   string
	Holder state.ExecutionID
}

// AwaitedLocks returns the locks that an execution waits for.
func AwaitedLocks(v *state.View, e *state.Execution) (locks []awaitedLock) {
	if e.Step != 1 || e.Session == "" && e.Wait == state.WaitNone {
		return nil
	}
	for lock := range v.ActiveVariableLocks(e.Run) {
		holder := v.VariableHolder(lock.Workspace, lock.Name)
		if root := LockRoot(v, holder); lock.Workspace == e.Workspace && holder.Run != e.Run && root != nil {
			locks = append(locks, awaitedLock{lock.Name, root.ID()})
		}
	}
	return locks
}

// SameValue reports whether two optional values are equal.
func SameValue(a, b *state.Value) bool {
	if a == nil || b == nil {
		return a == b
	}
	key := func(v *state.Value) string { return ArgumentsKey("", "", Params{All: true}, []state.Value{*v}) }
	_, extrasA := a.SplitExtras()
	_, extrasB := b.SplitExtras()
	return key(a) == key(b) && a.Pickle == b.Pickle &&
		slices.EqualFunc(extrasA, extrasB, func(x, y state.Reference) bool { return x.BlobKey == y.BlobKey })
}

// IsWaived reports whether the call of an attempt has Facts.Waived.
func IsWaived(v *state.View, e *state.Execution) bool { return FactsOf(FirstAttempt(v, e)).Waived }
