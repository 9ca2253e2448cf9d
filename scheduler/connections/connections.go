package connections

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A connection is a run whose root is a program outside the mesh, such as a notebook. The program
// submits the calls of the root. All of its state is replicated, so it may use any node. The run
// is durable, so that its tasks resume after a loss. Its root step is not.

const (
	// ConnectionTimeout is how long a connection stays open after its last request, in milliseconds.
	ConnectionTimeout = 60_000
	// MaxExpiryDelay is how late, in milliseconds, the expiry of a connection may be noticed. After
	// a longer delay the mesh was probably unavailable, so the client gets another chance to renew.
	MaxExpiryDelay = 2000
	// ConnectionGracePeriod is how long after an election, in milliseconds, connections do not
	// expire, because their clients may have had no leader to renew them.
	ConnectionGracePeriod = 30_000
	// MaxCalls is the maximum number of calls in one SubmitCalls or CancelCalls.
	MaxCalls = 250
)

// CodeConnectionClosed is the error code for calls submitted to a run that has ended.
const CodeConnectionClosed = "connection_closed"

// OpenConnection starts a run to which a client adds calls.
type OpenConnection struct {
	// RequestID is a ULID. A duplicate request with the same ID returns the same run.
	RequestID, Workspace string
	// Name is shown in place of the name of a workflow.
	Name string
	// Python is the release of the client's interpreter.
	Python   string
	Priority *int
	Requires state.Tags
	Labels   state.Labels
}

// connectionModule is the module of a connection's run.
const connectionModule = "__main__"

func (r *OpenConnection) Decide(d *core.Decision) (core.ExecutionResponse, error) {
	if id, err := d.RecordedResponse(r.RequestID); id != "" || err != nil {
		return core.RootResponse(id, connectionModule, r.Name), err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return core.ExecutionResponse{}, err
	}
	if err := core.CheckPriority(r.Priority); err != nil {
		return core.ExecutionResponse{}, err
	}
	if err := core.CheckLabels(r.Labels); err != nil {
		return core.ExecutionResponse{}, err
	}
	if err := query.CheckTags(r.Requires); err != nil {
		return core.ExecutionResponse{}, core.Refuse(core.CodeBadRequest, "requires: %s", err)
	}
	run := &state.Run{ID: d.NewRunID(), Workspace: r.Workspace, Module: connectionModule, Target: r.Name, CreatedAt: d.Now, Steps: 1,
		RequestID: r.RequestID, Requires: r.Requires, CreatedBy: d.Creator(), Labels: r.Labels.With(nil), Durable: true}
	d.MarkDefaults(run, "")
	if r.Priority != nil {
		run.Priority = *r.Priority - state.NormalPriority
	}
	step := &state.Step{Run: run.ID, Number: 1, Module: run.Module, Target: run.Target, Type: state.TypeWorkflow, CreatedAt: d.Now, Key: query.NewRunKey(run)}
	d.Put(run)
	d.Put(step)
	root := d.NewAttempt(step, run.Workspace, 1, state.TierRoot)
	root.Session, root.AssignedAt, root.Files = state.ClientSession, d.Now, ""
	root.Code = state.SentCodeOffer(r.Python).Code // idle nodes start Python before the first call arrives
	d.Put(root)
	renewConnection(d, run.ID)
	d.RecordResponse(r.RequestID, run.ID)
	return core.RootResponse(run.ID, run.Module, run.Target), nil
}

func renewConnection(d *core.Decision, run string) {
	d.Put(&state.Connection{Run: run, ExpiresAt: d.Now + ConnectionTimeout})
}

// connectionRoot returns the root of a connection's run, or nil if the workspace has no such run.
func connectionRoot(d *core.Decision, workspace, run string) *state.Execution {
	root := d.Execution((&state.Connection{Run: run}).Root())
	if root == nil || root.Session != state.ClientSession || root.Workspace != workspace {
		return nil
	}
	return root
}

// SubmitCalls adds calls to the run of a connection, and renews the connection. Either all of the
// calls are accepted, or none.
type SubmitCalls struct {
	Workspace, Run string
	// Calls may be empty. Their Session and Parent are ignored, and Number identifies duplicates.
	Calls []calls.SubmitStep
}

// CallsResponse lists the calls that were submitted or cancelled.
type CallsResponse struct {
	// RunID is the run of the connection. Only SubmitCalls sets it.
	RunID      string               `codec:"r,omitempty"`
	Executions *calls.ExecutionList `codec:"ex,omitempty"`
}

