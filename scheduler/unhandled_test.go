package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

func (r *rig) wantUnhandled(execution string, want int) {
	r.Helper()
	v := r.store.View()
	if got := NewFailureFinder(v).InRun(v.Run(state.ExtractRunID(execution))).Count; got != want {
		r.Fatalf("the run has %d unhandled failures, want %d", got, want)
	}
}

// failUnrequested makes a call that fails, and then ends its caller with null.
func (r *rig) failUnrequested(caller string) (child string) {
	r.Helper()
	child = r.ok(call("S1", caller, 1)).ExecutionID
	r.ok(failure(child, "no"))
	r.ok(reportValue("S1", caller, "null"))
	return child
}

// Calls, requests, retries, suspensions and results happen in random order. Exactly the final failures
// that nothing has received are reported, once, when their callers have ended.
func TestGeneratedUnhandledFailures(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for seed := range uint64(300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			r, w := newAlertRig(t, PutAlert{On: []string{AlertTaskFailed}})
			root := r.ok(submitRun(w, r.now)).ExecutionID
			handles, running := []string{root}, []string{root}
			requested, hasCalls, retries := map[string]bool{}, map[string]bool{root: true}, map[string]int{}
			var failures []string
			callers, reported := map[string]string{}, 0
			for number := int64(1); len(running) > 0; number++ {
				i := rng.IntN(len(running))
				h := running[i]
				current := Last(r.store.View(), r.execution(h).ID()).ID().String()
				switch action := rng.IntN(8); {
				case number < 4 || action < 2 && len(handles) < 20:
					c, limit := call("S1", current, number), rng.IntN(2)
					if limit > 0 {
						c.Retries = &state.Retries{Limit: &limit}
					}
					child := r.ok(c).ExecutionID
					callers[child] = h
					handles, running, hasCalls[h], retries[child] = append(handles, child), append(running, child), true, limit
				case action == 2:
					other := handles[rng.IntN(len(handles))]
					if callers[other] == h && slices.Contains(failures, other) {
						requested[other] = true
						r.ok(&AddDependency{Session: "S1", Execution: current, Requested: []string{other}})
					}
				case action == 3 && hasCalls[h]:
					r.ok(&Suspend{Session: "S1", Execution: current})
				case action < 7 && h != root:
					kind := state.ResultError // a timeout would cancel its calls
					if !hasCalls[h] {
						kind = []state.ResultType{state.ResultError, state.ResultTimeout, state.ResultAbandoned}[rng.IntN(3)]
					}
					r.ok(failed("S1", current, kind))
					if retries[h]--; retries[h] < 0 {
						failures, running = append(failures, h), slices.Delete(running, i, i+1)
					}
				default:
					r.ok(reportValue("S1", current, "1"))
					running = slices.Delete(running, i, i+1)
				}
				want := len(slices.DeleteFunc(slices.Clone(failures), func(h string) bool { return requested[h] || slices.Contains(running, callers[h]) }))
				r.wantUnhandled(root, want)
				for _, e := range r.sentEvents(alertBatchWindow) {
					reported += e.Failures
				}
				if reported != want {
					t.Fatalf("%d failures were reported, want %d", reported, want)
				}
			}
		})
	}
}

func TestRerunClearsUnhandledFailure(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertTaskFailed}})
	root := r.ok(submitRun(w, r.now)).ExecutionID
	r.ok(failure(r.ok(call("S1", root, 2)).ExecutionID, "no"))
	child := r.failUnrequested(root)
	r.wantUnhandled(root, 2)
	r.wantNotifications(r.notifications(minute), "1 task-failed m/flow task: ValueError: no")
	for i, id := range []string{child, root} {
		r.ok(reportValue("S1", r.ok(r.rerun(r.execution(id).ID().StepID().String())).ExecutionID, "1"))
		r.wantUnhandled(root, 1-i)
		r.wantNotifications(r.notifications(minute))
	}
}

