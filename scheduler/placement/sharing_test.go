package placement_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// sharingRig has a session whose task shares processes of ten calls. It counts slots as a leader does.
type sharingRig struct {
	*rig.Rig
	root    string
	calls   int64
	queued  []string
	running map[string]query.Sharing
}

func newSharingRig(t *testing.T, slots int) *sharingRig {
	r := &sharingRig{Rig: rig.New(t), running: map[string]query.Sharing{}}
	w := r.Workspace()
	r.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "node-S1", NodeName: "S1", Boot: "1", Slots: slots,
		Targets: []state.DeclaredTarget{{Module: "m", Name: "task", Type: state.TypeTask, SharedCalls: 10}}})
	r.MarkReady("S1", w)
	r.Soft.Sessions["S1"].Serves[state.Class{Workspace: w, Module: "m", Target: "plain", Type: state.TypeTask}] = true
	r.Soft.Working = func() (ids []state.ExecutionID) {
		for id := range r.running {
			ids = append(ids, r.Execution(id).ID())
		}
		return ids
	}
	r.root = r.OK(rig.SubmitRun(w, r.Now)).ExecutionID // it waits for its calls, and uses no slot
	return r
}

func (r *sharingRig) count(sharing query.Sharing, n int) {
	s := r.Soft.Sessions["S1"]
	s.Count(sharing, n, 0)
	r.Soft.Sessions["S1"] = s
}

// observe records the executions that have been assigned.
func (r *sharingRig) observe() {
	v := r.Store.View()
	r.queued = slices.DeleteFunc(r.queued, func(id string) bool {
		e := r.Execution(id)
		if e.Session != "" {
			r.running[id] = query.SharedTargetsOf(v.Session("S1")).SharingOf(v, e)
			r.count(r.running[id], 1)
		}
		return e.Session != ""
	})
}

func (r *sharingRig) submit(target string, n int, changes ...func(*calls.SubmitStep)) (ids []string) {
	for range n {
		r.calls++
		r.Now++
		c := rig.Call("S1", r.root, r.calls)
		c.Target = target
		for _, change := range changes {
			change(c)
		}
		ids = append(ids, r.OK(c).ExecutionID)
		r.queued = append(r.queued, ids[len(ids)-1])
		r.observe()
	}
	return ids
}

func (r *sharingRig) end(report *executions.ReportResult) {
	r.Now++
	r.count(r.running[report.Execution], -1)
	delete(r.running, report.Execution)
	r.OK(report)
	if next := query.LastAttempt(r.Store.View(), r.Execution(report.Execution)); next.Result == nil {
		r.queued = append(r.queued, next.ID().String())
	}
	r.observe()
}

func (r *sharingRig) endOldest() {
	oldest := ""
	for id := range r.running {
		if oldest == "" || r.Execution(id).Step < r.Execution(oldest).Step {
			oldest = id
		}
	}
	r.end(rig.ReportValue("S1", oldest, "1"))
}

// For any mix of calls, the slots are never exceeded, and no slot stays free while work is queued.
func TestSharedCallsFillTheirSlots(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		slots := 1 + random.IntN(3)
		r := newSharingRig(t, slots)
		for i := 0; i < 150 || len(r.running) > 0; i++ {
			switch n := random.IntN(10); {
			case i < 150 && n < 2:
				r.submit("task", 1+random.IntN(8))
			case i < 150 && n == 2:
				r.submit("plain", 1)
			case len(r.running) > 0:
				r.endOldest()
			}
			shared := 0
			for _, sharing := range r.running {
				shared += min(sharing.Calls, 1)
			}
			used := (shared+9)/10 + len(r.running) - shared
			if used > slots || used < slots && len(r.queued) > 0 || used != r.Soft.Sessions["S1"].Running {
				t.Fatalf("seed %d: %d calls, %d of them shared, use %d slots, and %d are queued", seed, len(r.running), shared, slots, len(r.queued))
			}
		}
		if len(r.queued)+len(r.Soft.Sessions["S1"].Shared) > 0 {
			t.Errorf("seed %d: %v are left", seed, r.queued)
		}
	}
}

func TestBacklogOfSharedCallsDoesNotStarveOthers(t *testing.T) {
	t.Parallel()
	r := newSharingRig(t, 2)
	if r.submit("task", 100); len(r.running) != 20 {
		t.Fatalf("%d calls are running", len(r.running))
	}
	if r.endOldest(); len(r.running) != 20 {
		t.Fatal("a call that ended was not replaced")
	}
	plain := r.submit("plain", 1)[0]
	for range 11 {
		r.endOldest()
	}
	if r.Execution(plain).Session == "" {
		t.Fatalf("the other call is still queued, behind %d calls", len(r.running))
	}
	if r.end(rig.ReportValue("S1", plain, "1")); len(r.running) != 20 {
		t.Errorf("afterward, %d calls are running", len(r.running))
	}
}

