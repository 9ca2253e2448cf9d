package scheduler

import (
	"slices"
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// withSentDeclaration makes a call use sent code with the given declaration.
func withSentDeclaration(d state.Declaration) func(*SubmitStep) {
	return func(q *SubmitStep) { q.Sent = sentCode("a", d) }
}

func limitedBy(limits ...state.DeclaredLimit) func(*SubmitStep) {
	return withSentDeclaration(state.Declaration{Limits: limits})
}

func shopCode(bundle string) string { return state.CodeID("shop", bundle, []string{"m"}, nil) }

// withPackages makes a call use the packages of a version of the deployment "shop".
func withPackages(bundle string) func(*SubmitStep) {
	return func(q *SubmitStep) {
		q.Sent.ID = state.SentCodeID(state.Runtime{Python: testPython, Code: shopCode(bundle)}, state.Declaration{})
	}
}

// withBundles makes a session declare versions of the deployment "shop".
func withBundles(bundles ...string) func(*OpenSession) {
	return func(q *OpenSession) {
		for _, b := range bundles {
			q.Targets = append(q.Targets, state.DeclaredTarget{Module: "m", Name: "task", Type: state.TypeTask, Code: shopCode(b)})
		}
	}
}

func TestSentCodePlacement(t *testing.T) {
	t.Parallel()
	gpu := state.Amounts{state.ResourceGPU: state.AmountUnit}
	for name, tt := range map[string]struct {
		connection func(*OpenConnection)
		call       func(*SubmitStep)
		// session describes the node that can run the call.
		session func(*OpenSession)
		reason  string
	}{
		"Python release": {
			call:    func(q *SubmitStep) { q.Sent.ID = state.SentCodeOffer("3.13").Code },
			session: func(q *OpenSession) { q.Targets[0] = state.SentCodeOffer("3.13") },
			reason:  "runs Python 3.13",
		},
		"deployment": {call: withPackages("a"), session: withBundles("a"), reason: "no node with Python 3.12 has imported version"},
		"needs":      {call: withSentDeclaration(state.Declaration{Resources: gpu}), session: func(q *OpenSession) { q.Resources = gpu }, reason: "gpu"},
		"tags of the call": {
			call:    func(q *SubmitStep) { q.Requires = state.Tags{"zone": {"a"}} },
			session: func(q *OpenSession) { q.Provides = state.Tags{"zone": {"a"}} },
			reason:  "zone",
		},
		"tags of the connection": {
			connection: func(q *OpenConnection) { q.Requires = state.Tags{"zone": {"a"}} },
			call:       func(*SubmitStep) {},
			session:    func(q *OpenSession) { q.Provides = state.Tags{"zone": {"a"}} },
			reason:     "zone",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.ok(deployment(r.workspace(), "a", 0))
			r.session("no offer", 8)
			r.openRuntime("S1", 8)
			c := r.connect(func(q *OpenConnection) {
				if tt.connection != nil {
					tt.connection(q)
				}
			})
			id := c.submit(sentTask(tt.call))[0]
			r.checkWaitReason(id, tt.reason)
			r.openRuntime("S2", 8, tt.session)
			r.drain()
			if got := r.execution(id).Session; got != "S2" {
				t.Errorf("assigned to %q, want S2", got)
			}
		})
	}
}

