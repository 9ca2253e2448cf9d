package rig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// Assigned returns the assignments of the latest step, as "session execution".
func (r *Rig) Assigned() (out []string) {
	for _, e := range r.Last.Events {
		if e.Kind == core.EventAssigned {
			out = append(out, e.Session+" "+e.Execution.String())
		}
	}
	return out
}

// Occupy sets an agent's number of used slots and live roots.
func (r *Rig) Occupy(session string, running, roots int) {
	s := r.Soft.Sessions[session]
	s.Running, s.Roots = running, roots
	r.Soft.Sessions[session] = s
}

// PlacementOf returns the session that an execution is assigned to, or else the reason why it is
// waiting.
func (r *Rig) PlacementOf(id string) string {
	r.Helper()
	e := r.Execution(id)
	if e.Session != "" {
		return e.Session
	}
	return why.NewExplainer(r.Store.View()).Cause(e, r.Now).Reason
}

// CallMany calls the task from the root, once for each of count customers.
func (r *Rig) CallMany(root string, count int) (ids []string) {
	r.Helper()
	return r.CallManyFrom(root, 0, count)
}

// CallManyFrom is like CallMany for a root that has already made the given number of calls.
func (r *Rig) CallManyFrom(root string, previous, count int) (ids []string) {
	r.Helper()
	for n := 0; n < count; n += 100 {
		var calls []core.Request
		for i := range 100 {
			c := Call("S1", root, int64(previous+n+i+1))
			c.Arguments = IntArgs(n + i)
			calls = append(calls, c)
		}
		for _, reply := range r.Step(calls...) {
			ids = append(ids, reply.Response.IDs().ExecutionID)
		}
	}
	r.Drain()
	return ids
}

// StartWithLimits opens a session whose task is subject to limits, and starts a run's root on it.
// Agents are reported as holding every execution that is assigned to them.
func (r *Rig) StartWithLimits(slots int, limits ...state.DeclaredLimit) (root string) {
	r.Helper()
	w := r.Workspace()
	r.OpenWithLimits("S1", slots, limits...)
	r.MarkReady("S1", w)
	r.Soft.Holds = func(string, string) bool { return true }
	return r.OK(SubmitRun(w, r.Now)).ExecutionID
}

func (r *Rig) OpenWithLimits(session string, slots int, limits ...state.DeclaredLimit) {
	r.Helper()
	r.OK(&sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: slots,
		Targets: []state.DeclaredTarget{{Module: "m", Name: "task", Type: state.TypeTask, Limits: limits}}})
}

func IntArgs(n int) []state.Value { return []state.Value{{Data: fmt.Append(nil, n)}} }

// CallWithInts calls the task from root once per argument, and returns the execution IDs.
func (r *Rig) CallWithInts(root string, firstNumber int64, arguments ...int) (ids []string) {
	r.Helper()
	for i, a := range arguments {
		c := Call("S1", root, firstNumber+int64(i))
		c.Arguments = IntArgs(a)
		ids = append(ids, r.OK(c).ExecutionID)
	}
	return ids
}

// AssignedIndexes returns the indexes in ids of the executions that were assigned to a session.
func (r *Rig) AssignedIndexes(ids []string) (out []int) {
	r.Helper()
	for i, id := range ids {
		if r.Execution(id).Session != "" {
			out = append(out, i)
		}
	}
	return out
}

const GiB = 1 << 30

// FinishWithMemory completes an execution with a value, reporting the given memory usage in bytes.
func (r *Rig) FinishWithMemory(id string, memory int64) {
	r.Helper()
	result := ReportValue(r.Execution(id).Session, id, "1")
	result.Used = &state.Usage{Memory: memory}
	r.OK(result)
}

func (r *Rig) WantPlacedOn(id, session string) {
	r.Helper()
	if got := r.Execution(id).Session; got != session {
		r.Fatalf("%s is on %q, want %q", id, got, session)
	}
}

func RateLimit(name string, count int, period int64) state.DeclaredLimit {
	return state.DeclaredLimit{Name: name, Rate: &state.Rate{Count: count, Period: period}}
}

// OpenWithResources opens a session that offers resources and whose task needs the amounts in
// needs.
func (r *Rig) OpenWithResources(session string, resources, needs state.Amounts) {
	r.Helper()
	w := r.Workspace()
	r.OK(&sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: 99, Resources: resources,
		Targets: []state.DeclaredTarget{{Module: "m", Name: "task", Type: state.TypeTask, Resources: needs}}})
	r.MarkReady(session, w)
	r.Soft.Holds = func(string, string) bool { return true }
}

