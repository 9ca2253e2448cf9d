package operations

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/control"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	schedruns "github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
)

// jobQueue is a node that serves m/mail, m/child and m/task, in virtual time.
type jobQueue struct {
	*apitest.MemoryNode
	t *testing.T
	s *api.Server
	w string
}

func withJobQueue(t *testing.T, test func(*testing.T, *jobQueue)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := &jobQueue{MemoryNode: apitest.NewMemoryNode(t), t: t}
		q.s, q.w = q.Server(nil)
		q.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "mail"), apitest.WorkflowTarget("m", "child"), apitest.TaskTarget("m", "task"))
		test(t, q)
	})
}

var returned = state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}}

func raised(name, statement string, line int) state.Result {
	return state.Result{Type: state.ResultError, Error: &state.Error{Type: "builtins." + name, Message: fmt.Sprint("user ", line),
		Frames: []state.Frame{{File: "m.py", Line: line, Name: "mail", Code: statement}}}}
}

// setFreeSlots limits the executions that each request starts.
func (q *jobQueue) setFreeSlots(n int) {
	session := q.Soft.Sessions["s1"]
	session.Running = q.Store.View().Session("s1").Slots - n
	q.Soft.Sessions["s1"] = session
}

func (q *jobQueue) start(target string, argument int) core.ExecutionResponse {
	time.Sleep(time.Millisecond)
	return q.Submit(q.w, "m", target, state.Value{Data: fmt.Append(nil, argument)})
}

func (q *jobQueue) job(argument int, result state.Result) string {
	run := q.start("mail", argument)
	q.Finish("s1", run.ExecutionID, result)
	return run.RunID
}

func (q *jobQueue) failures() apitype.Failures {
	return apitest.DecodeReply[apitype.Failures](q.t, apitest.DoRequest(q.s, "GET", "/api/failures?workspaceId="+q.w, ""))
}

func (q *jobQueue) post(req apitype.ChangeRunsRequest) apitype.ChangedRuns {
	time.Sleep(time.Millisecond)
	req.WorkspaceID = q.w
	body, _ := json.Marshal(req)
	return apitest.DecodeReply[apitype.ChangedRuns](q.t, apitest.DoRequest(q.s, "POST", "/api/change_runs", string(body)))
}

// change follows the cursors to the end.
func (q *jobQueue) change(req apitype.ChangeRunsRequest) (changed int, skipped string) {
	for {
		batch := q.post(req)
		for _, s := range batch.Skipped {
			skipped += s.Code
		}
		if changed += batch.Changed; batch.Cursor == nil {
			return changed, skipped
		}
		req.Cursor = *batch.Cursor
	}
}

func TestFailureGroups(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		for i := range 9 {
			q.job(i, []state.Result{raised("KeyError", "a[k]", i), raised("KeyError", "b[k]", i), raised("OSError", "a[k]", i)}[i%3])
		}
		q.job(100, returned)
		q.job(0, returned)
		doc, got := q.failures(), ""
		for _, g := range doc.Groups {
			got += fmt.Sprintf("%d in %d ms, %s; ", g.Count, g.LastAt-g.FirstAt, g.Run.Error)
		}
		if want := "3 in 6 ms, OSError: user 8; 3 in 6 ms, KeyError: user 7; 2 in 3 ms, KeyError: user 6; "; got != want || doc.Total != 8 {
			t.Fatalf("%d runs: %s", doc.Total, got)
		}
		group := doc.Groups[0]
		page := apitest.DecodeReply[apitype.RunPage](t, apitest.DoRequest(q.s, "GET", "/api/runs?limit=1&workspaceId="+q.w+"&failure="+group.ID, ""))
		if *page.Total != 3 || page.Runs[0].RunID != group.Run.RunID || page.Cursor == nil {
			t.Errorf("%+v", page)
		}
		if n, _ := q.change(apitype.ChangeRunsRequest{Action: "dismiss", Filter: apitype.RunSelection{Failure: group.ID}}); n != 3 || q.failures().Total != 5 {
			t.Errorf("dismissed %d, leaving %+v", n, q.failures())
		}
		again := q.Must(&schedruns.RerunStep{RequestID: apitest.RequestIDAt(q.Now()), Workspace: q.w, Step: group.Run.RunID + ":1"})
		q.Finish("s1", again.ExecutionID, raised("OSError", "a[k]", 1))
		if g := q.failures().Groups[0]; g.ID != group.ID || g.Count != 1 || g.Run.Dismissed {
			t.Errorf("a dismissed run that fails again: %+v", g)
		}
	})
}

