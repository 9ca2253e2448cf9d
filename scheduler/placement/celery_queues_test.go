package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

const ledgerLimit = query.QueueLimitPrefix + "ledger"

// queueRig has a Celery application with the tasks t0, t1 and t2, whose default queue is ledger.
type queueRig struct {
	*rig.Rig
	w string
}

func newQueueRig(t *testing.T, limit int) *queueRig {
	r := &queueRig{Rig: rig.New(t)}
	r.w = r.Workspace()
	r.register(limit)
	return r
}

func (r *queueRig) register(limit int) {
	application, tasks := core.WorkflowDefinition{Name: query.CeleryCancelled}, core.ModuleManifest{Module: "m"}
	if limit > 0 {
		application.QueueLimits = []state.DeclaredLimit{{Name: ledgerLimit, Max: limit}}
	}
	for i := range 3 {
		tasks.Workflows = append(tasks.Workflows, core.WorkflowDefinition{Name: fmt.Sprint("t", i), CeleryQueue: "ledger"})
	}
	r.OK(&deployments.RegisterManifests{Workspace: r.w, Modules: []core.ModuleManifest{tasks, {Module: query.CeleryModule, Workflows: []core.WorkflowDefinition{application}}}})
}

// serve opens a session on which t2 has a rate limit.
func (r *queueRig) serve() {
	open, serves := rig.OpenRequest("S1", "n", "1"), map[state.Class]bool{}
	open.Slots, open.Schema, open.Targets = 8, state.Supported.MaxSchema(), nil
	for i := range 3 {
		open.Targets = append(open.Targets, state.DeclaredTarget{Module: "m", Name: fmt.Sprint("t", i), Type: state.TypeWorkflow})
		serves[open.Targets[i].Class(r.w)] = true
	}
	open.Targets[2].Limits = []state.DeclaredLimit{rig.RateLimit("t2", 1, 1000)}
	r.OK(open)
	r.Soft.Sessions["S1"] = query.SoftSession{Serves: serves}
	r.Drain()
}

func (r *queueRig) task(n int, queue string) *core.SubmitRun {
	q := rig.SubmitRun(r.w, r.Now)
	q.Target, q.Retries = fmt.Sprint("t", n), rig.LimitedRetries(100, 50, 50)
	if queue != "" {
		q.Labels = state.Labels{query.CeleryIDLabel: q.RequestID, query.QueueLabel: queue}
	}
	return q
}

func (r *queueRig) running(queue string) (found []*state.Execution) {
	r.Drain()
	for e := range r.Store.View().Assigned("S1") {
		if e.Job.CeleryQueue == queue {
			found = append(found, e)
		}
	}
	return found
}

func TestSerialQueueKeepsOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		r, random := newQueueRig(t, 0), rand.New(rand.NewPCG(seed, 0))
		senders := []*core.Principal{r.Token(nil, "submit", "p", "*"), r.Token(nil, "submit", "p", "*")}
		var want []string
		send := func() {
			task := r.task(random.IntN(3), []string{"ledger", ""}[random.IntN(2)])
			want = append(want, r.OKAs(senders[random.IntN(2)], task).RunID)
		}
		for range 30 { // before the limit, and in one millisecond
			send()
		}
		r.register(1)
		r.serve()
		for len(want) > 0 {
			r.Now += 30_000
			running := r.running("ledger")
			if len(running) != 1 || running[0].Run != want[0] {
				t.Fatalf("seed %d: %d tasks are running, want only %s: %v", seed, len(running), want[0], running)
			}
			e := running[0]
			switch id := e.ID().String(); random.IntN(8) {
			case 0:
				r.OK(rig.ProcessDied("S1", id))
			case 1: // before it has begun the task
				r.OK(rig.Failed("S1", id, state.ResultError))
			case 2: // a time limit, or the task's own retry
				started := &state.Value{Data: fmt.Append(nil, e.Attempt)}
				r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: id, Writes: []query.CheckpointWrite{{Name: query.CeleryStartedCheckpoint, Value: started}}})
				if random.IntN(2) == 0 {
					r.OK(rig.Failed("S1", id, state.ResultTimeout))
					continue
				}
				r.OK(rig.Failed("S1", id, state.ResultError))
				want = append(want[1:], e.Run)
			case 3:
				send()
			case 4:
				i := random.IntN(len(want))
				r.OK(r.Cancel(want[i] + ":1:1"))
				want = slices.Delete(want, i, i+1)
			default:
				r.OK(rig.ReportValue("S1", id, "1"))
				want = want[1:]
			}
		}
	}
}

func TestQueueLimitWithBacklog(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, 2)
	var last string
	for i := range 1000 {
		last = r.OK(r.task(i%2, "ledger")).ExecutionID
	}
	r.OK(r.task(0, "mail"))
	r.serve()
	if ledger, mail := len(r.running("ledger")), len(r.running("mail")); ledger != 2 || mail != 1 {
		t.Errorf("%d and %d tasks are running, want 2 and 1", ledger, mail)
	}
	r.CheckWaitReason(last, "'celery-queue:ledger' has been reached")
	r.OK(&settings.SetLimit{Workspace: r.w, Name: ledgerLimit, Most: 3})
	if n := len(r.running("ledger")); n != 3 {
		t.Errorf("%d tasks are running with a limit of 3", n)
	}
	r.OK(&settings.SetLimit{Workspace: r.w, Name: ledgerLimit, Clear: true})
	if r.register(0); len(r.Assigned()) == 0 {
		t.Error("the removed limit still applies")
	}
}

func TestSerialQueueNamesItsBlockedTask(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, 1)
	r.serve()
	task := r.task(0, "ledger")
	task.Requires = rig.TagSet("gpu:a100")
	first, second := r.OK(task), r.OK(r.task(1, "ledger"))
	r.Drain()
	r.CheckWaitReason(second.ExecutionID, "coflux why "+first.RunID)
	if r.OK(r.Cancel(first.ExecutionID)); len(r.running("ledger")) != 1 {
		t.Error("the second task has not started")
	}
}

func TestNewQueueLimitCountsRunningTasks(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, 0)
	r.serve()
	first := r.OK(r.task(0, "ledger")).ExecutionID
	r.register(1)
	if r.OK(r.task(1, "ledger")); len(r.running("ledger")) != 1 {
		t.Error("the second task has started too")
	}
	if r.OK(rig.ReportValue("S1", first, "1")); len(r.running("ledger")) != 1 {
		t.Error("the second task has not started")
	}
}
