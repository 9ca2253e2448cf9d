package core

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// VariableResponse is the response to ReadVariable and WriteVariable.
type VariableResponse struct {
	// Wait, if not empty, is the handle of the lock. The request had no other effect, and must be
	// retried once the handle is final.
	Wait string `codec:"w,omitempty"`
	// Suspend reports that the execution must wait without its process.
	Suspend bool `codec:"s,omitempty"`
	// Value and FromClient are as in state.VariableRead.
	Value      *state.Value `codec:"v,omitempty"`
	FromClient bool         `codec:"c,omitempty"`
	// Read is the number of the run's state.VariableRead, or 0 for an uncommitted value.
	Read int64 `codec:"r,omitempty"`
	// Pending has some of the unfinished calls that a commit waits for. If there are none, Unread is
	// a call whose failure prevents the commit, or "".
	Pending      []string `codec:"p,omitempty"`
	Unread       string   `codec:"u,omitempty"`
	UnreadTarget string   `codec:"t,omitempty"`
}

// ReadVariable reads a variable on behalf of a running execution. It acquires the lock, and returns
// the attempt's own write, if any, or the value that the run first read.
type ReadVariable struct {
	Session, Execution string
	// Number is the sequence number of the request within Execution.
	Number int64
	Name   string
	// Peek reads the committed value instead, without the lock.
	Peek bool
	// Replays is the VariableResponse.Read of the peek that this one replays, or 0.
	Replays int64
	// Prepare reads nothing, and checks whether the execution's writes can be committed.
	Prepare bool `codec:",omitempty"`
}

func (r *ReadVariable) SessionField() *string { return &r.Session }

func (r *ReadVariable) Decide(d *Decision) (Response, error) {
	e, err := d.checkVariableAccess(r.Session, r.Execution, r.Name)
	if err != nil {
		return Response{}, err
	}
	if r.Prepare {
		return Response{Variable: d.prepareCommit(e)}, nil
	}
	if r.Peek {
		read := d.VariableRead(e.Run, r.Name, r.Replays)
		if read == nil {
			read = d.recordRead(e, r.Name)
		}
		return readResponse(read), nil
	}
	lock, held, err := d.acquire(e, r.Name, r.Number)
	switch {
	case err != nil:
		return Response{}, err
	case !held:
		return d.waitFor(e, lock)
	case lock.Write != nil && lock.Write.Attempt == e.Attempt:
		return Response{Variable: &VariableResponse{Value: &lock.Write.Value}}, nil
	}
	return readResponse(d.VariableRead(e.Run, r.Name, lock.Read)), nil
}

func readResponse(read *state.VariableRead) Response {
	return Response{Variable: &VariableResponse{Value: read.Value, FromClient: read.FromClient, Read: read.Number}}
}

// WriteVariable acquires a variable's lock, and stores a value that is committed if the execution
// succeeds.
type WriteVariable struct {
	Session, Execution string
	// Number is the sequence number of the request within Execution. It identifies duplicates.
	Number int64
	Name   string
	Value  state.Value
}

func (r *WriteVariable) SessionField() *string { return &r.Session }

func (r *WriteVariable) Decide(d *Decision) (Response, error) {
	e, err := d.checkVariableAccess(r.Session, r.Execution, r.Name)
	if err != nil {
		return Response{}, err
	}
	lock, held, err := d.acquire(e, r.Name, r.Number)
	if err != nil {
		return Response{}, err
	}
	if !held {
		return d.waitFor(e, lock)
	}
	if w := lock.Write; w != nil && w.Attempt == e.Attempt && w.Request >= r.Number {
		return Response{Variable: &VariableResponse{}}, nil // a duplicate
	}
	if err := d.checkVariable(e.Workspace, r.Name, &r.Value); err != nil {
		return Response{}, err
	}
	uncommitted := []state.Value{r.Value}
	for _, other := range d.runLocks(e) {
		if other.Name != r.Name && other.Write != nil && other.Write.Attempt == e.Attempt {
			uncommitted = append(uncommitted, other.Write.Value)
		}
	}
	if storedSize(uncommitted...) > MaxUncommittedBytes {
		return Response{}, Refuse(CodeTooLarge, "state %s cannot be set, because the run would commit more than %d KiB of small values at once: combine them into one state", r.Name, MaxUncommittedBytes>>10)
	}
	written := *lock
	written.Write = &state.VariableWrite{Attempt: e.Attempt, Request: r.Number, Value: r.Value}
	d.Put(&written)
	return Response{Variable: &VariableResponse{}}, nil
}