func TestUnhandledFailureOfAReusedCall(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun(func(q *SubmitRun) { q.Retries = &state.Retries{} })
	child := r.durableCall(root, 1, "1", 0)
	r.ok(failure(root, "no"))
	retry := Last(r.store.View(), r.execution(root).ID()).ID().String()
	r.durableCall(retry, 1, "1", 0)
	r.ok(reportValue("S1", retry, "1"))
	r.ok(failure(child, "no"))
	r.wantUnhandled(root, 1)
}

func TestUnhandledFailuresAndOlderNodes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	schema := r.store.View().Schema()
	r.wantUnhandled(r.failUnrequested(root), 1)
	r.wantSchema(schema)
	r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "w", Node: WorkerPrefix + "old", NodeName: "old", Boot: "1", Slots: 1, Schema: 4})
	r.wantUnhandled(r.failUnrequested(r.ok(submitRun(r.workspace(), r.now)).ExecutionID), 0)
}

func TestTaskFailedRemindersInARecurrentRun(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertTaskFailed}, Remind: 3 * minute})
	q := submitRun(w, r.now)
	q.Recurrent = true
	run := r.ok(q).RunID
	var got []string
	for n := 1; n <= 7; n++ {
		if n == 5 {
			r.ok(&MuteAlert{Name: "a", For: 2 * minute})
		}
		r.failUnrequested(fmt.Sprintf("%s:1:%d", run, n))
		for _, e := range r.sentEvents(minute) {
			got = append(got, fmt.Sprintf("%d %s %d", n, e.Kind, e.Repeats))
		}
	}
	r.wantNotifications(got, "1 task-failed 0", "4 task-failed 3", "7 task-failed 0")
}

func TestTaskFailedReportsASubmittedWorkflow(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertTaskFailed}, Workflow: "m/flow"})
	root := r.ok(submitRun(w, r.now)).ExecutionID
	var child string
	for i, message := range []string{"requested", "unrequested"} {
		c := call("S1", root, int64(i+1))
		c.Target, c.Type = "flow", state.TypeWorkflow
		handle := r.ok(c).ExecutionID
		child = r.execution(handle).Result.Link
		r.ok(failure(child, message))
		if i == 0 {
			r.ok(&AddDependency{Session: "S1", Execution: root, Requested: []string{handle}})
		}
	}
	r.ok(reportValue("S1", root, "1"))
	r.wantNotifications(r.notifications(minute), "1 task-failed m/flow flow: ValueError: unrequested")
	r.wantUnhandled(root, 1)
	r.ok(r.rerun(r.execution(child).ID().StepID().String()))
	r.wantUnhandled(root, 0)
}

func TestRepeatedTaskFailureHidesNoOther(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertTaskFailed, AlertRecovered}, Remind: hour})
	run := func(messages ...string) []string {
		root := r.ok(submitRun(w, r.now)).ExecutionID
		for i, message := range messages {
			r.ok(failure(r.ok(call("S1", root, int64(i+1))).ExecutionID, message))
		}
		r.ok(reportValue("S1", root, "1"))
		return r.notifications(minute)
	}
	r.wantNotifications(run("old", "old"), "1 task-failed m/flow task: ValueError: old")
	r.wantNotifications(run("old", "new", "old"), "1 task-failed m/flow task: ValueError: new")
	r.wantNotifications(run())
	r.wantNotifications(run("old"))
}

func TestFailureWaitsOnlyForHoldersOfItsHandle(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	handle := func(id string) *state.Value {
		return &state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: id}}}
	}
	r.durableCall(root, 1, `"never ends"`, 0)
	caller := r.durableCall(root, 2, "2", 0)
	child := r.durableCall(caller, 1, "3", 0)
	r.ok(failure(child, "no"))
	returned := reportValue("S1", caller, "1")
	returned.Result.Value = handle(child)
	r.ok(returned)
	r.wantUnhandled(root, 0)
	c := call("S1", root, 3)
	c.Target, c.Type, c.Arguments = "flow", state.TypeWorkflow, []state.Value{*handle(caller)}
	holder := r.execution(r.ok(c).ExecutionID).Result.Link
	r.ok(reportValue("S1", root, "1"))
	r.wantUnhandled(root, 0)
	r.ok(reportValue("S1", holder, "1"))
	r.wantUnhandled(root, 1)
}
