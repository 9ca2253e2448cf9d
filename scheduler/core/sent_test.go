package core_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

func TestSentCodePlacement(t *testing.T) {
	t.Parallel()
	gpu := state.Amounts{state.ResourceGPU: state.AmountUnit}
	for name, tt := range map[string]struct {
		connection func(*connections.OpenConnection)
		call       func(*calls.SubmitStep)
		// session describes the node that can run the call.
		session func(*sessions.OpenSession)
		reason  string
	}{
		"Python release": {
			call:    func(q *calls.SubmitStep) { q.Sent.ID = state.SentCodeOffer("3.13").Code },
			session: func(q *sessions.OpenSession) { q.Targets[0] = state.SentCodeOffer("3.13") },
			reason:  "runs Python 3.13",
		},
		"deployment": {call: rig.WithPackages("a"), session: rig.WithBundles("a"), reason: "no node with Python 3.12 has imported version"},
		"needs":      {call: rig.WithSentDeclaration(state.Declaration{Resources: gpu}), session: func(q *sessions.OpenSession) { q.Resources = gpu }, reason: "gpu"},
		"tags of the call": {
			call:    func(q *calls.SubmitStep) { q.Requires = state.Tags{"zone": {"a"}} },
			session: func(q *sessions.OpenSession) { q.Provides = state.Tags{"zone": {"a"}} },
			reason:  "zone",
		},
		"tags of the connection": {
			connection: func(q *connections.OpenConnection) { q.Requires = state.Tags{"zone": {"a"}} },
			call:       func(*calls.SubmitStep) {},
			session:    func(q *sessions.OpenSession) { q.Provides = state.Tags{"zone": {"a"}} },
			reason:     "zone",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.OK(rig.Deployment(r.Workspace(), "a", 0))
			r.Session("no offer", 8)
			r.OpenRuntime("S1", 8)
			c := r.Connect(func(q *connections.OpenConnection) {
				if tt.connection != nil {
					tt.connection(q)
				}
			})
			id := c.Submit(rig.SentTask(tt.call))[0]
			r.CheckWaitReason(id, tt.reason)
			r.OpenRuntime("S2", 8, tt.session)
			r.Drain()
			if got := r.Execution(id).Session; got != "S2" {
				t.Errorf("assigned to %q, want S2", got)
			}
		})
	}
}

func TestSentCodeSharesLimitsWithServedTasks(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8, func(q *sessions.OpenSession) {
		q.Targets = append(q.Targets, state.DeclaredTarget{Module: "m", Name: "task", Type: state.TypeTask, Limits: []state.DeclaredLimit{{Name: "db", Max: 2}}})
	})
	served := r.CallWithInts(r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID, 1, 1)
	sent := rig.SentTask(rig.LimitedBy(state.DeclaredLimit{Name: "db", Max: 5})) // the lower limit applies
	ids := append(served, r.Connect().Submit(sent, sent)...)
	r.WantAssigned(ids, 0, 1)
	r.OK(&settings.SetLimit{Workspace: r.Workspace(), Name: "db", Most: 3})
	r.WantAssigned(ids, 0, 1, 2)
}

func TestConnectionsShareSlots(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		priority int // of the second owner
		served   bool
		want     int // the second owner's share of 6 slots
	}{
		"another notebook": {priority: 5, want: 3},
		"a served run":     {priority: 5, served: true, want: 3},
		"higher priority":  {priority: 8, want: 6},
		"lower priority":   {priority: 2, served: true, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.OpenRuntime("S1", 6)
			ann, bob := r.Token(nil, core.RoleWorker, "", "*"), r.Token(nil, core.RoleWorker, "", "*")
			var root string
			if tt.served {
				q := rig.SubmitRun(r.Workspace(), r.Now)
				q.Priority = &tt.priority
				root = r.OKAs(bob, q).ExecutionID
			}
			r.Soft.Working = func() []state.ExecutionID { return nil } // the root is waiting
			r.Occupy("S1", 6, 0)
			calls := slices.Repeat([]*calls.SubmitStep{rig.SentTask()}, 20)
			first := r.ConnectAs(ann).Submit(calls...)
			r.Now += 10
			var second []string
			if tt.served {
				second = r.CallWithInts(root, 1, make([]int, 20)...)
			} else {
				second = r.ConnectAs(bob, func(q *connections.OpenConnection) { q.Priority = &tt.priority }).Submit(calls...)
			}
			r.Now += 10
			r.Occupy("S1", 0, 0)
			r.Step()
			if a, b := len(r.AssignedIndexes(first)), len(r.AssignedIndexes(second)); a != 6-tt.want || b != tt.want {
				t.Errorf("the owners got %d and %d slots, want %d and %d", a, b, 6-tt.want, tt.want)
			}
		})
	}
}

