package connections_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestOpenConnection(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	ann := r.Token(nil, core.RoleWorker, "", "*")
	q := &connections.OpenConnection{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Name: "notebook", Python: rig.TestPython, Labels: state.Labels{"team": "a"}}
	first := r.OKAs(ann, q)
	if len(r.Last.Events) > 0 {
		t.Errorf("agents are notified of the root: %v", r.Events())
	}
	if duplicate := r.OKAs(ann, q); duplicate != first {
		t.Errorf("a duplicate returned %+v, want %+v", duplicate, first)
	}
	v := r.Store.View()
	if run := v.Run(first.RunID); run.CreatedBy != ann.Token || run.Target != "notebook" || run.Labels["team"] != "a" {
		t.Errorf("run = %+v", run)
	}
	if !v.HasSentCode(q.Workspace) || connections.NextConnectionExpiry(v) != r.Now+connections.ConnectionTimeout {
		t.Errorf("HasSentCode = %v, expiry = %d", v.HasSentCode(q.Workspace), connections.NextConnectionExpiry(v))
	}
	r.Refused(core.CodeNotFound, &connections.OpenConnection{RequestID: rig.ULIDAt(r.Now), Workspace: "Wnone"})
	r.Refused(core.CodeBadRequest, &connections.OpenConnection{RequestID: rig.ULIDAt(r.Now), Workspace: q.Workspace, Priority: new(10)})
	r.Refused(core.CodeBadRequest, &connections.OpenConnection{RequestID: rig.ULIDAt(r.Now), Workspace: q.Workspace, Labels: state.Labels{"": "a"}})
}

// An agent with that session ID could act for every client of the mesh.
func TestClientSessionIsReserved(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	c := r.Connect()
	r.Refused(core.CodeBadRequest, rig.OpenRequest(state.ClientSession, "node", "1"))
	r.Refused(core.CodeFenced, rig.ReportValue(state.ClientSession, c.Root, "1"))
	r.Refused(core.CodeFenced, rig.Call(state.ClientSession, c.Root, 1))
}

func TestSubmitCallsIsIdempotent(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	c := r.Connect()
	memoized := rig.SentTask(func(q *calls.SubmitStep) { q.Memo = &calls.Memo{Params: query.Params{All: true}} })
	q := c.Request(rig.SentTask(), rig.SentTask(), memoized, memoized)
	ids := r.OK(q).Executions.IDs
	if want := []string{c.Run + ":2:1", c.Run + ":3:1", c.Run + ":4:1", c.Run + ":4:1"}; !slices.Equal(ids, want) {
		t.Fatalf("got %v, want %v: equal calls share an execution only if they are memoized", ids, want)
	}
	for _, before := range []core.Request{c.Request(), c.Close()} {
		r.Accepted(before)
		if repeated := r.OK(q).Executions.IDs; !slices.Equal(repeated, ids) {
			t.Errorf("after %s, a duplicate returned %v, want %v", scheduler.Name(before), repeated, ids)
		}
	}
	r.Refused(connections.CodeConnectionClosed, c.Request(rig.SentTask()))
	r.Refused(connections.CodeConnectionClosed, c.Request())
}

func TestSubmitCallsAcceptsAllOrNone(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		code   string
		change func(*calls.SubmitStep)
	}{
		"unknown type":          {core.CodeBadRequest, func(q *calls.SubmitStep) { q.Type = "x" }},
		"same node":             {core.CodeBadRequest, func(q *calls.SubmitStep) { q.SameNode = true }},
		"no digest":             {core.CodeBadRequest, func(q *calls.SubmitStep) { q.Sent.Digest = "" }},
		"ID of deployed code":   {core.CodeBadRequest, func(q *calls.SubmitStep) { q.Sent.ID = "shop@ab" }},
		"long declaration":      {core.CodeBadRequest, rig.WithSentDeclaration(state.Declaration{Secrets: string(make([]byte, core.MaxSentCodeID))})},
		"negative limit":        {core.CodeBadRequest, rig.LimitedBy(state.DeclaredLimit{Name: "a", Max: -1, Rate: &state.Rate{Count: 1, Period: 1000}})},
		"invalid rate":          {core.CodeBadRequest, rig.LimitedBy(rig.RateLimit("a", 0, 0))},
		"negative index":        {core.CodeBadRequest, rig.LimitedBy(state.DeclaredLimit{Name: "{a}", Max: 1, Params: []state.LimitParam{{Index: -1}}})},
		"negative amount":       {core.CodeBadRequest, rig.WithSentDeclaration(state.Declaration{Resources: state.Amounts{"gpu": -1}})},
		"overflowing amount":    {core.CodeBadRequest, rig.WithSentDeclaration(state.Declaration{Resources: state.Amounts{"gpu": 1<<63 - 1}})},
		"handle in the program": {core.CodeBadRequest, func(q *calls.SubmitStep) { q.Sent.Program = rig.Refs("R:1:1") }},
		"unknown deployment":    {core.CodeBadRequest, rig.WithPackages("a")},
		"larger than an entry":  {core.CodeTooLarge, func(q *calls.SubmitStep) { q.Sent.Program.Data = make([]byte, state.MaxEntry) }},
		"too large for a new run": {core.CodeTooLarge, func(q *calls.SubmitStep) {
			q.Type, q.Sent.Program.Data = state.TypeWorkflow, make([]byte, core.MaxSpawnArguments)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			c := r.Connect()
			r.Refused(tt.code, c.Request(rig.SentTask(), rig.SentTask(tt.change)))
			if steps := r.Store.View().Run(c.Run).Steps; steps != 1 {
				t.Errorf("the run has %d steps, want 1", steps)
			}
		})
	}
}

func TestConnectionRequestsIgnoreOtherRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	regularRoot, c := r.StartRoot(), r.Connect()
	ids, other := c.Submit(rig.SentTask()), r.NewWorkspace("p", "other", c.Workspace)
	for _, target := range []*rig.Connection{{Workspace: other, Run: c.Run}, {Workspace: c.Workspace, Run: state.ExtractRunID(regularRoot)}, {Workspace: c.Workspace, Run: "Rnone"}} {
		r.Refused(connections.CodeConnectionClosed, target.Request(rig.SentTask()))
		r.OK(&connections.CloseConnection{Workspace: target.Workspace, Run: target.Run, Cancel: true})
	}
	if got := r.OK(&connections.CancelCalls{Workspace: other, Executions: []string{ids[0], c.Root, "Rnone:1:1", "x"}}).Executions.IDs; len(got) > 0 {
		t.Errorf("cancelled %v", got)
	}
	r.WantResults([]string{regularRoot, c.Root, ids[0]}, "none", "none", "none")
}

func TestCloseConnection(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		report     func(id string) core.Request
		cancel     bool
		root, call string
	}{
		"call succeeded":  {func(id string) core.Request { return rig.ReportValue("S1", id, "1") }, false, "value", "value"},
		"call failed":     {func(id string) core.Request { return rig.Failure(id, "x") }, false, "value", "error"},
		"call is running": {nil, false, "cancelled", "cancelled"},
		"call restarted":  {func(id string) core.Request { return rig.ProcessDied("S1", id) }, false, "cancelled", "cancelled"},
		"interrupted":     {func(id string) core.Request { return rig.ReportValue("S1", id, "1") }, true, "cancelled", "value"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.OpenRuntime("S1", 8)
			c := r.Connect()
			id := c.Submit(rig.SentTask())[0]
			if tt.report != nil {
				r.Accepted(tt.report(id))
			}
			for range 2 {
				r.OK(&connections.CloseConnection{Workspace: c.Workspace, Run: c.Run, Cancel: tt.cancel})
				r.Drain()
			}
			if root, call := r.Outcome(c.Root), r.Outcome(id); root != tt.root || call != tt.call {
				t.Errorf("root: %s, call: %s; want %s and %s", root, call, tt.root, tt.call)
			}
			if v := r.Store.View(); v.Connection(c.Run) != nil || v.HasSentCode(c.Workspace) {
				t.Error("the connection or an unfinished execution remains")
			}
		})
	}
}

