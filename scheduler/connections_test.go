package scheduler

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const testPython = "3.12"

// connection is the client side of a connection.
type connection struct {
	r              *rig
	workspace, run string
	root           string
	lastCallNumber int64
}

// connect opens a connection in workspace p/w.
func (r *rig) connect(changes ...func(*OpenConnection)) *connection {
	r.Helper()
	return r.connectAs(nil, changes...)
}

func (r *rig) connectAs(by *Principal, changes ...func(*OpenConnection)) *connection {
	r.Helper()
	q := &OpenConnection{RequestID: ulidAt(r.now), Workspace: r.workspace(), Name: "notebook", Python: testPython}
	for _, change := range changes {
		change(q)
	}
	response := r.ok(r.onBehalfOf(by, q))
	return &connection{r: r, workspace: q.Workspace, run: response.RunID, root: response.ExecutionID}
}

// request returns a request that makes the calls, with the next numbers.
func (c *connection) request(calls ...*SubmitStep) *SubmitCalls {
	q := &SubmitCalls{Workspace: c.workspace, Run: c.run}
	for _, call := range calls {
		c.lastCallNumber++
		q.Calls = append(q.Calls, *call)
		q.Calls[len(q.Calls)-1].Number = c.lastCallNumber
	}
	return q
}

// submit makes the calls, and returns their execution IDs.
func (c *connection) submit(calls ...*SubmitStep) []string {
	c.r.Helper()
	return c.r.ok(c.request(calls...)).Executions.IDs
}

func (c *connection) close() *CloseConnection {
	return &CloseConnection{Workspace: c.workspace, Run: c.run}
}

// openRuntime opens a session that runs sent code and also serves the rig's targets.
func (r *rig) openRuntime(session string, slots int, changes ...func(*OpenSession)) {
	r.Helper()
	q := &OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: slots,
		Schema: state.Introduced.MaxSchema(), Targets: []state.DeclaredTarget{state.SentCodeOffer(testPython)}}
	for _, change := range changes {
		change(q)
	}
	r.workspace()
	r.markReady(session, r.ok(q).WorkspaceID)
}

func sentCode(digest string, declared state.Declaration) *state.SentCode {
	return &state.SentCode{ID: state.SentCodeID(state.Runtime{Python: testPython}, declared), Program: state.Value{Data: []byte("null")}, Digest: digest}
}

// sentTask returns a call of the task __main__/f with sent code.
func sentTask(changes ...func(*SubmitStep)) *SubmitStep {
	q := &SubmitStep{Module: "__main__", Target: "f", Type: state.TypeTask, Sent: sentCode("a", state.Declaration{})}
	for _, change := range changes {
		change(q)
	}
	return q
}

func (r *rig) wantResults(ids []string, want ...string) {
	r.Helper()
	var got []string
	for _, id := range ids {
		got = append(got, r.result(id))
	}
	if !slices.Equal(got, want) {
		r.Errorf("results of %v: got %v, want %v", ids, got, want)
	}
}

func (r *rig) wantAssigned(ids []string, want ...int) {
	r.Helper()
	if got := r.assignedIndexes(ids); !slices.Equal(got, want) {
		r.Errorf("assigned calls: got %v, want %v", got, want)
	}
}