func TestSentCodeIsLimited(t *testing.T) {
	t.Parallel()
	perArgument := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	for name, tt := range map[string]struct {
		declared      state.Declaration
		before, after []int // the calls that are assigned before and after the first has finished
		wait          int64
	}{
		"needs":        {declared: state.Declaration{Resources: state.Amounts{"cpu": 2 * state.AmountUnit}}, before: []int{0, 1}, after: []int{0, 1, 2}},
		"concurrency":  {declared: state.Declaration{Limits: []state.DeclaredLimit{{Name: "db", Max: 1}}}, before: []int{0}, after: []int{0, 1}},
		"rate":         {declared: state.Declaration{Limits: []state.DeclaredLimit{rateLimit("api", 1, 1000)}}, before: []int{0}, after: []int{0, 1}, wait: 2000},
		"per argument": {declared: state.Declaration{Limits: []state.DeclaredLimit{perArgument}}, before: []int{0, 3}, after: []int{0, 1, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.openRuntime("S1", 8, func(q *OpenSession) { q.Resources = state.Amounts{"cpu": 4 * state.AmountUnit} })
			var steps []*SubmitStep
			for _, customer := range []int{1, 1, 1, 2} {
				steps = append(steps, sentTask(withSentDeclaration(tt.declared), func(q *SubmitStep) { q.Arguments = intArgs(customer) }))
			}
			ids := r.connect().submit(steps...)
			r.drain()
			r.wantAssigned(ids, tt.before...)
			r.ok(reportValue("S1", ids[0], "1"))
			r.ok(&EndLease{Session: "S1", Execution: ids[0]})
			r.now += tt.wait
			r.drain()
			r.wantAssigned(ids, tt.after...)
		})
	}
}

func TestSentCodeSharesLimitsWithServedTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8, func(q *OpenSession) {
		q.Targets = append(q.Targets, state.DeclaredTarget{Module: "m", Name: "task", Type: state.TypeTask, Limits: []state.DeclaredLimit{{Name: "db", Max: 2}}})
	})
	served := r.callWithInts(r.ok(submitRun(r.workspace(), r.now)).ExecutionID, 1, 1)
	sent := sentTask(limitedBy(state.DeclaredLimit{Name: "db", Max: 5})) // the lower limit applies
	ids := append(served, r.connect().submit(sent, sent)...)
	r.wantAssigned(ids, 0, 1)
	r.ok(&SetLimit{Workspace: r.workspace(), Name: "db", Most: 3})
	r.wantAssigned(ids, 0, 1, 2)
}

// The limits of sent code exist only while it has unfinished calls, and a change rewrites every
// affected gate.
func TestFingerprintCoversOnlyOverlappingLimits(t *testing.T) {
	t.Parallel()
	for name, affects := range map[string]bool{"db": false, "order:{id}": false, "customer": false, "customer:7": true, "customer:{other}": true, "{any}": true} {
		r := newRig(t)
		r.workspace()
		r.openWithLimits("S1", 8, state.DeclaredLimit{Name: "customer:{id}", Max: 2, Params: []state.LimitParam{{Index: 0}}})
		class := state.Class{Workspace: r.workspace(), Module: "m", Target: "task", Type: state.TypeTask}
		before := NewLimits(r.store.View(), r.now).fingerprint(class)
		r.connect().submit(sentTask(limitedBy(state.DeclaredLimit{Name: name, Max: 1})))
		if changed := NewLimits(r.store.View(), r.now).fingerprint(class) != before; changed != affects {
			t.Errorf("limit %s: fingerprint changed = %v, want %v", name, changed, affects)
		}
	}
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
			r := newRig(t)
			r.openRuntime("S1", 6)
			ann, bob := r.token(nil, RoleWorker, "", "*"), r.token(nil, RoleWorker, "", "*")
			var root string
			if tt.served {
				q := submitRun(r.workspace(), r.now)
				q.Priority = &tt.priority
				root = r.ok(r.onBehalfOf(bob, q)).ExecutionID
			}
			r.soft.Working = func() []state.ExecutionID { return nil } // the root is waiting
			r.occupy("S1", 6, 0)
			calls := slices.Repeat([]*SubmitStep{sentTask()}, 20)
			first := r.connectAs(ann).submit(calls...)
			r.now += 10
			var second []string
			if tt.served {
				second = r.callWithInts(root, 1, make([]int, 20)...)
			} else {
				second = r.connectAs(bob, func(q *OpenConnection) { q.Priority = &tt.priority }).submit(calls...)
			}
			r.now += 10
			r.occupy("S1", 0, 0)
			r.step()
			if a, b := len(r.assignedIndexes(first)), len(r.assignedIndexes(second)); a != 6-tt.want || b != tt.want {
				t.Errorf("the owners got %d and %d slots, want %d and %d", a, b, 6-tt.want, tt.want)
			}
		})
	}
}