func TestSentCodeIsMatchedByDigest(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]func(*calls.SubmitStep){
		"cache":           func(q *calls.SubmitStep) { q.Cache = &state.Cache{All: true} },
		"cache namespace": func(q *calls.SubmitStep) { q.Cache = &state.Cache{All: true, Namespace: "shared"} },
		"memo":            func(q *calls.SubmitStep) { q.Memo = &calls.Memo{Params: query.Params{All: true}} },
		"defer":           func(q *calls.SubmitStep) { q.Defer, q.Delay = &query.Params{All: true}, 1000 },
	} {
		for other, tt := range map[string]struct {
			code   *state.SentCode
			shared bool
		}{
			"same code":   {rig.SentCode("a", state.Declaration{}), true},
			"edited code": {rig.SentCode("b", state.Declaration{}), false},
			"served code": {nil, false},
		} {
			r := rig.New(t)
			ids := r.Connect().Submit(rig.SentTask(option), rig.SentTask(option, func(q *calls.SubmitStep) { q.Sent = tt.code }))
			r.Drain()
			if shared := ids[0] == ids[1] || r.Result(ids[0]) != "none" || r.Result(ids[1]) != "none"; shared != tt.shared {
				t.Errorf("%s, %s: shared = %v, want %v", name, other, shared, tt.shared)
			}
		}
	}
}

func TestCacheIgnoresPositionsOfSentCode(t *testing.T) {
	t.Parallel()
	type call struct{ digest, cacheDigest, argument string }
	for name, tt := range map[string]struct {
		first, second call
		shared        bool
	}{
		"moved code":            {call{"a", "x", "k"}, call{"b", "x", "k"}, true},
		"edited code":           {call{"a", "x", "k"}, call{"b", "y", "k"}, false},
		"other argument":        {call{"a", "x", "k"}, call{"b", "x", "l"}, false},
		"moved argument":        {call{"a", "x", "k code-1"}, call{"b", "x", "l names code-1"}, true},
		"edited argument":       {call{"a", "x", "k code-1"}, call{"a", "x", "l code-2"}, false},
		"older entry":           {call{"a", "", "k"}, call{"a", "x", "k code-1"}, true},
		"older entry and names": {call{"a", "", "k names"}, call{"a", "x", "k names code-1"}, true},
		"older entry, edited":   {call{"a", "", "k"}, call{"b", "y", "k"}, false},
	} {
		task := func(c call) func(*calls.SubmitStep) {
			return func(q *calls.SubmitStep) {
				q.Cache, q.Sent = &state.Cache{All: true}, rig.SentCode(c.digest, state.Declaration{})
				q.Sent.CacheDigest, q.Arguments = c.cacheDigest, []state.Value{{Data: []byte("1"), Canonical: c.argument}}
			}
		}
		r := rig.New(t)
		ids := r.Connect().Submit(rig.SentTask(task(tt.first)), rig.SentTask(task(tt.second)))
		r.Drain()
		if shared := r.Result(ids[0]) != "none" || r.Result(ids[1]) != "none"; shared != tt.shared {
			t.Errorf("%s: shared = %v, want %v", name, shared, tt.shared)
		}
	}
}

func submitSent(r *rig.Rig, changes ...func(*core.SubmitRun)) string {
	r.Helper()
	q := rig.SubmitRun(r.Workspace(), r.Now)
	q.Sent = rig.SentCode("a", state.Declaration{})
	for _, change := range changes {
		change(q)
	}
	return r.OK(q).ExecutionID
}

func TestSentWorkflowIgnoresServedWorkflowWithSameName(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	registered := rig.Module("m", "flow a")
	registered.Workflows[0].Options.Timeout = 5000
	r.OK(&deployments.RegisterManifests{Workspace: r.Workspace(), Modules: []core.ModuleManifest{registered}})
	root := submitSent(r, func(q *core.SubmitRun) { q.Memo = true })
	workflowCallID := r.Connect().Submit(rig.SentTask(func(q *calls.SubmitStep) { q.Module, q.Target, q.Type = "m", "flow", state.TypeWorkflow }))[0]
	for _, id := range []string{root, workflowCallID} {
		if timeout := r.Store.View().Step(r.Execution(id).ID().StepID()).Timeout; timeout != 0 {
			t.Errorf("%s has the registered timeout %d", id, timeout)
		}
	}
	child := r.OK(rig.SentTask(rig.AsFirstCallOf("S1", root))).ExecutionID
	r.OK(rig.ReportValue("S1", root, "1"))
	if got := r.OK(rig.WorkflowCall(child, 1)).ExecutionID; got == root {
		t.Error("a call of the served workflow got the memoized result of the sent one")
	}
}

