package scheduler

import (
	"crypto/rand"
	"fmt"
	mrand "math/rand/v2"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/oklog/ulid/v2"
)

// rig is a test harness: a single replica whose leader commits every decision.
type rig struct {
	*testing.T
	replan, newLeader bool
	store             *state.Store
	ids               *mrand.Rand
	now               int64
	soft              Soft
	// last is the output of the latest step, and entrySize is the size of its log entry in bytes.
	last      Output
	entrySize int
}

// start is the initial log time of every rig.
const start = 1_700_000_000_000

func newRig(t *testing.T) *rig {
	return &rig{T: t, store: state.New(), ids: mrand.New(mrand.NewPCG(1, 1)), now: start, soft: Soft{Sessions: map[string]SoftSession{}}}
}

// step decides and commits one batch, and returns the replies.
func (r *rig) step(requests ...Request) []Reply {
	r.Helper()
	scratch := r.store.Scratch()
	r.last = Step(scratch, Input{Now: r.now, Random: r.ids, Soft: r.soft, Requests: requests, Replan: r.replan, ScheduleCursor: r.last.ScheduleCursor, NewLeader: r.newLeader})
	data, err := scratch.Entry(r.now).Encode()
	if err != nil {
		r.Fatal(err)
	}
	if r.entrySize = len(data); r.entrySize > state.MaxEntry {
		r.Fatalf("entry size %d exceeds MaxEntry", r.entrySize)
	}
	if err := r.store.Apply(data); err != nil {
		r.Fatal(err)
	}
	return r.last.Replies
}

// ok commits one request that must be accepted.
func (r *rig) ok(request Request) Response {
	r.Helper()
	reply := r.step(request)[0]
	if reply.Err != nil {
		r.Fatalf("%s refused: %v", Name(request), reply.Err)
	}
	return reply.Response
}

// refused commits one request that must be refused with the given code.
func (r *rig) refused(code string, request Request) {
	r.Helper()
	reply := r.step(request)[0]
	if reply.Err == nil || reply.Err.Code != code {
		r.Errorf("%s returned %+v %v, want refusal %s", Name(request), reply.Response, reply.Err, code)
	}
	if reply.Response != (Response{}) {
		r.Errorf("%s was refused but returned a response: %+v", Name(request), reply.Response)
	}
}

// workspace ensures that workspace p/w exists, and returns its ID.
func (r *rig) workspace() string {
	r.Helper()
	return r.ok(&CreateWorkspace{Project: "p", Name: "w", Ensure: true}).WorkspaceID
}

func ulidAt(ms int64) string {
	return ulid.MustNew(uint64(ms), rand.Reader).String()
}

func submitRun(workspace string, now int64) *SubmitRun {
	return &SubmitRun{RequestID: ulidAt(now), Workspace: workspace, Module: "m", Target: "flow"}
}

// session opens a session that serves all targets in use, and marks it ready with the given number
// of free slots.
func (r *rig) session(id string, slots int) {
	r.Helper()
	resp := r.ok(&OpenSession{Session: id, Project: "p", Workspace: "w", Node: "node-" + id, NodeName: id, Boot: "1", Slots: slots})
	r.markReady(id, resp.WorkspaceID)
}

func (r *rig) markReady(id, workspace string) {
	serves := map[state.Class]bool{
		{Workspace: workspace, Module: "m", Target: "flow", Type: state.TypeWorkflow}: true,
		{Workspace: workspace, Module: "m", Target: "task", Type: state.TypeTask}:     true,
	}
	r.soft.Sessions[id] = SoftSession{Serves: serves}
}

// startRoot opens session S1, starts a run on it, and returns the root execution.
func (r *rig) startRoot() string {
	r.Helper()
	w := r.workspace()
	r.session("S1", 8)
	root := r.ok(submitRun(w, r.now)).ExecutionID
	if e := r.execution(root); e.Session != "S1" {
		r.Fatalf("the root was not placed: %+v", e)
	}
	return root
}

// call returns a task call request from a running execution.
func call(session, parent string, number int64) *SubmitStep {
	return &SubmitStep{Session: session, Parent: parent, Number: number, Module: "m", Target: "task", Type: state.TypeTask}
}

func reportValue(session, execution, json string) *ReportResult {
	return &ReportResult{Session: session, Execution: execution,
		Result: state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte(json)}}}
}

func (r *rig) execution(id string) *state.Execution {
	r.Helper()
	parsed, ok := state.ParseExecutionID(id)
	e := r.store.View().Execution(parsed)
	if !ok || e == nil {
		r.Fatalf("execution %q does not exist", id)
	}
	return e
}

// result returns the result type of an execution, or "none" if it has not finished.
func (r *rig) result(id string) string {
	r.Helper()
	e := r.execution(id)
	if e.Result == nil {
		return "none"
	}
	return e.Result.Type.String()
}

// drain steps until no immediate work is left.
func (r *rig) drain() {
	r.Helper()
	for range 100 {
		r.step()
		if !r.last.More {
			return
		}
	}
	r.Fatal("the scheduler never runs out of work")
}

// events returns the events of the latest step as strings.
func (r *rig) events() (out []string) {
	names := map[EventKind]string{EventAssigned: "assigned", EventFinished: "finished", EventAbort: "abort", EventSessionLost: "lost"}
	for _, e := range r.last.Events {
		out = append(out, fmt.Sprintf("%s %s %s", names[e.Kind], e.Session, e.Execution))
	}
	return out
}