func TestSentCodeIsMatchedByDigest(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]func(*SubmitStep){
		"cache":           func(q *SubmitStep) { q.Cache = &state.Cache{All: true} },
		"cache namespace": func(q *SubmitStep) { q.Cache = &state.Cache{All: true, Namespace: "shared"} },
		"memo":            func(q *SubmitStep) { q.Memo = &Memo{Params: Params{All: true}} },
		"defer":           func(q *SubmitStep) { q.Defer, q.Delay = &Params{All: true}, 1000 },
	} {
		for other, tt := range map[string]struct {
			code   *state.SentCode
			shared bool
		}{
			"same code":   {sentCode("a", state.Declaration{}), true},
			"edited code": {sentCode("b", state.Declaration{}), false},
			"served code": {nil, false},
		} {
			r := newRig(t)
			ids := r.connect().submit(sentTask(option), sentTask(option, func(q *SubmitStep) { q.Sent = tt.code }))
			r.drain()
			if shared := ids[0] == ids[1] || r.result(ids[0]) != "none" || r.result(ids[1]) != "none"; shared != tt.shared {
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
		task := func(c call) func(*SubmitStep) {
			return func(q *SubmitStep) {
				q.Cache, q.Sent = &state.Cache{All: true}, sentCode(c.digest, state.Declaration{})
				q.Sent.CacheDigest, q.Arguments = c.cacheDigest, []state.Value{{Data: []byte("1"), Canonical: c.argument}}
			}
		}
		r := newRig(t)
		ids := r.connect().submit(sentTask(task(tt.first)), sentTask(task(tt.second)))
		r.drain()
		if shared := r.result(ids[0]) != "none" || r.result(ids[1]) != "none"; shared != tt.shared {
			t.Errorf("%s: shared = %v, want %v", name, shared, tt.shared)
		}
	}
}

func (r *rig) submitSent(changes ...func(*SubmitRun)) string {
	r.Helper()
	q := submitRun(r.workspace(), r.now)
	q.Sent = sentCode("a", state.Declaration{})
	for _, change := range changes {
		change(q)
	}
	return r.ok(q).ExecutionID
}

func TestSentWorkflowIgnoresServedWorkflowWithSameName(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	registered := module("m", "flow a")
	registered.Workflows[0].Options.Timeout = 5000
	r.ok(&RegisterManifests{Workspace: r.workspace(), Modules: []ModuleManifest{registered}})
	root := r.submitSent(func(q *SubmitRun) { q.Memo = true })
	workflowCallID := r.connect().submit(sentTask(func(q *SubmitStep) { q.Module, q.Target, q.Type = "m", "flow", state.TypeWorkflow }))[0]
	for _, id := range []string{root, workflowCallID} {
		if timeout := r.store.View().Step(r.execution(id).ID().StepID()).Timeout; timeout != 0 {
			t.Errorf("%s has the registered timeout %d", id, timeout)
		}
	}
	child := r.ok(sentTask(asFirstCallOf("S1", root))).ExecutionID
	r.ok(reportValue("S1", root, "1"))
	if got := r.ok(workflowCall(child, 1)).ExecutionID; got == root {
		t.Error("a call of the served workflow got the memoized result of the sent one")
	}
}

func TestSentCodeRecurs(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	root := r.submitSent(func(q *SubmitRun) { q.Recurrent = true })
	r.ok(reportValue("S1", root, "null"))
	r.drain()
	if e := r.execution(next(root, 1)); e.Session != "S1" || e.Code != r.execution(root).Code {
		t.Errorf("second attempt = %+v", e)
	}
}

func TestDrainingNodeTakesNoSentCode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	c := r.connect()
	running := c.submit(sentTask())
	r.markDraining("S1")
	queued := c.submit(sentTask())
	r.wantAssigned(append(running, queued...), 0)
	r.openRuntime("S2", 8)
	r.drain()
	if got := r.execution(queued[0]).Session; got != "S2" {
		t.Errorf("assigned to %q, want S2", got)
	}
}