func TestOpenConnection(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	ann := r.token(nil, RoleWorker, "", "*")
	q := &OpenConnection{RequestID: ulidAt(r.now), Workspace: r.workspace(), Name: "notebook", Python: testPython, Labels: state.Labels{"team": "a"}}
	first := r.ok(r.onBehalfOf(ann, q))
	if len(r.last.Events) > 0 {
		t.Errorf("agents are notified of the root: %v", r.events())
	}
	if duplicate := r.ok(r.onBehalfOf(ann, q)); duplicate != first {
		t.Errorf("a duplicate returned %+v, want %+v", duplicate, first)
	}
	v := r.store.View()
	if run := v.Run(first.RunID); run.CreatedBy != ann.Token || run.Target != "notebook" || run.Labels["team"] != "a" {
		t.Errorf("run = %+v", run)
	}
	if !v.HasSentCode(q.Workspace) || NextConnectionExpiry(v) != r.now+ConnectionTimeout {
		t.Errorf("HasSentCode = %v, expiry = %d", v.HasSentCode(q.Workspace), NextConnectionExpiry(v))
	}
	r.refused(CodeNotFound, &OpenConnection{RequestID: ulidAt(r.now), Workspace: "Wnone"})
	r.refused(CodeBadRequest, &OpenConnection{RequestID: ulidAt(r.now), Workspace: q.Workspace, Priority: new(10)})
	r.refused(CodeBadRequest, &OpenConnection{RequestID: ulidAt(r.now), Workspace: q.Workspace, Labels: state.Labels{"": "a"}})
}

// An agent with that session ID could act for every client of the mesh.
func TestClientSessionIsReserved(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.connect()
	r.refused(CodeBadRequest, openRequest(state.ClientSession, "node", "1"))
	r.refused(CodeFenced, reportValue(state.ClientSession, c.root, "1"))
	r.refused(CodeFenced, call(state.ClientSession, c.root, 1))
}

func TestSubmitCallsIsIdempotent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.connect()
	memoized := sentTask(func(q *SubmitStep) { q.Memo = &Memo{Params: Params{All: true}} })
	q := c.request(sentTask(), sentTask(), memoized, memoized)
	ids := r.ok(q).Executions.IDs
	if want := []string{c.run + ":2:1", c.run + ":3:1", c.run + ":4:1", c.run + ":4:1"}; !slices.Equal(ids, want) {
		t.Fatalf("got %v, want %v: equal calls share an execution only if they are memoized", ids, want)
	}
	for _, before := range []Request{c.request(), c.close()} {
		r.ok(before)
		if repeated := r.ok(q).Executions.IDs; !slices.Equal(repeated, ids) {
			t.Errorf("after %s, a duplicate returned %v, want %v", Name(before), repeated, ids)
		}
	}
	r.refused(CodeConnectionClosed, c.request(sentTask()))
	r.refused(CodeConnectionClosed, c.request())
}

func TestSubmitCallsAcceptsAllOrNone(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		code   string
		change func(*SubmitStep)
	}{
		"unknown type":          {CodeBadRequest, func(q *SubmitStep) { q.Type = "x" }},
		"same node":             {CodeBadRequest, func(q *SubmitStep) { q.SameNode = true }},
		"no digest":             {CodeBadRequest, func(q *SubmitStep) { q.Sent.Digest = "" }},
		"ID of deployed code":   {CodeBadRequest, func(q *SubmitStep) { q.Sent.ID = "shop@ab" }},
		"long declaration":      {CodeBadRequest, withSentDeclaration(state.Declaration{Secrets: string(make([]byte, maxSentCodeID))})},
		"negative limit":        {CodeBadRequest, limitedBy(state.DeclaredLimit{Name: "a", Max: -1, Rate: &state.Rate{Count: 1, Period: 1000}})},
		"invalid rate":          {CodeBadRequest, limitedBy(rateLimit("a", 0, 0))},
		"negative index":        {CodeBadRequest, limitedBy(state.DeclaredLimit{Name: "{a}", Max: 1, Params: []state.LimitParam{{Index: -1}}})},
		"negative amount":       {CodeBadRequest, withSentDeclaration(state.Declaration{Resources: state.Amounts{"gpu": -1}})},
		"overflowing amount":    {CodeBadRequest, withSentDeclaration(state.Declaration{Resources: state.Amounts{"gpu": 1<<63 - 1}})},
		"handle in the program": {CodeBadRequest, func(q *SubmitStep) { q.Sent.Program = refs("R:1:1") }},
		"unknown deployment":    {CodeBadRequest, withPackages("a")},
		"larger than an entry":  {CodeTooLarge, func(q *SubmitStep) { q.Sent.Program.Data = make([]byte, state.MaxEntry) }},
		"too large for a new run": {CodeTooLarge, func(q *SubmitStep) {
			q.Type, q.Sent.Program.Data = state.TypeWorkflow, make([]byte, maxSpawnArguments)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			c := r.connect()
			r.refused(tt.code, c.request(sentTask(), sentTask(tt.change)))
			if steps := r.store.View().Run(c.run).Steps; steps != 1 {
				t.Errorf("the run has %d steps, want 1", steps)
			}
		})
	}
}

func TestConnectionRequestsIgnoreOtherRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	regularRoot, c := r.startRoot(), r.connect()
	ids, other := c.submit(sentTask()), r.newWorkspace("p", "other", c.workspace)
	for _, target := range []*connection{{workspace: other, run: c.run}, {workspace: c.workspace, run: state.ExtractRunID(regularRoot)}, {workspace: c.workspace, run: "Rnone"}} {
		r.refused(CodeConnectionClosed, target.request(sentTask()))
		r.ok(&CloseConnection{Workspace: target.workspace, Run: target.run, Cancel: true})
	}
	if got := r.ok(&CancelCalls{Workspace: other, Executions: []string{ids[0], c.root, "Rnone:1:1", "x"}}).Executions.IDs; len(got) > 0 {
		t.Errorf("cancelled %v", got)
	}
	r.wantResults([]string{regularRoot, c.root, ids[0]}, "none", "none", "none")
}

func TestCloseConnection(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		report     func(id string) Request
		cancel     bool
		root, call string
	}{
		"call succeeded":  {func(id string) Request { return reportValue("S1", id, "1") }, false, "value", "value"},
		"call failed":     {func(id string) Request { return failure(id, "x") }, false, "value", "error"},
		"call is running": {nil, false, "cancelled", "cancelled"},
		"call restarted":  {func(id string) Request { return processDied("S1", id) }, false, "cancelled", "cancelled"},
		"interrupted":     {func(id string) Request { return reportValue("S1", id, "1") }, true, "cancelled", "value"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.openRuntime("S1", 8)
			c := r.connect()
			id := c.submit(sentTask())[0]
			if tt.report != nil {
				r.ok(tt.report(id))
			}
			for range 2 {
				r.ok(&CloseConnection{Workspace: c.workspace, Run: c.run, Cancel: tt.cancel})
				r.drain()
			}
			if root, call := r.outcome(c.root), r.outcome(id); root != tt.root || call != tt.call {
				t.Errorf("root: %s, call: %s; want %s and %s", root, call, tt.root, tt.call)
			}
			if v := r.store.View(); v.Connection(c.run) != nil || v.HasSentCode(c.workspace) {
				t.Error("the connection or an unfinished execution remains")
			}
		})
	}
}

func TestConnectionExpires(t *testing.T) {
	t.Parallel()
	// Each case returns after the last renewal that it causes.
	for name, before := range map[string]func(*rig, *connection){
		"after its calls": func(*rig, *connection) {},
		"after a renewal": func(r *rig, c *connection) {
			r.now += ConnectionTimeout - 1
			c.submit()
		},
		"after an outage": func(r *rig, _ *connection) {
			r.now += ConnectionTimeout + maxExpiryDelay + 1
			r.drain()
		},
		"after an election": func(r *rig, _ *connection) {
			r.now, r.newLeader = r.now+ConnectionTimeout, true
			r.drain()
			r.newLeader = false
		},
		"after a rewind": func(r *rig, _ *connection) { r.rewindClock(3_600_000) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			c := r.connect()
			ids := append(c.submit(sentTask()), c.root)
			before(r, c)
			r.now += ConnectionTimeout - 1
			r.drain()
			r.wantResults(ids, "none", "none")
			r.now++
			r.drain()
			r.wantResults(ids, "cancelled", "cancelled")
			if got := r.execution(c.root).Result; got != nil && got.Reason != "the client did not respond for 60 seconds" {
				t.Errorf("reason = %q", got.Reason)
			}
			r.refused(CodeConnectionClosed, c.request())
			if at := NextConnectionExpiry(r.store.View()); at != 0 {
				t.Errorf("the leader would wake up at %d", at)
			}
		})
	}
}

