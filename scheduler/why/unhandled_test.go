package why_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

func wantUnhandled(r *rig.Rig, execution string, want int) {
	r.Helper()
	v := r.Store.View()
	if got := why.NewFailureFinder(v).InRun(v.Run(state.ExtractRunID(execution))).Count; got != want {
		r.Fatalf("the run has %d unhandled failures, want %d", got, want)
	}
}

// failUnrequested makes a call that fails, and then ends its caller with null.
func failUnrequested(r *rig.Rig, caller string) (child string) {
	r.Helper()
	child = r.OK(rig.Call("S1", caller, 1)).ExecutionID
	r.OK(rig.Failure(child, "no"))
	r.OK(rig.ReportValue("S1", caller, "null"))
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
			r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertTaskFailed}})
			root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
			handles, running := []string{root}, []string{root}
			requested, hasCalls, retries := map[string]bool{}, map[string]bool{root: true}, map[string]int{}
			var failures []string
			callers, reported := map[string]string{}, 0
			for number := int64(1); len(running) > 0; number++ {
				i := rng.IntN(len(running))
				h := running[i]
				current := query.Last(r.Store.View(), r.Execution(h).ID()).ID().String()
				switch action := rng.IntN(8); {
				case number < 4 || action < 2 && len(handles) < 20:
					c, limit := rig.Call("S1", current, number), rng.IntN(2)
					if limit > 0 {
						c.Retries = &state.Retries{Limit: &limit}
					}
					child := r.OK(c).ExecutionID
					callers[child] = h
					handles, running, hasCalls[h], retries[child] = append(handles, child), append(running, child), true, limit
				case action == 2:
					other := handles[rng.IntN(len(handles))]
					if callers[other] == h && slices.Contains(failures, other) {
						requested[other] = true
						r.OK(&calls.AddDependency{Session: "S1", Execution: current, Requested: []string{other}})
					}
				case action == 3 && hasCalls[h]:
					r.OK(&executions.Suspend{Session: "S1", Execution: current})
				case action < 7 && h != root:
					kind := state.ResultError // a timeout would cancel its calls
					if !hasCalls[h] {
						kind = []state.ResultType{state.ResultError, state.ResultTimeout, state.ResultAbandoned}[rng.IntN(3)]
					}
					r.OK(rig.Failed("S1", current, kind))
					if retries[h]--; retries[h] < 0 {
						failures, running = append(failures, h), slices.Delete(running, i, i+1)
					}
				default:
					r.OK(rig.ReportValue("S1", current, "1"))
					running = slices.Delete(running, i, i+1)
				}
				want := len(slices.DeleteFunc(slices.Clone(failures), func(h string) bool { return requested[h] || slices.Contains(running, callers[h]) }))
				wantUnhandled(r, root, want)
				for _, e := range r.SentEvents(alerts.AlertBatchWindow) {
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
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertTaskFailed}})
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.OK(rig.Failure(r.OK(rig.Call("S1", root, 2)).ExecutionID, "no"))
	child := failUnrequested(r, root)
	wantUnhandled(r, root, 2)
	r.WantNotifications(r.Notifications(rig.Minute), "1 task-failed m/flow task: ValueError: no")
	for i, id := range []string{child, root} {
		r.OK(rig.ReportValue("S1", r.OK(r.Rerun(r.Execution(id).ID().StepID().String())).ExecutionID, "1"))
		wantUnhandled(r, root, 1-i)
		r.WantNotifications(r.Notifications(rig.Minute))
	}
}

func TestUnhandledFailureOfAReusedCall(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun(func(q *core.SubmitRun) { q.Retries = &state.Retries{} })
	child := r.DurableCall(root, 1, "1", 0)
	r.OK(rig.Failure(root, "no"))
	retry := query.Last(r.Store.View(), r.Execution(root).ID()).ID().String()
	r.DurableCall(retry, 1, "1", 0)
	r.OK(rig.ReportValue("S1", retry, "1"))
	r.OK(rig.Failure(child, "no"))
	wantUnhandled(r, root, 1)
}

