package variables

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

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

// AccessResponse is the response to ReadVariable and WriteVariable.
type AccessResponse struct {
	Variable *VariableResponse `codec:"va,omitempty"`
}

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

func (r *ReadVariable) SessionField() *string { return &r.Session }

func (r *ReadVariable) Decide(d *core.Decision) (AccessResponse, error) {
	e, err := checkVariableAccess(d, r.Session, r.Execution, r.Name)
	if err != nil {
		return AccessResponse{}, err
	}
	if r.Prepare {
		return AccessResponse{Variable: prepareCommit(d, e)}, nil
	}
	if r.Peek {
		read := d.VariableRead(e.Run, r.Name, r.Replays)
		if read == nil {
			read = recordRead(d, e, r.Name)
		}
		return readResponse(read), nil
	}
	lock, held, err := acquire(d, e, r.Name, r.Number)
	switch {
	case err != nil:
		return AccessResponse{}, err
	case !held:
		return waitFor(d, e, lock)
	case lock.Write != nil && lock.Write.Attempt == e.Attempt:
		return AccessResponse{Variable: &VariableResponse{Value: &lock.Write.Value}}, nil
	}
	return readResponse(d.VariableRead(e.Run, r.Name, lock.Read)), nil
}

func readResponse(read *state.VariableRead) AccessResponse {
	return AccessResponse{Variable: &VariableResponse{Value: read.Value, FromClient: read.FromClient,
		Read: read.Number}}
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

func (r *WriteVariable) Decide(d *core.Decision) (AccessResponse, error) {
	e, err := checkVariableAccess(d, r.Session, r.Execution, r.Name)
	if err != nil {
		return AccessResponse{}, err
	}
	lock, held, err := acquire(d, e, r.Name, r.Number)
	if err != nil {
		return AccessResponse{}, err
	}
	if !held {
		return waitFor(d, e, lock)
	}
	if w := lock.Write; w != nil && w.Attempt == e.Attempt && w.Request >= r.Number {
		return AccessResponse{Variable: &VariableResponse{}}, nil // a duplicate
	}
	if err := checkVariable(d, e.Workspace, r.Name, &r.Value); err != nil {
		return AccessResponse{}, err
	}
	uncommitted := []state.Value{r.Value}
	for _, other := range d.RunLocks(e) {
		if other.Name != r.Name && other.Write != nil && other.Write.Attempt == e.Attempt {
			uncommitted = append(uncommitted, other.Write.Value)
		}
	}
	if query.StoredSize(uncommitted...) > query.MaxUncommittedBytes {
		return AccessResponse{}, core.Refuse(
			core.CodeTooLarge,
			"state %s cannot be set, because the run would commit more than %d KiB of small values at once: combine them into one state",
			r.Name,
			query.MaxUncommittedBytes>>10,
		)
	}
	written := *lock
	written.Write = &state.VariableWrite{Attempt: e.Attempt, Request: r.Number, Value: r.Value}
	d.Put(&written)
	return AccessResponse{Variable: &VariableResponse{}}, nil
}

// checkVariableAccess returns the execution if it may access the named variable.
func checkVariableAccess(d *core.Decision, session, execution, name string) (*state.Execution, error) {
	e, err := d.LiveExecution(session, execution)
	if err != nil {
		return nil, err
	}
	if err := CheckVariableName(name); err != nil {
		return nil, err
	}
	if d.Step(e.ID().StepID()).Cache != nil {
		return nil, core.Refuse(core.CodeBadRequest, "%s cannot use state %s, because it is cached, and a cache hit would ignore the state: remove cache=, or pass the value as an argument", e.Target, name)
	}
	return e, nil
}

// recordRead returns the run's copy of the committed value of a variable.
func recordRead(d *core.Decision, e *state.Execution, name string) *state.VariableRead {
	read := &state.VariableRead{Run: e.Run, Name: name, Number: 1}
	if x := d.InheritedVariable(e.Workspace, name); x != nil {
		read.Value, read.FromClient = x.Value, x.Run == ""
	}
	if last := d.LastVariableRead(e.Run, name); last != nil {
		if last.FromClient == read.FromClient && query.SameValue(last.Value, read.Value) {
			return last
		}
		read.Number = last.Number + 1
	}
	d.Put(read)
	return read
}