// A connection's row outlives its run if the run is ended externally.
func TestConnectionEndedExternally(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*rig, *connection){
		"cancelled":          func(r *rig, c *connection) { r.ok(r.cancel(c.root)) },
		"workspace archived": func(r *rig, c *connection) { r.ok(&ArchiveWorkspace{Workspace: c.workspace}) },
		"cancelled and packed": func(r *rig, c *connection) {
			r.ok(r.cancel(c.root))
			r.drain()
			r.now++
			if r.ok(r.packRequest("P1", c.run)); r.packOf(c.run) == "" {
				r.Fatal("the run was not packed")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			c := r.connect()
			expiresAt := r.now + ConnectionTimeout
			c.submit(sentTask())
			end(r, c)
			r.refused(CodeConnectionClosed, c.request(sentTask()))
			r.refused(CodeConnectionClosed, c.request())
			r.drain()
			r.now = expiresAt
			r.drain()
			if v := r.store.View(); v.Connection(c.run) != nil || v.HasSentCode(c.workspace) {
				t.Error("the connection or an unfinished execution remains")
			}
		})
	}
}

func TestCancelCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 2)
	c := r.connect()
	ids := c.submit(sentTask(), sentTask(), sentTask())
	r.occupy("S1", 2, 0)
	r.ok(reportValue("S1", ids[0], "1"))
	for range 2 { // the response was lost
		if got := r.ok(&CancelCalls{Workspace: c.workspace, Executions: ids, OnlyQueued: true}).Executions.IDs; !slices.Equal(got, ids[2:]) {
			t.Errorf("cancelled %v, want the queued call %v", got, ids[2:])
		}
	}
	r.wantResults(ids, "value", "none", "cancelled")
	if got := r.ok(&CancelCalls{Workspace: c.workspace, Executions: ids}).Executions.IDs; !slices.Equal(got, ids[1:]) {
		t.Errorf("cancelled %v, want %v", got, ids[1:])
	}
	if !slices.Contains(r.events(), "abort S1 "+ids[1]) {
		t.Errorf("the running call is not killed: %v", r.events())
	}
	r.wantResults([]string{c.root}, "none")
}

func TestConnectionSurvivesLostNode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	c := r.connect()
	once := func(q *SubmitStep) { q.Once = true }
	ids := c.submit(sentTask(), sentTask(once))
	nested := r.ok(sentTask(once, asFirstCallOf("S1", ids[0]))).ExecutionID
	r.ok(reportValue("S1", nested, "1"))
	r.openRuntime("S2", 8)
	r.ok(&LoseSession{Session: "S1", Reason: "killed"})
	r.drain()
	if got := r.outcome(ids[1]); got != "abandoned" {
		t.Errorf("the call with restart=False has the outcome %s", got)
	}
	restarted := r.execution(next(ids[0], 1))
	if restarted.Session != "S2" || restarted.Code != r.execution(ids[0]).Code {
		t.Fatalf("second attempt = %+v", restarted)
	}
	if got := r.ok(sentTask(once, asFirstCallOf("S2", next(ids[0], 1)))).ExecutionID; got != nested {
		t.Errorf("the restarted task repeated its call as %s", got)
	}
	r.wantResults([]string{c.root}, "none")
}

// asFirstCallOf makes a call the first one of a running execution.
func asFirstCallOf(session, parent string) func(*SubmitStep) {
	return func(q *SubmitStep) { q.Session, q.Parent, q.Number = session, parent, 1 }
}

