package rig

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

const TestPython = "3.12"

// Connection is the client side of a connection.
type Connection struct {
	r              *Rig
	Workspace, Run string
	Root           string
	lastCallNumber int64
}

// Connect opens a connection in workspace p/w.
func (r *Rig) Connect(changes ...func(*connections.OpenConnection)) *Connection {
	r.Helper()
	return r.ConnectAs(nil, changes...)
}

func (r *Rig) ConnectAs(by *core.Principal, changes ...func(*connections.OpenConnection)) *Connection {
	r.Helper()
	q := &connections.OpenConnection{RequestID: ULIDAt(r.Now), Workspace: r.Workspace(), Name: "notebook", Python: TestPython}
	for _, change := range changes {
		change(q)
	}
	response := r.OKAs(by, q)
	return &Connection{r: r, Workspace: q.Workspace, Run: response.RunID, Root: response.ExecutionID}
}

// Request returns a request that makes the calls, with the next numbers.
func (c *Connection) Request(calls ...*calls.SubmitStep) *connections.SubmitCalls {
	q := &connections.SubmitCalls{Workspace: c.Workspace, Run: c.Run}
	for _, call := range calls {
		c.lastCallNumber++
		q.Calls = append(q.Calls, *call)
		q.Calls[len(q.Calls)-1].Number = c.lastCallNumber
	}
	return q
}

// Submit makes the calls, and returns their execution IDs.
func (c *Connection) Submit(calls ...*calls.SubmitStep) []string {
	c.r.Helper()
	return c.r.OK(c.Request(calls...)).Executions.IDs
}

func (c *Connection) Close() *connections.CloseConnection {
	return &connections.CloseConnection{Workspace: c.Workspace, Run: c.Run}
}

// OpenRuntime opens a session that runs sent code and also serves the rig's targets.
func (r *Rig) OpenRuntime(session string, slots int, changes ...func(*sessions.OpenSession)) {
	r.Helper()
	q := &sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: slots,
		Schema: state.Supported.MaxSchema(), Targets: []state.DeclaredTarget{state.SentCodeOffer(TestPython)}}
	for _, change := range changes {
		change(q)
	}
	r.Workspace()
	r.MarkReady(session, r.OK(q).WorkspaceID)
}

func SentCode(digest string, declared state.Declaration) *state.SentCode {
	return &state.SentCode{ID: state.SentCodeID(state.Runtime{Python: TestPython}, declared), Program: state.Value{Data: []byte("null")}, Digest: digest}
}

// SentTask returns a call of the task __main__/f with sent code.
func SentTask(changes ...func(*calls.SubmitStep)) *calls.SubmitStep {
	q := &calls.SubmitStep{Module: "__main__", Target: "f", Type: state.TypeTask, Sent: SentCode("a", state.Declaration{})}
	for _, change := range changes {
		change(q)
	}
	return q
}

func (r *Rig) WantResults(ids []string, want ...string) {
	r.Helper()
	var got []string
	for _, id := range ids {
		got = append(got, r.Result(id))
	}
	if !slices.Equal(got, want) {
		r.Errorf("results of %v: got %v, want %v", ids, got, want)
	}
}

func (r *Rig) WantAssigned(ids []string, want ...int) {
	r.Helper()
	if got := r.AssignedIndexes(ids); !slices.Equal(got, want) {
		r.Errorf("assigned calls: got %v, want %v", got, want)
	}
}

// AsFirstCallOf makes a call the first one of a running execution.
func AsFirstCallOf(session, parent string) func(*calls.SubmitStep) {
	return func(q *calls.SubmitStep) { q.Session, q.Parent, q.Number = session, parent, 1 }
}

// WithSentDeclaration makes a call use sent code with the given declaration.
func WithSentDeclaration(d state.Declaration) func(*calls.SubmitStep) {
	return func(q *calls.SubmitStep) { q.Sent = SentCode("a", d) }
}

func LimitedBy(limits ...state.DeclaredLimit) func(*calls.SubmitStep) {
	return WithSentDeclaration(state.Declaration{Limits: limits})
}

func ShopCode(bundle string) string { return state.CodeID("shop", bundle, []string{"m"}, nil) }

// WithPackages makes a call use the packages of a version of the deployment "shop".
func WithPackages(bundle string) func(*calls.SubmitStep) {
	return func(q *calls.SubmitStep) {
		q.Sent.ID = state.SentCodeID(state.Runtime{Python: TestPython, Code: ShopCode(bundle)}, state.Declaration{})
	}
}

// WithBundles makes a session declare versions of the deployment "shop".
func WithBundles(bundles ...string) func(*sessions.OpenSession) {
	return func(q *sessions.OpenSession) {
		for _, b := range bundles {
			q.Targets = append(q.Targets, state.DeclaredTarget{Module: "m", Name: "task", Type: state.TypeTask, Code: ShopCode(b)})
		}
	}
}