func TestResumedRetryRepeatsNoRun(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		const jobs = control.BulkBatchSize + 5
		for i := range jobs {
			q.job(i, raised("OSError", "", 1))
		}
		req := apitype.ChangeRunsRequest{Action: "retry"}
		preview, asOf := q.post(req), q.Store.View().Time()
		if req.Cursor = *preview.Cursor; *preview.Total != jobs || q.failures().Total != jobs {
			t.Fatalf("%d runs, of which %d are still open", *preview.Total, q.failures().Total)
		}
		q.post(req) // its reply is lost
		again := 0
		for e := range q.Store.View().Assigned("s1") {
			q.Finish("s1", e.ID().String(), raised("OSError", "", 1))
			q.Must(&repair.RetryRun{Workspace: q.w, Run: e.Run, EndedBy: asOf}) // a late duplicate
			if again++; again == 10 {
				break
			}
		}
		if n, _ := q.change(req); n != 5 || again == 0 || q.failures().Total != again {
			t.Errorf("retried %d more; %d failed again, and %d are open", n, again, q.failures().Total)
		}
		if n, _ := q.change(apitype.ChangeRunsRequest{Action: "cancel"}); n != jobs-again {
			t.Errorf("cancelled %d", n)
		}
	})
}

func TestRetrySkipsRunsThatMayRepeatEffects(t *testing.T) {
	crashed := state.Result{Type: state.ResultError, Error: &state.Error{Type: "internal", Message: "killed", Crashed: true}}
	failed := raised("OSError", "", 1)
	for name, c := range map[string]struct {
		durable, once, claims, workflow, changed bool
		call, root                               state.Result
		want                                     string // the result without RepeatSteps, and then with it
	}{
		"failed step":             {call: failed, root: failed, want: "1 0"},
		"successful step":         {call: returned, root: failed, want: "0repeats_steps 1"},
		"durable":                 {durable: true, call: returned, root: failed, want: "1 0"},
		"durable on new code":     {durable: true, changed: true, call: returned, root: failed, want: "0repeats_steps 1"},
		"lost process":            {call: failed, root: crashed, want: "0repeats_steps 1"},
		"restart=False raised":    {durable: true, once: true, call: failed, root: failed, want: "0repeats_steps 1"},
		"once= raised":            {durable: true, claims: true, call: failed, root: failed, want: "0repeats_steps 1"},
		"restart=False was lost":  {durable: true, once: true, call: crashed, root: failed, want: "0unknown_outcome 0unknown_outcome"},
		"child of a failed run":   {durable: true, workflow: true, call: failed, root: failed, want: "1caller_running 0caller_running"},
		"child of a complete run": {workflow: true, call: failed, root: returned, want: "1 0"},
	} {
		t.Run(name, func(t *testing.T) {
			withJobQueue(t, func(t *testing.T, q *jobQueue) {
				submit := &core.SubmitRun{RequestID: apitest.RequestIDAt(q.Now()), Workspace: q.w, Module: "m", Target: "mail"}
				submit.Durable = c.durable
				root := q.Must(submit).ExecutionID
				call := &calls.SubmitStep{Session: "s1", Parent: root, Number: 1, Module: "m", Target: "task", Type: state.TypeTask}
				if call.Once = c.once; c.workflow {
					call.Target, call.Type = "child", state.TypeWorkflow
				}
				id, _ := state.ParseExecutionID(q.Must(call).ExecutionID)
				if c.claims {
					q.Must(&once.ClaimOnce{Session: "s1", Execution: id.String(), Key: "k"})
				}
				q.Finish("s1", query.Last(q.Store.View(), id).ID().String(), c.call)
				q.Finish("s1", root, c.root)
				if c.changed {
					q.deploy()
				}
				got := fmt.Sprint(q.change(apitype.ChangeRunsRequest{Action: "retry"})) + " " + fmt.Sprint(q.change(apitype.ChangeRunsRequest{Action: "retry", RepeatSteps: true}))
				if got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestChangeRunsSelectsNothingByMistake(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		q.start("mail", 1)
		for fields, want := range map[string]string{
			`"filter":{"worklfow":"x"}`: "did you mean workflow?",
			`"filter":{"since":"x"}`:    "filter is not valid",
			`"filter":{"failure":"F1"}`: "not the ID of a group",
			`"cursor":"1"`:              "cursor did not come",
			`"runIds":[]`:               `"total":0`,
		} {
			if got := apitest.DoRequest(q.s, "POST", "/api/change_runs", `{"action":"cancel","workspaceId":"`+q.w+`",`+fields+`}`).Body.String(); !strings.Contains(got, want) {
				t.Errorf("%s: %s", fields, got)
			}
		}
	})
}

func TestFlow(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		flow := func() apitype.Flow {
			return apitest.DecodeReply[apitype.Flow](t, apitest.DoRequest(q.s, "GET", "/api/flow?workflow=mail&workspaceId="+q.w, ""))
		}
		q.job(0, raised("OSError", "", 1))
		q.change(apitype.ChangeRunsRequest{Action: "retry"})
		q.start("other", 0)
		q.setFreeSlots(0)
		for i := range 100 {
			q.start("mail", i)
		}
		if f := flow(); f.DoneAt != 0 {
			t.Errorf("a growing backlog is done at %d", f.DoneAt)
		}
		time.Sleep(time.Minute)
		q.setFreeSlots(1)
		for range 40 {
			time.Sleep(time.Second + time.Millisecond)
			for e := range q.Store.View().Assigned("s1") {
				q.Finish("s1", e.ID().String(), returned)
				break
			}
		}
		f := flow()
		got := fmt.Sprint(f.Completed[57:], f.Failed[57:], f.Backlog[57:], f.WaitMs[57], *f.WaitMs[59]/1000, f.StartsPerMinute, f.DoneAt-q.Now())
		if want := "[0 0 40] [0 1 0] [0 100 60] <nil> 80 60 60000"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		time.Sleep(5 * time.Minute)
		if f := flow(); f.DoneAt != 0 {
			t.Errorf("a stalled backlog is done at %d", f.DoneAt)
		}
	})
}

// An index that has followed random changes agrees with a new one, and with the tables.
func TestIndexFollowsChanges(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		random := rand.New(rand.NewPCG(1, 2))
		get := func(path string) string {
			return apitest.DoRequest(q.s, "GET", path+"workspaceId="+q.w, "").Body.String()
		}
		documents := func() string { return get("/api/overview?") + get("/api/failures?") + get("/api/flow?") }
		var runIDs []string
		for round := range 40 {
			older := q.Store.View()
			q.setFreeSlots(0)
			for range 20 {
				time.Sleep(time.Duration(random.IntN(400)) * time.Millisecond)
				runIDs = append(runIDs, q.start("mail", random.IntN(50)).RunID)
			}
			q.setFreeSlots(1)
			for e := range q.Store.View().Assigned("s1") {
				if random.IntN(5) == 0 {
					q.Must(&calls.SubmitStep{Session: "s1", Parent: e.ID().String(), Number: 1, Module: "m", Target: "task", Type: state.TypeTask})
				}
				q.Finish("s1", e.ID().String(), []state.Result{returned, raised("OSError", "", 1)}[random.IntN(2)])
			}
			if round%10 == 9 { // new runs take the slots of old ones in the record of changes
				time.Sleep(2040 * time.Second)
			}
			rewound, _ := state.ClampTimes(q.Store.View().Run(runIDs[len(runIDs)/2]), q.Store.View().Run(runIDs[0]).CreatedAt)
			q.PutRow(rewound)
			q.change(apitype.ChangeRunsRequest{Action: []string{"retry", "dismiss", "cancel"}[round%3], RunIDs: runIDs[random.IntN(len(runIDs)-9):][:9]})
			q.s.RunIndex.Snapshot(t.Context(), older, runindex.Query{Workspace: q.w}) // a slow request
			kept, got := q.s.RunIndex, documents()
			q.s.RunIndex = runindex.New(q.s.Archive)
			if diff := cmp.Diff(documents(), got); diff != "" {
				t.Fatalf("round %d: %s", round, diff)
			}
			q.s.RunIndex = kept
			status, v := runs.StatusNames[round%len(runs.StatusNames)], q.Store.View()
			var want, listed []string
			for run := range v.RunsByWorkspace(q.w, 0, "") {
				if actual, _, _ := runs.NewWaitingRuns(v, q.w).Status(v, run); actual == status {
					want = append(want, run.ID)
				}
			}
			page := apitest.DecodeReply[apitype.RunPage](t, apitest.DoRequest(q.s, "GET", "/api/runs?count=1&workspaceId="+q.w+"&status="+status, ""))
			for _, run := range page.Runs {
				listed = append(listed, run.RunID)
			}
			if diff := cmp.Diff(want[:min(len(want), runs.DefaultRunsLimit)], listed); diff != "" || *page.Total != len(want) {
				t.Fatalf("round %d: total %d, want %d: %s", round, *page.Total, len(want), diff)
			}
		}
	})
}