func (r *SubmitCalls) Decide(d *core.Decision) (CallsResponse, error) {
	closedErr := core.Refuse(CodeConnectionClosed, "run %s has ended, and accepts no more calls", r.Run)
	root := connectionRoot(d, r.Workspace, r.Run)
	if root == nil {
		return CallsResponse{}, closedErr
	}
	var endedErr error
	if root.Result != nil || d.Archived(root.Workspace) {
		endedErr = closedErr
	}
	response := CallsResponse{RunID: r.Run, Executions: &calls.ExecutionList{}}
	for i := range r.Calls {
		call := &r.Calls[i]
		if call.SameNode {
			return CallsResponse{}, core.Refuse(core.CodeBadRequest,
				"%s has same_node=True, but its caller is not on a node: call it from a workflow", call.Target)
		}
		submitted, err := call.Submit(d, root, endedErr)
		if err != nil {
			return CallsResponse{}, err
		}
		response.Executions.IDs = append(response.Executions.IDs, submitted.ExecutionID)
	}
	if endedErr == nil {
		renewConnection(d, r.Run)
	} else if len(r.Calls) == 0 {
		return CallsResponse{}, endedErr
	}
	return response, nil
}

// CancelCalls cancels executions, with their descendants. The response lists the executions that
// are now cancelled. Executions that are unknown in the workspace are skipped.
type CancelCalls struct {
	Workspace  string
	Executions []string
	// OnlyQueued skips the calls that have started.
	OnlyQueued bool
}

func (r *CancelCalls) Decide(d *core.Decision) (CallsResponse, error) {
	response := CallsResponse{Executions: &calls.ExecutionList{}}
	for _, name := range r.Executions {
		id, _ := state.ParseExecutionID(name)
		e := d.Execution(id)
		if e == nil || e.Workspace != r.Workspace || r.OnlyQueued && Started(e) {
			continue
		}
		d.Cancel(e, d.CancelReason())
		if outcome := query.Outcome(&d.View, id); outcome != nil && outcome.Type == state.ResultCancelled {
			response.Executions.IDs = append(response.Executions.IDs, name)
		}
	}
	return response, nil
}

// Started reports whether a call has left the queue for any reason other than its cancellation.
func Started(first *state.Execution) bool {
	return first.Session != "" || first.Result != nil && first.Result.Type != state.ResultCancelled
}

// CloseConnection ends the run of a connection. It is idempotent.
type CloseConnection struct {
	Workspace, Run string
	// Cancel cancels the run. Otherwise it is cancelled only if one of its calls is unfinished.
	Cancel bool
}

func (r *CloseConnection) Decide(d *core.Decision) (core.NoResponse, error) {
	if root := connectionRoot(d, r.Workspace, r.Run); root != nil {
		if r.Cancel {
			d.Cancel(root, d.CancelReason())
		}
		closeConnection(d, r.Run, "the client closed its connection")
	}
	return core.NoResponse{}, nil
}

// closeConnection removes a connection and ends its run: as cancelled, with the given reason, if
// one of its calls is unfinished, and otherwise as completed.
func closeConnection(d *core.Decision, run, reason string) {
	c := d.Connection(run)
	if c == nil {
		return
	}
	d.Delete(c)
	root := d.Execution(c.Root())
	if root == nil || root.Result != nil {
		return
	}
	for call := range d.Children(root.ID()) {
		if query.Outcome(&d.View, state.ExecutionID{Run: run, Step: call.Number, Attempt: 1}) == nil {
			d.Cancel(root, reason)
			return
		}
	}
	d.Finish(root, &state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("null")}})
}

// NextConnectionExpiry returns the log time at which the next connection expires, or 0 if there is
// none.
func NextConnectionExpiry(v *state.View) int64 {
	for c := range v.ConnectionsByExpiry() {
		return c.ExpiresAt
	}
	return 0
}

// ExpireConnection closes the first connection that was not renewed in time.
func ExpireConnection(b *core.Batch) bool {
	return b.Try(func(d *core.Decision) error {
		for c := range d.ConnectionsByExpiry() {
			if b.NewLeader || d.Now > c.ExpiresAt+MaxExpiryDelay {
				renewConnection(d, c.Run)
			} else {
				closeConnection(d, c.Run, fmt.Sprintf("the client did not respond for %d seconds", ConnectionTimeout/1000))
			}
			break
		}
		return nil
	}) == nil
}