func TestTaskFailedRemindersInARecurrentRun(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertTaskFailed}, Remind: 3 * rig.Minute})
	q := rig.SubmitRun(w, r.Now)
	q.Recurrent = true
	run := r.OK(q).RunID
	var got []string
	for n := 1; n <= 7; n++ {
		if n == 5 {
			r.OK(&alerts.MuteAlert{Name: "a", For: 2 * rig.Minute})
		}
		failUnrequested(r, fmt.Sprintf("%s:1:%d", run, n))
		for _, e := range r.SentEvents(rig.Minute) {
			got = append(got, fmt.Sprintf("%d %s %d", n, e.Kind, e.Repeats))
		}
	}
	r.WantNotifications(got, "1 task-failed 0", "4 task-failed 3", "7 task-failed 0")
}

func TestSubmittedWorkflowAlertsLikeARun(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertTaskFailed}, Workflow: "m/flow"})
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	var child string
	for i, message := range []string{"requested", "unrequested"} {
		c := rig.Call("S1", root, int64(i+1))
		c.Target, c.Type = "flow", state.TypeWorkflow
		handle := r.OK(c).ExecutionID
		child = r.Execution(handle).Result.Link
		r.OK(rig.Failure(child, message))
		if i == 0 {
			r.OK(&calls.AddDependency{Session: "S1", Execution: root, Requested: []string{handle}})
		}
	}
	r.OK(rig.ReportValue("S1", root, "1"))
	r.WantNotifications(r.Notifications(rig.Minute), "1 failed m/flow ValueError: unrequested")
	wantUnhandled(r, root, 1)
	r.OK(r.Rerun(r.Execution(child).ID().StepID().String()))
	wantUnhandled(r, root, 0)
}

func TestSubmittedWorkflowAlertsWhateverItsCallerDoes(t *testing.T) {
	t.Parallel()
	kinds := []string{alerts.AlertFailed, alerts.AlertRecovered}
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: kinds, Workflow: "m/flow"})
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	submit := func(number int64) string {
		c := rig.Call("S1", root, number)
		c.Target = "flow"
		c.Type = state.TypeWorkflow
		return r.Execution(r.OK(c).ExecutionID).Result.Link
	}
	r.OK(rig.Failure(submit(1), "early"))
	r.WantNotifications(r.Notifications(rig.Minute))
	r.WantNotifications(r.Notifications(why.ChildGracePeriod), "1 failed m/flow ValueError: early")
	r.OK(rig.ReportValue("S1", submit(2), "1"))
	r.WantNotifications(r.Notifications(rig.Minute), "1 recovered m/flow")
	late := submit(3)
	r.OK(rig.Failure(root, "caller"))
	r.WantNotifications(r.Notifications(rig.Minute), "1 failed m/flow ValueError: caller")
	r.OK(rig.Failure(late, "late"))
	r.WantNotifications(r.Notifications(rig.Minute), "1 failed m/flow ValueError: late")
}

func TestRepeatedTaskFailureHidesNoOther(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertTaskFailed, alerts.AlertRecovered}, Remind: rig.Hour})
	run := func(messages ...string) []string {
		root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
		for i, message := range messages {
			r.OK(rig.Failure(r.OK(rig.Call("S1", root, int64(i+1))).ExecutionID, message))
		}
		r.OK(rig.ReportValue("S1", root, "1"))
		return r.Notifications(rig.Minute)
	}
	r.WantNotifications(run("old", "old"), "1 task-failed m/flow task: ValueError: old")
	r.WantNotifications(run("old", "new", "old"), "1 task-failed m/flow task: ValueError: new")
	r.WantNotifications(run())
	r.WantNotifications(run("old"))
}

func TestFailureWaitsOnlyForHoldersOfItsHandle(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	handle := func(id string) *state.Value {
		return &state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: id}}}
	}
	r.DurableCall(root, 1, `"never ends"`, 0)
	caller := r.DurableCall(root, 2, "2", 0)
	child := r.DurableCall(caller, 1, "3", 0)
	r.OK(rig.Failure(child, "no"))
	returned := rig.ReportValue("S1", caller, "1")
	returned.Result.Value = handle(child)
	r.OK(returned)
	wantUnhandled(r, root, 0)
	c := rig.Call("S1", root, 3)
	c.Target, c.Type, c.Arguments = "flow", state.TypeWorkflow, []state.Value{*handle(caller)}
	holder := r.Execution(r.OK(c).ExecutionID).Result.Link
	r.OK(rig.ReportValue("S1", root, "1"))
	wantUnhandled(r, root, 0)
	r.OK(rig.ReportValue("S1", holder, "1"))
	wantUnhandled(r, root, 1)
}