func TestConnectionExpires(t *testing.T) {
	t.Parallel()
	// Each case returns after the last renewal that it causes.
	for name, before := range map[string]func(*rig.Rig, *rig.Connection){
		"after its calls": func(*rig.Rig, *rig.Connection) {},
		"after a renewal": func(r *rig.Rig, c *rig.Connection) {
			r.Now += connections.ConnectionTimeout - 1
			c.Submit()
		},
		"after an outage": func(r *rig.Rig, _ *rig.Connection) {
			r.Now += connections.ConnectionTimeout + connections.MaxExpiryDelay + 1
			r.Drain()
		},
		"after an election": func(r *rig.Rig, _ *rig.Connection) {
			r.Now, r.NewLeader = r.Now+connections.ConnectionTimeout, true
			r.Drain()
			r.NewLeader = false
		},
		"after a rewind": func(r *rig.Rig, _ *rig.Connection) { r.RewindClock(3_600_000) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			c := r.Connect()
			ids := append(c.Submit(rig.SentTask()), c.Root)
			before(r, c)
			r.Now += connections.ConnectionTimeout - 1
			r.Drain()
			r.WantResults(ids, "none", "none")
			r.Now++
			r.Drain()
			r.WantResults(ids, "cancelled", "cancelled")
			if got := r.Execution(c.Root).Result; got != nil && got.Reason != "the client did not respond for 60 seconds" {
				t.Errorf("reason = %q", got.Reason)
			}
			r.Refused(connections.CodeConnectionClosed, c.Request())
			if at := connections.NextConnectionExpiry(r.Store.View()); at != 0 {
				t.Errorf("the leader would wake up at %d", at)
			}
		})
	}
}

// A connection's row outlives its run if the run is ended externally.
func TestConnectionEndedExternally(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*rig.Rig, *rig.Connection){
		"cancelled":          func(r *rig.Rig, c *rig.Connection) { r.OK(r.Cancel(c.Root)) },
		"workspace archived": func(r *rig.Rig, c *rig.Connection) { r.OK(&workspaces.ArchiveWorkspace{Workspace: c.Workspace}) },
		"cancelled and packed": func(r *rig.Rig, c *rig.Connection) {
			r.OK(r.Cancel(c.Root))
			r.Drain()
			r.Now++
			if r.OK(r.PackRequest("P1", c.Run)); r.PackOf(c.Run) == "" {
				r.Fatal("the run was not packed")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			c := r.Connect()
			expiresAt := r.Now + connections.ConnectionTimeout
			c.Submit(rig.SentTask())
			end(r, c)
			r.Refused(connections.CodeConnectionClosed, c.Request(rig.SentTask()))
			r.Refused(connections.CodeConnectionClosed, c.Request())
			r.Drain()
			r.Now = expiresAt
			r.Drain()
			if v := r.Store.View(); v.Connection(c.Run) != nil || v.HasSentCode(c.Workspace) {
				t.Error("the connection or an unfinished execution remains")
			}
		})
	}
}

func TestCancelCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 2)
	c := r.Connect()
	ids := c.Submit(rig.SentTask(), rig.SentTask(), rig.SentTask())
	r.Occupy("S1", 2, 0)
	r.OK(rig.ReportValue("S1", ids[0], "1"))
	for range 2 { // the response was lost
		if got := r.OK(&connections.CancelCalls{Workspace: c.Workspace, Executions: ids, OnlyQueued: true}).Executions.IDs; !slices.Equal(got, ids[2:]) {
			t.Errorf("cancelled %v, want the queued call %v", got, ids[2:])
		}
	}
	r.WantResults(ids, "value", "none", "cancelled")
	if got := r.OK(&connections.CancelCalls{Workspace: c.Workspace, Executions: ids}).Executions.IDs; !slices.Equal(got, ids[1:]) {
		t.Errorf("cancelled %v, want %v", got, ids[1:])
	}
	if !slices.Contains(r.Events(), "abort S1 "+ids[1]) {
		t.Errorf("the running call is not killed: %v", r.Events())
	}
	r.WantResults([]string{c.Root}, "none")
}

func TestConnectionSurvivesLostNode(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	c := r.Connect()
	once := func(q *calls.SubmitStep) { q.Once = true }
	ids := c.Submit(rig.SentTask(), rig.SentTask(once))
	nested := r.OK(rig.SentTask(once, rig.AsFirstCallOf("S1", ids[0]))).ExecutionID
	r.OK(rig.ReportValue("S1", nested, "1"))
	r.OpenRuntime("S2", 8)
	r.OK(&sessions.LoseSession{Session: "S1", Reason: "killed"})
	r.Drain()
	if got := r.Outcome(ids[1]); got != "abandoned" {
		t.Errorf("the call with restart=False has the outcome %s", got)
	}
	restarted := r.Execution(rig.Next(ids[0], 1))
	if restarted.Session != "S2" || restarted.Code != r.Execution(ids[0]).Code {
		t.Fatalf("second attempt = %+v", restarted)
	}
	if got := r.OK(rig.SentTask(once, rig.AsFirstCallOf("S2", rig.Next(ids[0], 1)))).ExecutionID; got != nested {
		t.Errorf("the restarted task repeated its call as %s", got)
	}
	r.WantResults([]string{c.Root}, "none")
}