func TestSentCodeRecurs(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	root := submitSent(r, func(q *core.SubmitRun) { q.Recurrent = true })
	r.OK(rig.ReportValue("S1", root, "null"))
	r.Drain()
	if e := r.Execution(rig.Next(root, 1)); e.Session != "S1" || e.Code != r.Execution(root).Code {
		t.Errorf("second attempt = %+v", e)
	}
}

func TestDrainingNodeTakesNoSentCode(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	c := r.Connect()
	running := c.Submit(rig.SentTask())
	r.MarkDraining("S1")
	queued := c.Submit(rig.SentTask())
	r.WantAssigned(append(running, queued...), 0)
	r.OpenRuntime("S2", 8)
	r.Drain()
	if got := r.Execution(queued[0]).Session; got != "S2" {
		t.Errorf("assigned to %q, want S2", got)
	}
}

func TestRerunOfSentCodeUsesCurrentPackages(t *testing.T) {
	t.Parallel()
	for _, kind := range []state.TargetType{state.TypeTask, state.TypeWorkflow} {
		for sameVersion, want := range map[bool]string{false: "b", true: "a"} {
			r := rig.New(t)
			w := r.Workspace()
			r.OK(rig.Deployment(w, "a", 0))
			c := r.Connect()
			c.Submit(rig.SentTask(rig.WithPackages("a"), func(q *calls.SubmitStep) { q.Type = kind }))
			r.OK(rig.Deployment(w, "b", 1))
			q := r.Rerun(c.Run + ":2")
			q.SameVersion = sameVersion
			id := r.OK(q).ExecutionID
			if r.Drain(); kind == state.TypeWorkflow {
				id = r.SpawnedRoot(id)
			}
			if code := r.Execution(id).Code; !state.IsSent(code) || state.DeployedCode(code) != rig.ShopCode(want) {
				t.Errorf("%s, SameVersion=%v: code = %s, want bundle %s", kind, sameVersion, code, want)
			}
			q = r.Rerun(c.Run + ":2")
			q.Workspace = r.NewWorkspace("p", "derived", w)
			r.Refused(core.CodeBadRequest, q)
		}
	}
}

func TestPackedSentCodeCanBeRerun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	c := r.Connect()
	r.OK(rig.ReportValue("S1", c.Submit(rig.SentTask())[0], "1"))
	r.Now++
	if r.OK(r.PackRequest("P1", c.Run)); r.PackOf(c.Run) != "" {
		t.Fatal("an open connection was packed")
	}
	r.OK(c.Close())
	rows := r.RowsToPack(c.Run)[c.Run]
	r.OK(r.PackRequest("P1", c.Run))
	r.Refused(core.CodePacked, r.Rerun(c.Run+":2"))
	r.OK(c.Close())
	r.OK(&packs.UnpackRuns{Runs: []packs.UnpackedRun{{Run: c.Run, Pack: "P1", Rows: rows, Digest: state.RowsDigest(rows)}}})
	r.Refused(core.CodeBadRequest, r.Rerun(c.Run+":1"))
	e := r.Execution(r.OK(r.Rerun(c.Run + ":2")).ExecutionID)
	if e.Session != "S1" || r.Store.View().Step(e.ID().StepID()).Sent == nil {
		t.Errorf("the rerun is not placed, or lacks its code: %+v", e)
	}
}