// deploy adds a version of m, which the node serves.
func (q *jobQueue) deploy() {
	d := state.Deployment{Workspace: q.w, Name: "shop", ServedModules: []string{"m"}}
	if old := q.Store.View().Deployment(q.w, d.Name); old != nil {
		d.Versions = slices.Clone(old.Versions)
	}
	code := fmt.Sprint("shop@", len(d.Versions))
	d.Versions = append(d.Versions, state.DeployedVersion{Number: len(d.Versions) + 1, Code: code, Modules: d.ServedModules, At: q.Now()})
	q.PutRow(&d)
	q.Soft.Sessions["s1"].Serves[state.Class{Workspace: q.w, Module: "m", Target: "mail", Type: state.TypeWorkflow, Code: code}] = true
}

func TestFailedRetryKeepsFirstVersion(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		q.deploy()
		run := q.job(1, raised("OSError", "", 1))
		q.deploy()
		q.job(2, raised("OSError", "", 1))
		q.change(apitype.ChangeRunsRequest{Action: "retry", RunIDs: []string{run}})
		q.Finish("s1", run+":1:2", raised("OSError", "", 1))
		if g := q.failures().Groups[0]; g.Count != 2 || g.FirstVersion.Version != 1 {
			t.Errorf("%d runs since %+v", g.Count, g.FirstVersion)
		}
	})
}

