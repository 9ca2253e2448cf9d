package rig

import (
	"crypto/rand"
	"fmt"
	mrand "math/rand/v2"
	"runtime/debug"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/oklog/ulid/v2"
)

// Rig is a test harness: a single replica whose leader commits every decision.
type Rig struct {
	*testing.T
	Replan, NewLeader bool
	Store             *state.Store
	IDs               *mrand.Rand
	Now               int64
	Soft              query.Soft
	// Last is the output of the latest step, and EntrySize is the size of its log entry in bytes.
	Last      core.Output
	EntrySize int
}

// Start is the initial log time of every rig.
const Start = 1_700_000_000_000

// collectLess makes the tests faster. Their heap is small and short-lived.
var collectLess = sync.OnceFunc(func() { debug.SetGCPercent(400) })

func New(t *testing.T) *Rig {
	collectLess()
	return &Rig{T: t, Store: state.New(), IDs: mrand.New(mrand.NewPCG(1, 1)), Now: Start, Soft: query.Soft{Sessions: map[string]query.SoftSession{}}}
}

// Step decides and commits one batch, and returns the replies.
func (r *Rig) Step(requests ...core.Request) []core.Reply {
	r.Helper()
	scratch := r.Store.Scratch()
	r.Last = scheduler.Step(scratch, core.Input{Now: r.Now, Random: r.IDs, Soft: r.Soft, Requests: requests, Replan: r.Replan, ScheduleCursor: r.Last.ScheduleCursor, NewLeader: r.NewLeader})
	data, err := scratch.Entry(r.Now).Encode()
	if err != nil {
		r.Fatal(err)
	}
	if r.EntrySize = len(data); r.EntrySize > state.MaxEntry {
		r.Fatalf("entry size %d exceeds MaxEntry", r.EntrySize)
	}
	if err := r.Store.Apply(data); err != nil {
		r.Fatal(err)
	}
	return r.Last.Replies
}

// OK commits one request that must be accepted.
func (r *Rig) OK[R any](request core.RequestFor[R]) R {
	r.Helper()
	return r.Accepted(request).To(request).Response
}

// Accepted is like OK for a request of any kind.
func (r *Rig) Accepted(request core.Request) core.Reply {
	r.Helper()
	reply := r.Step(request)[0]
	if reply.Err != nil {
		r.Fatalf("%s refused: %v", scheduler.Name(request), reply.Err)
	}
	return reply
}

// Refused commits one request that must be refused with the given code.
func (r *Rig) Refused(code string, request core.Request) {
	r.Helper()
	reply := r.Step(request)[0]
	if reply.Err == nil || reply.Err.Code != code {
		r.Errorf("%s returned %+v %v, want refusal %s", scheduler.Name(request), reply.Response, reply.Err, code)
	}
	if !reply.Response.IsZero() {
		r.Errorf("%s was refused but returned a response: %+v", scheduler.Name(request), reply.Response)
	}
}

// Workspace ensures that workspace p/w exists, and returns its ID.
func (r *Rig) Workspace() string {
	r.Helper()
	return r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "w", Ensure: true}).WorkspaceID
}

func ULIDAt(ms int64) string {
	return ulid.MustNew(uint64(ms), rand.Reader).String()
}

func SubmitRun(workspace string, now int64) *core.SubmitRun {
	return &core.SubmitRun{RequestID: ULIDAt(now), Workspace: workspace, Module: "m", Target: "flow"}
}

// Session opens a session that serves all targets in use, and marks it ready with the given number
// of free slots.
func (r *Rig) Session(id string, slots int) {
	r.Helper()
	resp := r.OK(&sessions.OpenSession{Session: id, Project: "p", Workspace: "w", Node: "node-" + id, NodeName: id, Boot: "1", Slots: slots})
	r.MarkReady(id, resp.WorkspaceID)
}

func (r *Rig) MarkReady(id, workspace string) {
	serves := map[state.Class]bool{
		{Workspace: workspace, Module: "m", Target: "flow", Type: state.TypeWorkflow}: true,
		{Workspace: workspace, Module: "m", Target: "task", Type: state.TypeTask}:     true,
	}
	r.Soft.Sessions[id] = query.SoftSession{Serves: serves}
}

// StartRoot opens session S1, starts a run on it, and returns the root execution.
func (r *Rig) StartRoot() string {
	r.Helper()
	w := r.Workspace()
	r.Session("S1", 8)
	root := r.OK(SubmitRun(w, r.Now)).ExecutionID
	if e := r.Execution(root); e.Session != "S1" {
		r.Fatalf("the root was not placed: %+v", e)
	}
	return root
}

// Call returns a task call request from a running execution.
func Call(session, parent string, number int64) *calls.SubmitStep {
	return &calls.SubmitStep{Session: session, Parent: parent, Number: number, Module: "m", Target: "task", Type: state.TypeTask}
}

func ReportValue(session, execution, json string) *executions.ReportResult {
	return &executions.ReportResult{Session: session, Execution: execution,
		Result: state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte(json)}}}
}

func (r *Rig) Execution(id string) *state.Execution {
	r.Helper()
	parsed, ok := state.ParseExecutionID(id)
	e := r.Store.View().Execution(parsed)
	if !ok || e == nil {
		r.Fatalf("execution %q does not exist", id)
	}
	return e
}

// Result returns the result type of an execution, or "none" if it has not finished.
func (r *Rig) Result(id string) string {
	r.Helper()
	e := r.Execution(id)
	if e.Result == nil {
		return "none"
	}
	return e.Result.Type.String()
}

// Drain steps until no immediate work is left.
func (r *Rig) Drain() {
	r.Helper()
	for range 100 {
		r.Step()
		if !r.Last.More {
			return
		}
	}
	r.Fatal("the scheduler never runs out of work")
}

// Events returns the events of the latest step as strings.
func (r *Rig) Events() (out []string) {
	names := map[core.EventKind]string{core.EventAssigned: "assigned", core.EventFinished: "finished", core.EventAbort: "abort", core.EventSessionLost: "lost"}
	for _, e := range r.Last.Events {
		out = append(out, fmt.Sprintf("%s %s %s", names[e.Kind], e.Session, e.Execution))
	}
	return out
}