func Amounts(t *testing.T, items ...string) state.Amounts {
	t.Helper()
	a, err := query.ParseResources(items)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func OpenRequest(session, node, boot string) *sessions.OpenSession {
	return &sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: node, NodeName: node, Boot: boot, Slots: 2,
		Targets: []state.DeclaredTarget{{Module: "m", Name: "task", Type: state.TypeTask}}}
}

// OpenTagged opens a session with tags, written in the user-facing syntax, and marks it ready.
func (r *Rig) OpenTagged(id, provides, accepts string) {
	r.Helper()
	resp := r.OK(&sessions.OpenSession{Session: id, Project: "p", Workspace: "w", Node: "node-" + id, NodeName: id, Boot: "1", Slots: 8, Schema: state.Supported.MaxSchema(),
		Targets:  []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}, {Module: "m", Name: "task", Type: state.TypeTask}},
		Provides: TagSet(provides), Accepts: TagSet(accepts)})
	r.MarkReady(id, resp.WorkspaceID)
}

// TagSet parses space-separated tags; "name:" is a name without values.
func TagSet(text string) state.Tags {
	tags := state.Tags{}
	for _, part := range strings.Fields(text) {
		name, value, _ := strings.Cut(part, ":")
		tags[name] = append(tags[name], strings.Fields(value)...)
	}
	return tags
}

func (r *Rig) MarkDraining(id string) {
	r.Helper()
	r.OK(&sessions.UpdateSession{Session: id, Targets: r.Store.View().Session(id).Targets, Draining: true})
}

// CheckWaitReason checks that the explanation of why an execution waits contains the given strings.
func (r *Rig) CheckWaitReason(id string, want ...string) {
	r.Helper()
	run := state.ExtractRunID(id)
	var got strings.Builder
	parsed, _ := state.ParseExecutionID(id)
	for _, c := range why.NewExplainer(r.Store.View()).Causes(parsed, r.Now) {
		fmt.Fprintf(&got, "%s %s %s, held by %s, others %d, deadlocked %v, ahead %d\n", c.Kind, c.Execution.ID().StepID(), c.Reason, strings.Join(c.Holders, " "), c.Others, c.Deadlocked, c.Ahead)
	}
	text := strings.ReplaceAll(got.String(), run, "R")
	for _, part := range want {
		if !strings.Contains(text, part) {
			r.Errorf("want %q in:\n%s", part, text)
		}
	}
	if len(want) == 0 && text != "" {
		r.Errorf("unexpectedly waiting: %s", text)
	}
}

// NewUnmetRig returns a rig with a schedule, and a node that serves version "a" of deployment
// "shop".
func NewUnmetRig(t *testing.T, overlap string) (r *Rig, workspace string, serve func(bundle string, flow, task state.Amounts)) {
	r, w := NewScheduleRig(t, state.Plan{Cron: "*/10 * * * *", Overlap: overlap})
	serve = func(bundle string, flow, task state.Amounts) {
		t.Helper()
		expectedVersion := 0
		if d := r.Store.View().Deployment(w, "shop"); d != nil {
			expectedVersion = d.Current().Number
		}
		r.OK(Deployment(w, bundle, expectedVersion))
		code := state.CodeID("shop", bundle, []string{"m"}, nil)
		targets := append(r.Store.View().Session("S1").Targets, state.DeclaredTarget{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: code, Resources: flow},
			state.DeclaredTarget{Module: "m", Name: "task", Type: state.TypeTask, Code: code, Resources: task})
		r.OK(&sessions.UpdateSession{Session: "S1", Targets: targets})
		r.ServeBundles("S1", w, "a", "b")
		r.Drain()
	}
	r.Soft.Holds = func(_, id string) bool { return r.Result(id) == "none" }
	return r, w, serve
}

// SessionState returns "open", "draining", "lost" or "gone".
func (r *Rig) SessionState(id string) string {
	s := r.Store.View().Session(id)
	switch {
	case s == nil:
		return "gone"
	case s.State == state.SessionLost:
		return "lost"
	case s.State == state.SessionDraining:
		return "draining"
	}
	return "open"
}