// checkVariableAccess returns the execution if it may access the named variable.
func (d *Decision) checkVariableAccess(session, execution, name string) (*state.Execution, error) {
	e, err := d.LiveExecution(session, execution)
	if err != nil {
		return nil, err
	}
	if err := CheckVariableName(name); err != nil {
		return nil, err
	}
	if d.Step(e.ID().StepID()).Cache != nil {
		return nil, Refuse(CodeBadRequest, "%s cannot use state %s, because it is cached, and a cache hit would ignore the state: remove cache=, or pass the value as an argument", e.Target, name)
	}
	return e, nil
}

// recordRead returns the run's copy of the committed value of a variable.
func (d *Decision) recordRead(e *state.Execution, name string) *state.VariableRead {
	read := &state.VariableRead{Run: e.Run, Name: name, Number: 1}
	if x := d.InheritedVariable(e.Workspace, name); x != nil {
		read.Value, read.FromClient = x.Value, x.Run == ""
	}
	if last := d.LastVariableRead(e.Run, name); last != nil {
		if last.FromClient == read.FromClient && SameValue(last.Value, read.Value) {
			return last
		}
		read.Number = last.Number + 1
	}
	d.Put(read)
	return read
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

// OutdatedVariable returns the name of a variable that a new attempt of the finished workflow e
// could not use, and the error that the attempt would get. The error is nil if there is no such
// variable.
func (d *Decision) OutdatedVariable(e *state.Execution) (string, error) {
	for lock := range d.VariableLocks(e.Run, e.Workspace) {
		if lock.Ticket == 0 && lock.Read > 0 && lock.Recurrence == e.RecurrenceStart {
			if err := d.checkRerun(lock); err != nil {
				return lock.Name, err
			}
		}
	}
	return "", nil
}

// checkRerun returns an error if a run that has released a lock must not use the variable again.
// Its recorded results, times and arguments depend on the value that it first read (../RULES.md 14).
func (d *Decision) checkRerun(lock *state.VariableLock) error {
	var value *state.Value
	current := d.InheritedVariable(lock.Workspace, lock.Name)
	if current != nil {
		value = current.Value
	}
	const advice = "Start a new run, or restore the earlier value with 'coflux state set' and rerun this one"
	switch {
	case lock.Committed && current != nil && current.Run != "" && d.committedIn(lock, current.Workspace):
		return Refuse(CodeBadRequest, "this run has already committed state %s, so a rerun would apply its change twice. %s", lock.Name, advice)
	case SameValue(value, d.VariableRead(lock.Run, lock.Name, lock.Read).Value):
		return nil
	}
	changedBy := "a user"
	if latest := cmp.Or(d.Variable(lock.Workspace, lock.Name), current); latest != nil && latest.Run != "" {
		changedBy = "run " + latest.Run
	} else if latest != nil {
		changedBy = cmp.Or(latest.SetBy, changedBy)
	}
	return Refuse(CodeBadRequest, "state %s was changed by %s after this run read it, so a rerun would work from an outdated value. %s", lock.Name, changedBy, advice)
}

// committedIn reports whether the run of a lock has committed its variable in a workspace, or in
// one that the workspace inherits from.
func (d *Decision) committedIn(lock *state.VariableLock, workspace string) bool {
	for w := range d.Lineage(workspace) {
		if l := d.VariableLock(lock.Run, w.ID, lock.Name); l != nil && l.Committed && l.Recurrence == lock.Recurrence {
			return true
		}
	}
	return false
}