func TestMemoryEstimateOfSentCode(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenRuntime("S1", 8)
	c := r.Connect()
	run := func(digest string, memory int64) {
		q := rig.Call("", "", 0)
		if digest != "" {
			q.Sent = rig.SentCode(digest, state.Declaration{})
		}
		r.FinishWithMemory(c.Submit(q)[0], memory)
	}
	for _, tt := range []struct {
		name, digest string
		memory, want int64
	}{
		{"sent code", "a", 4 * rig.GiB, 4 * rig.GiB},
		{"edited code", "b", 2 * rig.GiB, 2 * rig.GiB},
		{"a served task with the same name", "", rig.GiB, rig.GiB},
		{"sent code after the served task", "b", 8 * rig.GiB, rig.GiB},
	} {
		for range query.MinPeaks {
			run(tt.digest, tt.memory)
		}
		if got := query.ExpectedMemory(r.Store.View().TargetHistory(c.Workspace, "m", "task")); got != tt.want {
			t.Errorf("%s: estimate = %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestSendingCodeRequiresWorkerRole(t *testing.T) {
	t.Parallel()
	step := func(c *rig.Connection) string { return c.Run + ":2" }
	arguments := []state.Argument{{Value: state.Value{Data: []byte(`"rm -r data"`)}}}
	senders, submitters := []string{core.RoleWorker, core.RoleAdmin}, []string{core.RoleSubmit, core.RoleWorker, core.RoleOperate, core.RoleAdmin}
	for name, tt := range map[string]struct {
		request func(*rig.Rig, *rig.Connection) core.Request
		allowed []string
	}{
		"open": {func(r *rig.Rig, c *rig.Connection) core.Request {
			return &connections.OpenConnection{RequestID: rig.ULIDAt(r.Now), Workspace: c.Workspace}
		}, senders},
		"submit": {func(_ *rig.Rig, c *rig.Connection) core.Request { return c.Request(rig.SentTask()) }, senders},
		"cancel": {func(_ *rig.Rig, c *rig.Connection) core.Request {
			return &connections.CancelCalls{Workspace: c.Workspace}
		}, senders},
		"close": {func(_ *rig.Rig, c *rig.Connection) core.Request { return c.Close() }, senders},
		"submit a run": {func(r *rig.Rig, c *rig.Connection) core.Request {
			return &core.SubmitRun{RequestID: rig.ULIDAt(r.Now), Workspace: c.Workspace, Module: "m", Target: "flow", Sent: rig.SentTask().Sent}
		}, senders},
		"rerun": {func(r *rig.Rig, c *rig.Connection) core.Request { return r.Rerun(step(c)) }, submitters},
		"rerun in a derived workspace": {func(r *rig.Rig, c *rig.Connection) core.Request {
			return &runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.NewWorkspace("p", "derived", c.Workspace), Step: step(c)}
		}, senders},
		"repair":               {func(r *rig.Rig, c *rig.Connection) core.Request { return r.Repair(step(c)+":1", "") }, submitters},
		"repair with a result": {func(r *rig.Rig, c *rig.Connection) core.Request { return r.Repair(step(c)+":1", "1") }, []string{core.RoleOperate, core.RoleAdmin}},
		"repair with arguments": {func(r *rig.Rig, c *rig.Connection) core.Request {
			return &repair.RepairStep{RequestID: rig.ULIDAt(r.Now), Workspace: c.Workspace, Step: step(c), Arguments: arguments}
		}, []string{core.RoleAdmin}},
	} {
		for _, role := range append([]string{core.RoleRead}, submitters...) {
			t.Run(name+"/"+role, func(t *testing.T) {
				t.Parallel()
				r := rig.New(t)
				c := r.Connect()
				c.Submit(rig.SentTask())
				q, revoked := tt.request(r, c), r.Token(nil, role, "", "*")
				r.OK(&auth.RevokeToken{Token: revoked.Token})
				r.Refused(core.CodeUnauthorized, r.OnBehalfOf(revoked, q))
				r.Refused(core.CodeForbidden, r.OnBehalfOf(r.Token(nil, role, "", "elsewhere"), q))
				if q = r.OnBehalfOf(r.Token(nil, role, "", "*"), q); slices.Contains(tt.allowed, role) {
					r.Accepted(q)
				} else {
					r.Refused(core.CodeForbidden, q)
				}
			})
		}
	}
}

func TestCallsCannotReferToOtherWorkspaces(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	foreign := r.OK(rig.SubmitRun(r.NewWorkspace("p", "other", ""), r.Now)).ExecutionID
	ann := r.Token(nil, core.RoleWorker, "", "w")
	c := r.ConnectAs(ann)
	referringTo := func(id string) core.Request {
		return r.OnBehalfOf(ann, c.Request(rig.SentTask(), rig.SentTask(func(q *calls.SubmitStep) { q.Arguments = []state.Value{rig.Refs(id)} })))
	}
	r.Refused(core.CodeForbidden, referringTo(foreign))
	r.Accepted(referringTo(c.Submit(rig.SentTask())[0]))
}

func TestDeploymentWithOnlyPackages(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	q := &deployments.Deploy{Workspace: r.Workspace(), Name: "lab", BlobKey: "a", PackagesOnly: true}
	r.Refused(core.CodeBadRequest, q)
	q.Environment = []byte("{}")
	r.OK(q)
	q.Expects = 1
	if version := r.OK(q).Version; version != 1 {
		t.Errorf("the same packages became version %d", version)
	}
	r.OK(&deployments.RemoveDeployment{Workspace: q.Workspace, Name: "lab"})
}