func TestCallsThatNeedTheirOwnProcess(t *testing.T) {
	t.Parallel()
	r := newSharingRig(t, 9)
	for name, change := range map[string]func(*calls.SubmitStep){
		"restart=False": func(c *calls.SubmitStep) { c.Once = true },
		"a batch":       func(c *calls.SubmitStep) { c.Items = 2 },
		"a lease":       func(c *calls.SubmitStep) { c.Lease = 60_000 },
	} {
		if id := r.submit("task", 1, change)[0]; r.running[id].Calls != 0 {
			t.Errorf("%s shares a process", name)
		}
	}
	id := r.submit("task", 1, func(c *calls.SubmitStep) { c.Retries = &state.Retries{Limit: new(9)} })[0]
	for attempt, c := range []struct {
		result state.Result
		shares bool
	}{
		{state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}}, true},
		{state.Result{Type: state.ResultAbandoned}, true},
		{state.Result{Type: state.ResultError, Error: &state.Error{Type: "internal", Crashed: true}}, false},
		{state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}}, false},
	} {
		r.end(&executions.ReportResult{Session: "S1", Execution: id, Result: c.result})
		id = query.LastAttempt(r.Store.View(), r.Execution(id)).ID().String()
		if sharing, started := r.running[id]; !started || sharing.Calls > 0 != c.shares {
			t.Errorf("attempt %d: started %v, with %+v", attempt+2, started, sharing)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	t.Parallel()
	customer := rig.RateLimit("customer:{id}", 100, 1000)
	customer.Params = []state.LimitParam{{Index: 0}}
	for name, c := range map[string]struct {
		limit   state.DeclaredLimit
		request core.RetryAfter
		retries int
		clears  string
		delay   int64
		paused  []int // the indexes of the later calls that wait
	}{
		"a delay":            {limit: rig.RateLimit("api", 100, 1000), request: core.RetryAfter{Delay: new(int64(60_000))}, retries: 1, delay: 60_000},
		"the usual backoff":  {limit: rig.RateLimit("api", 100, 1000), request: core.RetryAfter{Pause: "api"}, retries: 1, delay: 5000, paused: []int{0, 1}},
		"without retries":    {limit: rig.RateLimit("api", 100, 1000), request: core.RetryAfter{Delay: new(int64(60_000)), Pause: "api"}, delay: 60_000, paused: []int{0, 1}},
		"one customer":       {limit: customer, request: core.RetryAfter{Delay: new(int64(60_000)), Pause: "customer:{id}"}, retries: 1, delay: 60_000, paused: []int{0}},
		"a user ends it":     {limit: customer, request: core.RetryAfter{Delay: new(int64(60_000)), Pause: "customer:{id}"}, clears: "customer:1", paused: []int{0}},
		"an undeclared name": {limit: rig.RateLimit("api", 100, 1000), request: core.RetryAfter{Delay: new(int64(60_000)), Pause: "other"}, retries: 1, delay: 60_000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartWithLimits(9, c.limit)
			first := rig.Call("S1", root, 1)
			first.Arguments, first.Retries = rig.IntArgs(1), &state.Retries{Limit: &c.retries, BackoffMin: 5000, BackoffMax: 5000}
			id, raisedAt := r.OK(first).ExecutionID, r.Now
			r.OK(&executions.ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultError, Error: &state.Error{}}, RetryAfter: &c.request})
			last := query.LastAttempt(r.Store.View(), r.Execution(id))
			if c.retries > 0 && (last.ExecuteAfter != raisedAt+c.delay || last.Failures != 1) || c.retries == 0 && !strings.Contains(last.Result.Error.Message, "set retries=") {
				t.Errorf("the last attempt is %+v", last)
			}
			later := r.CallWithInts(root, 2, 1, 2)
			r.Now = raisedAt + max(c.delay-1, 0)
			r.Drain()
			for i, id := range later {
				reason := why.NewExplainer(r.Store.View()).Queued(r.Execution(id))
				if waits := r.Execution(id).Session == ""; waits != slices.Contains(c.paused, i) || waits && !strings.Contains(reason, "is paused") {
					t.Errorf("call %d: waits %v, because %s", i, waits, reason)
				}
			}
			if r.Now++; c.clears != "" {
				r.OK(&settings.SetLimit{Workspace: r.Execution(root).Workspace, Name: c.clears, Clear: true})
			}
			if r.Drain(); len(r.AssignedIndexes(later)) != 2 {
				t.Errorf("after the pause, only %v have started", r.AssignedIndexes(later))
			}
		})
	}
}

func TestSharedRootsLeaveRoomForAnOlderRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	shared := state.DeclaredTarget{Module: "m", Name: "shared", Type: state.TypeWorkflow, SharedCalls: 10}
	r.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "node-S1", NodeName: "S1", Boot: "1", Slots: 1, Targets: []state.DeclaredTarget{shared}})
	r.MarkReady("S1", w)
	soft := r.Soft.Sessions["S1"]
	soft.Serves[shared.Class(w)] = true
	soft.Count(query.Sharing{Class: shared.Class(w), Calls: 10}, 0, 10*query.RootsPerSlot-2)
	r.Soft.Sessions["S1"] = soft
	submit := func(target string) bool {
		r.Now++
		run := rig.SubmitRun(w, r.Now)
		run.Target = target
		return r.Execution(r.OK(run).ExecutionID).Session != ""
	}
	if got := []bool{submit("shared"), submit("flow"), submit("shared")}; !slices.Equal(got, []bool{true, false, false}) {
		t.Errorf("started: %v", got)
	}
}