func TestSentCodeKeepsItsDeployment(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.ok(deployment(w, "a", 0))
	r.openRuntime("S1", 8, withBundles("a"))
	id := r.connect().submit(sentTask(withPackages("a")))[0]
	r.refused(CodeBadRequest, &RemoveDeployment{Workspace: w, Name: "shop"})
	for version := 1; version <= maxVersions+1; version++ {
		r.ok(deployment(w, strconv.Itoa(version), version))
	}
	nested := r.ok(call("S1", id, 1)).ExecutionID
	if got := r.bundle(nested); got != "a" {
		t.Errorf("a served task called by sent code runs %q, want the caller's version", got)
	}
	r.ok(r.cancel(id))
	r.drain()
	r.ok(&RemoveDeployment{Workspace: w, Name: "shop"})
	r.refused(CodeBadRequest, r.rerun(r.execution(id).ID().StepID().String()))
	r.refused(CodeBadRequest, r.repair(id, ""))
	r.ok(r.repair(id, "1"))
}

func TestRerunOfSentCodeUsesCurrentPackages(t *testing.T) {
	t.Parallel()
	for _, kind := range []state.TargetType{state.TypeTask, state.TypeWorkflow} {
		for sameVersion, want := range map[bool]string{false: "b", true: "a"} {
			r := newRig(t)
			w := r.workspace()
			r.ok(deployment(w, "a", 0))
			c := r.connect()
			c.submit(sentTask(withPackages("a"), func(q *SubmitStep) { q.Type = kind }))
			r.ok(deployment(w, "b", 1))
			q := r.rerun(c.run + ":2")
			q.SameVersion = sameVersion
			id := r.ok(q).ExecutionID
			if r.drain(); kind == state.TypeWorkflow {
				id = r.spawnedRoot(id)
			}
			if code := r.execution(id).Code; !state.IsSent(code) || state.DeployedCode(code) != shopCode(want) {
				t.Errorf("%s, SameVersion=%v: code = %s, want bundle %s", kind, sameVersion, code, want)
			}
			q = r.rerun(c.run + ":2")
			q.Workspace = r.newWorkspace("p", "derived", w)
			r.refused(CodeBadRequest, q)
		}
	}
}

func TestPackedSentCodeCanBeRerun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	c := r.connect()
	r.ok(reportValue("S1", c.submit(sentTask())[0], "1"))
	r.now++
	if r.ok(r.packRequest("P1", c.run)); r.packOf(c.run) != "" {
		t.Fatal("an open connection was packed")
	}
	r.ok(c.close())
	rows := r.rowsToPack(c.run)[c.run]
	r.ok(r.packRequest("P1", c.run))
	r.refused(CodePacked, r.rerun(c.run+":2"))
	r.ok(c.close())
	r.ok(&UnpackRuns{Runs: []UnpackedRun{{Run: c.run, Pack: "P1", Rows: rows, Digest: state.RowsDigest(rows)}}})
	r.refused(CodeBadRequest, r.rerun(c.run+":1"))
	e := r.execution(r.ok(r.rerun(c.run + ":2")).ExecutionID)
	if e.Session != "S1" || r.store.View().Step(e.ID().StepID()).Sent == nil {
		t.Errorf("the rerun is not placed, or lacks its code: %+v", e)
	}
}

