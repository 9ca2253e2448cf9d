package rig

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// SimNode simulates a node that runs tasks for given durations of log time. Root executions start,
// make their calls and then wait without a slot.
type SimNode struct {
	*Rig
	W              string
	EndTimes       map[string]int64 // keyed by the ID of each running task
	Duration       func(*state.Execution) int64
	Started        []*state.Execution // tasks, in order
	lastCallNumber int64
}

const simNodeSlots = 6

var SimNodeTasks = func() []state.DeclaredTarget {
	task := func(name string, gpus int64, limits ...state.DeclaredLimit) state.DeclaredTarget {
		t := state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeTask, Limits: limits}
		if gpus > 0 {
			t.Resources = state.Amounts{state.ResourceGPU: gpus}
		}
		return t
	}
	db, lock := state.DeclaredLimit{Name: "db", Max: 2}, state.DeclaredLimit{Name: "lock", Max: 1}
	api := state.DeclaredLimit{Name: "api", Rate: &state.Rate{Count: 2, Period: 30_000}}
	mail := state.DeclaredLimit{Name: "mail", Rate: &state.Rate{Count: 1, Period: 170_000}}
	from := state.DeclaredLimit{Name: "from:{a}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	to := state.DeclaredLimit{Name: "to:{a}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	return []state.DeclaredTarget{
		task("plain", 0), task("other", 0), task("half", state.AmountUnit/2), task("gpu", state.AmountUnit), task("gpus", 2*state.AmountUnit),
		task("db", 0, db), task("lock", 0, lock), task("api", 0, api), task("mail", 0, mail), task("from", 0, from), task("to", 0, to),
		task("db_lock", 0, db, lock), task("db_gpu", state.AmountUnit, db), task("lock_api", 0, lock, api), task("api_mail", 0, api, mail),
		task("from_to", 0, from, to), task("db_from", 0, db, from),
	}
}()

func NewSimNode(t *testing.T) *SimNode {
	f := &SimNode{Rig: New(t), EndTimes: map[string]int64{}}
	// The durations differ, so that tasks rarely end together.
	f.Duration = func(*state.Execution) int64 { return 10_000 + f.IDs.Int64N(10_000) }
	f.W = f.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "node-S1", NodeName: "S1", Boot: "1", Slots: simNodeSlots,
		Resources: state.Amounts{state.ResourceGPU: 2 * state.AmountUnit}, Targets: SimNodeTasks}).WorkspaceID
	f.MarkReady("S1", f.W)
	for _, task := range SimNodeTasks {
		f.Soft.Sessions["S1"].Serves[task.Class(f.W)] = true
	}
	f.Soft.Holds = func(_, execution string) bool { return f.EndTimes[execution] > 0 }
	f.Soft.Working = func() (ids []state.ExecutionID) {
		for name := range f.EndTimes {
			ids = append(ids, f.Execution(name).ID())
		}
		return ids
	}
	return f
}

// Commit decides requests a millisecond later, and starts the tasks that are assigned.
func (f *SimNode) Commit(requests ...core.Request) (replies []core.Reply) {
	f.Helper()
	for more := true; more; more = f.Last.More || len(replies) < len(requests) {
		f.Now++
		f.Occupy("S1", len(f.EndTimes), 0)
		replies = append(replies, f.Step(requests[len(replies):]...)...)
		for _, event := range f.Last.Events {
			if e := f.Store.View().Execution(event.Execution); event.Kind == core.EventAssigned && e.Type == state.TypeTask {
				f.EndTimes[e.ID().String()], f.Started = f.Now+f.Duration(e), append(f.Started, e)
			}
		}
	}
	return replies
}

// Tick advances the clock until the next task ends, or until the scheduler's next wakeup.
func (f *SimNode) Tick() {
	f.Helper()
	next, at := "", f.Now+3_600_000
	if f.Last.RecheckAt > 0 {
		at = f.Last.RecheckAt
	}
	for id, end := range f.EndTimes {
		if end < at || end == at && id > next {
			next, at = id, end
		}
	}
	if f.Now = max(f.Now, at); next == "" {
		f.Commit()
		return
	}
	delete(f.EndTimes, next)
	f.Commit(ReportValue("S1", next, "1"))
}

// Start submits a run and waits until its root has started.
func (f *SimNode) Start(principal *core.Principal) (root string) {
	f.Helper()
	root = f.Commit(f.OnBehalfOf(principal, SubmitRun(f.W, f.Now)))[0].Response.IDs().ExecutionID
	f.Await(root, 100)
	return root
}

func (f *SimNode) SubmitCalls(root, target string, n int) (ids []string) {
	f.Helper()
	var calls []core.Request
	for range n {
		f.lastCallNumber++
		c := Call("S1", root, f.lastCallNumber)
		if c.Target, c.Arguments = target, IntArgs(7); target == "flow" {
			c.Type = state.TypeWorkflow
		}
		calls = append(calls, c)
	}
	for _, reply := range f.Commit(calls...) {
		ids = append(ids, reply.Response.IDs().ExecutionID)
	}
	return ids
}

// Await runs until an execution has started, and returns how many other tasks started first.
func (f *SimNode) Await(id string, ticks int) (startedBefore int) {
	f.Helper()
	startIndex := len(f.Started)
	for ; f.Execution(id).Session == ""; f.Tick() {
		if ticks--; ticks < 0 {
			f.Fatalf("%s %s is starved: %s", id, f.Execution(id).Target, f.WaitReason(id))
		}
	}
	if i := slices.IndexFunc(f.Started[startIndex:], func(e *state.Execution) bool { return e.ID().String() == id }); i >= 0 {
		return i
	}
	return len(f.Started) - startIndex
}

func (f *SimNode) WaitReason(id string) string {
	c := why.NewExplainer(f.Store.View()).Causes(f.Execution(id).ID(), f.Now)[0]
	return c.Reason + "; " + c.Order
}