func TestCrashingTaskOfConnectionFails(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	id := r.connect().submit(sentTask())[0]
	for attempt := 0; r.outcome(id) == "none"; attempt++ {
		if attempt > maxLosses {
			t.Fatal("the task keeps restarting")
		}
		nested := r.ok(sentTask(asFirstCallOf("S1", next(id, attempt)))).ExecutionID
		r.ok(reportValue("S1", nested, "1"))
		r.now++
		r.ok(processDied("S1", next(id, attempt)))
	}
}

func TestConnectionCallsWorkflow(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{false, true} {
		r := newRig(t)
		r.openRuntime("S1", 8)
		ann := r.token(nil, RoleWorker, "", "*")
		c := r.connectAs(ann, func(q *OpenConnection) { q.Priority = new(7) })
		id := c.submit(sentTask(func(q *SubmitStep) { q.Type, q.Durable = state.TypeWorkflow, durable }))[0]
		root := r.execution(r.spawnedRoot(id))
		v := r.store.View()
		if run := v.Run(root.Run); run.Durable != durable || run.OriginCreatedBy != ann.Token || run.Priority != v.Run(c.run).Priority {
			t.Errorf("durable=%v: run = %+v", durable, run)
		}
		if root.Session != "S1" || v.Step(root.ID().StepID()).Sent == nil {
			t.Errorf("the root is not placed, or lacks its code: %+v", root)
		}
		r.ok(c.close())
		r.drain()
		r.wantResults([]string{root.ID().String()}, "cancelled")
	}
}

func TestRootOfConnectionCannotRunAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	c := r.connect()
	ids := c.submit(sentTask(), sentTask(), sentTask())
	r.ok(failure(ids[0], "x"))
	r.ok(failure(ids[1], "x"))
	r.ok(c.close())
	r.drain()
	r.refused(CodeBadRequest, r.rerun(c.run+":1"))
	r.refused(CodeBadRequest, r.repair(c.root, ""))
	r.refused(CodeBadRequest, r.repair(c.root, "1"))
	for _, q := range []Request{r.rerun(c.run + ":2"), r.repair(ids[1], "")} {
		if e := r.execution(r.ok(q).ExecutionID); e.Session != "S1" || e.Attempt != 2 || !state.IsSent(e.Code) {
			t.Errorf("%s created %+v", Name(q), e)
		}
	}
	if latest := r.store.View().LatestAttempt(state.StepID{Run: c.run, Number: 1}); latest.Attempt != 1 {
		t.Errorf("the root has %d attempts", latest.Attempt)
	}
}

func TestWhyConnectionWaits(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.connect()
	r.checkWaitReason(c.root, "running R:1 is open for more calls")
	c.submit(sentTask())
	r.openRuntime("old", 8, func(q *OpenSession) { q.Targets[0] = state.SentCodeOffer("3.10") })
	r.checkWaitReason(c.root, "queued R:2", "no node in this workspace runs Python 3.12, which the code was sent from (old has 3.10)")
	r.openRuntime("S1", 8)
	r.drain()
	r.checkWaitReason(c.root, "running R:2 is running on S1")
}

// A notebook stays open for hours, and its user sees the failures of its calls.
func TestConnectionsRaiseNoAlerts(t *testing.T) {
	t.Parallel()
	r, _ := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertRecovered, AlertNotStarted, AlertNotFinished}, After: 1000})
	r.openRuntime("S2", 8)
	completed, cancelled := r.connect(), r.connect()
	r.ok(failed("S2", completed.submit(sentTask())[0], state.ResultTimeout))
	cancelled.submit(sentTask())
	r.wantNotifications(r.notifications(2 * alertBatchWindow))
	r.step(completed.close(), cancelled.close())
	r.wantResults([]string{completed.root, cancelled.root}, "value", "cancelled")
	r.wantNotifications(r.notifications(2 * alertBatchWindow))
}
