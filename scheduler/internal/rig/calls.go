package rig

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/streams"
)

// CachedCall makes a call that may be served from the cache.
func (r *Rig) CachedCall(parent string, number int64, c state.Cache, arguments ...string) string {
	r.Helper()
	q := Call("S1", parent, number)
	q.Cache = &c
	for _, a := range arguments {
		q.Arguments = append(q.Arguments, state.Value{Data: []byte(a)})
	}
	return r.OK(q).ExecutionID
}

func Age(ms int64) *int64 { return &ms }

func (r *Rig) Cancel(id string) *runs.Cancel {
	return &runs.Cancel{Workspace: r.Execution(id).Workspace, Execution: id}
}

// CreateDescendants creates descendants of the root, as one deep chain or as siblings, while no
// session is ready.
func (r *Rig) CreateDescendants(root string, n int, deep bool) (ids []string) {
	parent := root
	for i := 0; i < n; {
		batch := []core.Request{}
		for range 100 {
			batch = append(batch, Call("S1", root, int64(i+1+len(batch))))
		}
		if deep {
			batch = []core.Request{Call("S1", parent, 1)}
		}
		for _, reply := range r.Step(batch...) {
			if reply.Err != nil {
				r.Fatal(reply.Err)
			}
			ids = append(ids, reply.Response.IDs().ExecutionID)
			parent = reply.Response.IDs().ExecutionID
			i++
		}
	}
	return ids
}

const CleanupTimeout = 60_000

// Links returns the results of executions, with the executions that they link to.
func (r *Rig) Links(ids ...string) (out []string) {
	for _, id := range ids {
		text := r.Result(id)
		if e := r.Execution(id); e.Result != nil && e.Result.Link != "" {
			text += " " + e.Result.Link
		}
		out = append(out, text)
	}
	return out
}

// The simulator covers the order of delivery, timeouts, retries and workspaces.

func (r *Rig) SendEventRequest(key, json string) *calls.SendEvent {
	return &calls.SendEvent{RequestID: ULIDAt(r.Now), Workspace: r.Workspace(), Key: key, Value: state.Value{Data: []byte(json)}}
}

// Question returns a request for an input from a running execution.
func Question(session, execution string, number int64, key string) *calls.SubmitInput {
	return &calls.SubmitInput{Session: session, Execution: execution, Number: number, Key: key, Template: "Continue, {who}?",
		Placeholders: []state.Placeholder{{Name: "who", Value: state.Value{Data: []byte(`"Joe"`)}}}, Schema: `{"type":"boolean"}`}
}

func AnswerTo(input, json string) *calls.RespondInput {
	return &calls.RespondInput{RequestID: ULIDAt(Start), Input: input, Value: state.Value{Data: []byte(json)}}
}

func (r *Rig) Input(id string) *state.Input {
	r.Helper()
	parsed, ok := state.ParseInputID(id)
	in := r.Store.View().Input(parsed)
	if !ok || in == nil {
		r.Fatalf("input %q does not exist", id)
	}
	return in
}

// RecurringCall makes a recurrent call with a delay, and returns its first execution.
func (r *Rig) RecurringCall(parent string, number, delay int64) string {
	r.Helper()
	c := Call("S1", parent, number)
	c.Recurrent, c.Delay = true, delay
	return r.OK(c).ExecutionID
}

func LimitedRetries(n int, backoff ...int64) *state.Retries {
	r := &state.Retries{Limit: &n}
	if len(backoff) == 2 {
		r.BackoffMin, r.BackoffMax = backoff[0], backoff[1]
	}
	return r
}

func Failed(session, execution string, kind state.ResultType) *executions.ReportResult {
	result := state.Result{Type: kind}
	if kind == state.ResultError {
		result.Error = &state.Error{Type: "ValueError", Message: execution}
	}
	return &executions.ReportResult{Session: session, Execution: execution, Result: result}
}

// Next returns id with its attempt number increased by the given amount.
func Next(id string, delta int) string {
	e, _ := state.ParseExecutionID(id)
	e.Attempt += delta
	return e.String()
}

func (r *Rig) Outcome(id string) string {
	e, _ := state.ParseExecutionID(id)
	if o := query.Outcome(r.Store.View(), e); o != nil {
		return o.Type.String()
	}
	return "none"
}

// SpawnedRoot returns the root execution of the run that a workflow call spawned.
func (r *Rig) SpawnedRoot(id string) string {
	r.Helper()
	e := r.Execution(id)
	if e.Result == nil || e.Result.Type != state.ResultSpawned {
		r.Fatalf("execution %s did not spawn a run: %+v", id, e.Result)
	}
	return e.Result.Link
}

// WriteItems returns a request that appends the items first, first+1, ... to a stream. Each item's
// value is its number.
func WriteItems(session, execution string, index int, first, items int64, reason string) *streams.WriteStream {
	r := &streams.WriteStream{Session: session, Execution: execution, Index: index, First: first}
	for n := range items {
		r.Items = append(r.Items, state.Value{Data: fmt.Append(nil, first+n)})
	}
	if reason != "" {
		r.Ending = &state.StreamEnd{Reason: reason}
	}
	return r
}

// OpenStreams opens streams of an execution at the given positions.
func (r *Rig) OpenStreams(session, execution string, positions ...int) (ids []string) {
	r.Helper()
	for _, p := range positions {
		ids = append(ids, r.OK(&streams.OpenStream{Session: session, Execution: execution, Position: p}).Stream)
	}
	return ids
}

func Suspend(session, execution string, handles ...string) *executions.Suspend {
	s := &executions.Suspend{Session: session, Execution: execution}
	for _, h := range handles {
		s.Handles = append(s.Handles, state.Reference{Kind: state.KindExecution, ID: h})
	}
	return s
}

// These tests exceed limits that refuse nothing, and check that users learn of it.

func (r *Rig) WantOneWarning(execution, want string) {
	r.Helper()
	if got := r.Execution(execution).Warnings; len(got) != 1 || !strings.Contains(got[0], want) {
		r.Errorf("warnings = %q, want one with %q", got, want)
	}
}

// Refs returns a value that refers to the given executions.
func Refs(ids ...string) state.Value {
	v := state.Value{Data: []byte("[]")}
	for _, id := range ids {
		v.References = append(v.References, state.Reference{Kind: state.KindExecution, ID: id})
	}
	return v
}

// CallWithRetries commits a task call with retries, and returns its execution.
func (r *Rig) CallWithRetries(parent string, number int64, retries *state.Retries) string {
	r.Helper()
	c := Call("S1", parent, number)
	c.Retries = retries
	return r.OK(c).ExecutionID
}

// RemainingWaits describes the waits of all executions in the workspace.
func (r *Rig) RemainingWaits() (waits []string) {
	v := r.Store.View()
	for run := range v.RunsByWorkspace(r.Workspace(), 0, "") {
		for e := range v.RunExecutions(run.ID, 0) {
			for w := range v.Waits(e.ID()) {
				waits = append(waits, w.Execution+" on "+w.On)
			}
		}
	}
	return waits
}

// WorkflowCall returns a request from a running execution to call a workflow.
func WorkflowCall(parent string, number int64) *calls.SubmitStep {
	q := Call("S1", parent, number)
	q.Target, q.Type = "flow", state.TypeWorkflow
	return q
}

// TextValue returns a string as a value.
func TextValue(text string) state.Value { return state.Value{Data: []byte(strconv.Quote(text))} }