func TestRollbackAvoidsOnlyBrokenVersions(t *testing.T) {
	t.Parallel()
	// A history has the runs of each version: + succeeds, and a letter is an error. The last one has the error z.
	for history, isSuggested := range map[string]bool{
		"a z":       true,
		"aa z":      true,
		"+ a z":     true,
		"+ +a+ +z":  true,
		"a+ +z":     true,
		"a aa+ a+z": true,
		"+ a +z":    false,
		"+ aa z":    false,
		"aa +zzz":   false,
		"+ ab+ +z":  false,
	} {
		t.Run(history, func(t *testing.T) {
			withJobQueue(t, func(t *testing.T, q *jobQueue) {
				jobs := 0
				for version := range strings.FieldsSeq(history) {
					time.Sleep(time.Second)
					q.deploy()
					for _, outcome := range version {
						jobs++
						if outcome == '+' {
							q.job(jobs, returned)
						} else {
							q.job(jobs, raised(string(outcome), "", 1))
						}
					}
				}
				groups := q.failures().Groups
				g := groups[slices.IndexFunc(groups, func(g apitype.FailureGroup) bool { return g.ErrorType == "z" })]
				if (g.RollbackTo != 0) != isSuggested {
					t.Errorf("it suggests version %d", g.RollbackTo)
				}
			})
		})
	}
}