func TestCrashingTaskOfConnectionFails(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	id := r.Connect().Submit(rig.SentTask())[0]
	for attempt := 0; r.Outcome(id) == "none"; attempt++ {
		if attempt > core.MaxLosses {
			t.Fatal("the task keeps restarting")
		}
		nested := r.OK(rig.SentTask(rig.AsFirstCallOf("S1", rig.Next(id, attempt)))).ExecutionID
		r.OK(rig.ReportValue("S1", nested, "1"))
		r.Now++
		r.OK(rig.ProcessDied("S1", rig.Next(id, attempt)))
	}
}

func TestConnectionCallsWorkflow(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{false, true} {
		r := rig.New(t)
		r.OpenRuntime("S1", 8)
		ann := r.Token(nil, core.RoleWorker, "", "*")
		c := r.ConnectAs(ann, func(q *connections.OpenConnection) { q.Priority = new(7) })
		id := c.Submit(rig.SentTask(func(q *calls.SubmitStep) { q.Type, q.Durable = state.TypeWorkflow, durable }))[0]
		root := r.Execution(r.SpawnedRoot(id))
		v := r.Store.View()
		if run := v.Run(root.Run); run.Durable != durable || run.OriginCreatedBy != ann.Token || run.Priority != v.Run(c.Run).Priority {
			t.Errorf("durable=%v: run = %+v", durable, run)
		}
		if root.Session != "S1" || v.Step(root.ID().StepID()).Sent == nil {
			t.Errorf("the root is not placed, or lacks its code: %+v", root)
		}
		r.OK(c.Close())
		r.Drain()
		r.WantResults([]string{root.ID().String()}, "cancelled")
	}
}

func TestRootOfConnectionCannotRunAgain(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	c := r.Connect()
	ids := c.Submit(rig.SentTask(), rig.SentTask(), rig.SentTask())
	r.OK(rig.Failure(ids[0], "x"))
	r.OK(rig.Failure(ids[1], "x"))
	r.OK(c.Close())
	r.Drain()
	r.Refused(core.CodeBadRequest, r.Rerun(c.Run+":1"))
	r.Refused(core.CodeBadRequest, r.Repair(c.Root, ""))
	r.Refused(core.CodeBadRequest, r.Repair(c.Root, "1"))
	for _, q := range []core.Request{r.Rerun(c.Run + ":2"), r.Repair(ids[1], "")} {
		if e := r.Execution(
			r.Accepted(q).Response.IDs().ExecutionID,
		); e.Session != "S1" || e.Attempt != 2 ||
			!state.IsSent(e.Code) {
			t.Errorf("%s created %+v", scheduler.Name(q), e)
		}
	}
	if latest := r.Store.View().LatestAttempt(state.StepID{Run: c.Run, Number: 1}); latest.Attempt != 1 {
		t.Errorf("the root has %d attempts", latest.Attempt)
	}
}

func TestWhyConnectionWaits(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	c := r.Connect()
	r.CheckWaitReason(c.Root, "running R:1 is open for more calls")
	c.Submit(rig.SentTask())
	r.OpenRuntime("old", 8, func(q *sessions.OpenSession) { q.Targets[0] = state.SentCodeOffer("3.10") })
	r.CheckWaitReason(c.Root, "queued R:2", "no node in this workspace runs Python 3.12, which the code was sent from (old has 3.10)")
	r.OpenRuntime("S1", 8)
	r.Drain()
	r.CheckWaitReason(c.Root, "running R:2 is running on S1")
}

// A notebook stays open for hours, and its user sees the failures of its calls.
func TestConnectionsRaiseNoAlerts(t *testing.T) {
	t.Parallel()
	r, _ := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertRecovered, alerts.AlertNotStarted, alerts.AlertNotFinished}, After: 1000})
	r.OpenRuntime("S2", 8)
	completed, cancelled := r.Connect(), r.Connect()
	r.OK(rig.Failed("S2", completed.Submit(rig.SentTask())[0], state.ResultTimeout))
	cancelled.Submit(rig.SentTask())
	r.WantNotifications(r.Notifications(2 * alerts.AlertBatchWindow))
	r.Step(completed.Close(), cancelled.Close())
	r.WantResults([]string{completed.Root, cancelled.Root}, "value", "cancelled")
	r.WantNotifications(r.Notifications(2 * alerts.AlertBatchWindow))
}