func TestMemoryEstimateOfSentCode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openRuntime("S1", 8)
	c := r.connect()
	run := func(digest string, memory int64) {
		q := call("", "", 0)
		if digest != "" {
			q.Sent = sentCode(digest, state.Declaration{})
		}
		r.finishWithMemory(c.submit(q)[0], memory)
	}
	for _, tt := range []struct {
		name, digest string
		memory, want int64
	}{
		{"sent code", "a", 4 * gib, 4 * gib},
		{"edited code", "b", 2 * gib, 2 * gib},
		{"a served task with the same name", "", gib, gib},
		{"sent code after the served task", "b", 8 * gib, gib},
	} {
		for range minPeaks {
			run(tt.digest, tt.memory)
		}
		if got := ExpectedMemory(r.store.View().TargetHistory(c.workspace, "m", "task")); got != tt.want {
			t.Errorf("%s: estimate = %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestSendingCodeRequiresWorkerRole(t *testing.T) {
	t.Parallel()
	step := func(c *connection) string { return c.run + ":2" }
	arguments := []state.Argument{{Value: state.Value{Data: []byte(`"rm -r data"`)}}}
	senders, submitters := []string{RoleWorker, RoleAdmin}, []string{RoleSubmit, RoleWorker, RoleOperate, RoleAdmin}
	for name, tt := range map[string]struct {
		request func(*rig, *connection) Request
		allowed []string
	}{
		"open": {func(r *rig, c *connection) Request {
			return &OpenConnection{RequestID: ulidAt(r.now), Workspace: c.workspace}
		}, senders},
		"submit": {func(_ *rig, c *connection) Request { return c.request(sentTask()) }, senders},
		"cancel": {func(_ *rig, c *connection) Request { return &CancelCalls{Workspace: c.workspace} }, senders},
		"close":  {func(_ *rig, c *connection) Request { return c.close() }, senders},
		"submit a run": {func(r *rig, c *connection) Request {
			return &SubmitRun{RequestID: ulidAt(r.now), Workspace: c.workspace, Module: "m", Target: "flow", Sent: sentTask().Sent}
		}, senders},
		"rerun": {func(r *rig, c *connection) Request { return r.rerun(step(c)) }, submitters},
		"rerun in a derived workspace": {func(r *rig, c *connection) Request {
			return &RerunStep{RequestID: ulidAt(r.now), Workspace: r.newWorkspace("p", "derived", c.workspace), Step: step(c)}
		}, senders},
		"repair":               {func(r *rig, c *connection) Request { return r.repair(step(c)+":1", "") }, submitters},
		"repair with a result": {func(r *rig, c *connection) Request { return r.repair(step(c)+":1", "1") }, []string{RoleOperate, RoleAdmin}},
		"repair with arguments": {func(r *rig, c *connection) Request {
			return &RepairStep{RequestID: ulidAt(r.now), Workspace: c.workspace, Step: step(c), Arguments: arguments}
		}, []string{RoleAdmin}},
	} {
		for _, role := range append([]string{RoleRead}, submitters...) {
			t.Run(name+"/"+role, func(t *testing.T) {
				t.Parallel()
				r := newRig(t)
				c := r.connect()
				c.submit(sentTask())
				q, revoked := tt.request(r, c), r.token(nil, role, "", "*")
				r.ok(&RevokeToken{Token: revoked.Token})
				r.refused(CodeUnauthorized, r.onBehalfOf(revoked, q))
				r.refused(CodeForbidden, r.onBehalfOf(r.token(nil, role, "", "elsewhere"), q))
				if q = r.onBehalfOf(r.token(nil, role, "", "*"), q); slices.Contains(tt.allowed, role) {
					r.ok(q)
				} else {
					r.refused(CodeForbidden, q)
				}
			})
		}
	}
}

func TestCallsCannotReferToOtherWorkspaces(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	foreign := r.ok(submitRun(r.newWorkspace("p", "other", ""), r.now)).ExecutionID
	ann := r.token(nil, RoleWorker, "", "w")
	c := r.connectAs(ann)
	referringTo := func(id string) Request {
		return r.onBehalfOf(ann, c.request(sentTask(), sentTask(func(q *SubmitStep) { q.Arguments = []state.Value{refs(id)} })))
	}
	r.refused(CodeForbidden, referringTo(foreign))
	r.ok(referringTo(c.submit(sentTask())[0]))
}

func TestDeploymentWithOnlyPackages(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	q := &Deploy{Workspace: r.workspace(), Name: "lab", BlobKey: "a", PackagesOnly: true}
	r.refused(CodeBadRequest, q)
	q.Environment = []byte("{}")
	r.ok(q)
	q.Expects = 1
	if version := r.ok(q).Version; version != 1 {
		t.Errorf("the same packages became version %d", version)
	}
	r.ok(&RemoveDeployment{Workspace: q.Workspace, Name: "lab"})
}