func TestLostNodeHasNoVersion(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		q.deploy()
		q.deploy()
		q.job(1, state.Result{Type: state.ResultAbandoned})
		if g := q.failures().Groups[0]; g.FirstVersion != nil || g.RollbackTo != 0 {
			t.Errorf("a lost run began in %+v, and suggests version %d", g.FirstVersion, g.RollbackTo)
		}
	})
}

func TestDelayedRunIsNotStarted(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		q.deploy()
		q.start("mail", 1)
		q.Must(&core.SubmitRun{
			RequestID: apitest.RequestIDAt(q.Now()), Workspace: q.w, Module: "m", Target: "mail",
			Options: state.Options{Delay: runs.Hour},
		})
		q.deploy()
		v := q.Store.View()
		started := backlog.CountStarted(v, v.Deployment(q.w, "shop"), 2)
		total := started.Movable + started.Moving
		for _, staying := range started.Staying {
			total += staying.Count
		}
		if total != 1 {
			t.Errorf("the started runs are %+v, want 1", started)
		}
	})
}

func TestBacklogOmitsDelayedAndStartedRuns(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		submit := func(options state.Options) core.ExecutionResponse {
			time.Sleep(time.Millisecond)
			return q.Must(&core.SubmitRun{RequestID: apitest.RequestIDAt(q.Now()), Workspace: q.w, Module: "m", Target: "mail", Options: options})
		}
		started := submit(state.Options{Retries: &state.Retries{Limit: new(1)}})
		q.setFreeSlots(0)
		q.Finish("s1", started.ExecutionID, raised("OSError", "", 1))
		submit(state.Options{Delay: runs.Hour})
		submit(state.Options{})
		for status, want := range map[string]int{runs.StatusQueued: 3, runs.StatusBacklog: 1} {
			if got := *q.post(apitype.ChangeRunsRequest{Action: "cancel", Filter: apitype.RunSelection{Status: status}}).Total; got != want {
				t.Errorf("%s: %d runs, want %d", status, got, want)
			}
		}
	})
}

func TestFailedTasksStayUntilDealtWith(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		failure := raised("KeyError", "a[k]", 1)
		for i, c := range []struct {
			argument int
			task     state.Result
			want     int
		}{{1, failure, 1}, {2, failure, 2}, {3, returned, 2}, {1, failure, 3}, {1, returned, 1}} {
			root := q.start("mail", c.argument).ExecutionID
			child := q.Must(&calls.SubmitStep{Session: "s1", Parent: root, Number: 1, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
			q.Finish("s1", root, returned)
			q.Finish("s1", child, c.task)
			page := apitest.DecodeReply[apitype.RunPage](t, apitest.DoRequest(q.s, "GET", "/api/runs?failure=unhandled&workspaceId="+q.w, ""))
			if doc := q.failures(); doc.Unhandled != c.want || len(page.Runs) != c.want {
				t.Fatalf("after run %d: %d counted and %d listed, want %d", i, doc.Unhandled, len(page.Runs), c.want)
			}
		}
		retry := fmt.Sprintf(`{"workspaceId":%q,"action":"retry","filter":{"failure":"unhandled"}}`, q.w)
		if body := apitest.DoRequest(q.s, "POST", "/api/change_runs", retry).Body.String(); !strings.Contains(body, "can only be dismissed") {
			t.Errorf("a retry of completed runs: %s", body)
		}
		if n, _ := q.change(apitype.ChangeRunsRequest{Action: "dismiss", Filter: apitype.RunSelection{Failure: "unhandled"}}); n != 1 || q.failures().Unhandled != 0 {
			t.Errorf("dismissed %d, leaving %+v", n, q.failures())
		}
	})
}
