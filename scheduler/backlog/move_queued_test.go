package backlog_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// backlogRig has a deployment, and a session that serves nothing until ServeBundles.
type backlogRig struct {
	*rig.Rig
	w       string
	version int
}

const latestDefinition = `{"queuedRuns":"latest"}`

// newBacklogRig deploys the bundles "good" and then "bad".
func newBacklogRig(t *testing.T, definition string) *backlogRig {
	r := &backlogRig{Rig: rig.New(t)}
	r.w = r.Workspace()
	r.Session("S1", 4)
	r.change(r.deploy("good", definition, 0))
	r.change(r.deploy("bad", definition, 0))
	return r
}

func (r *backlogRig) deploy(bundle, definition string, from int) *deployments.Deploy {
	d := rig.Deployment(r.w, bundle, r.version)
	d.From, d.Modules = from, []core.ModuleManifest{rig.Module("m", "flow "+definition)}
	d.Modules[0].Workflows = append(d.Modules[0].Workflows, core.WorkflowDefinition{Name: "send", Definition: []byte("{}"), CeleryQueue: "celery"})
	r.version++
	return d
}

func (r *backlogRig) setEnv(value string) core.Request {
	return &deployments.ChangeEnv{Workspace: r.w, Set: []state.EnvVar{{Name: "X", Value: value}}}
}

// change commits a request, and returns the counts as "MOVED MOVABLE CODE=COUNT...".
func (r *backlogRig) change(request core.Request) string {
	r.Helper()
	before := r.Store.View()
	r.Accepted(request)
	b := backlog.CountBacklog(before, r.Store.View(), r.w, "shop")
	text := fmt.Sprint(b.Moved, b.Movable)
	for _, s := range b.Staying {
		text += fmt.Sprintf(" %s=%d", s.Reason.Code, s.Count)
	}
	return text
}

func (r *backlogRig) submit(edits ...func(*core.SubmitRun)) string {
	submit := rig.SubmitRun(r.w, r.Now)
	for _, edit := range edits {
		edit(submit)
	}
	return r.OK(submit).ExecutionID
}

// started returns a run that is running on the bundle "bad".
func (r *backlogRig) started(edits ...func(*core.SubmitRun)) string {
	r.ServeBundles("S1", r.w, "bad")
	defer r.ServeBundles("S1", r.w)
	return r.submit(edits...)
}

// fail fails a first attempt, and returns the ID of the second.
func (r *backlogRig) fail(id string) string {
	r.OK(&executions.ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	return strings.TrimSuffix(id, "1") + "2"
}

func (r *backlogRig) rerun(sameVersion bool) string {
	step := strings.TrimSuffix(r.fail(r.started()), ":2")
	return r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.w, Step: step, SameVersion: sameVersion}).ExecutionID
}

func asCeleryTask(s *core.SubmitRun) {
	s.Target, s.Labels = "send", state.Labels{query.CeleryIDLabel: "id"}
}

func withRetry(s *core.SubmitRun) { s.Retries = &state.Retries{Limit: new(1)} }

// A sweep takes runs in the order of their IDs, and submissions continue meanwhile.
func TestMovedRunsOfTenantsKeepTheirTurns(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	submit := func(tenant string) string { return r.submit(func(s *core.SubmitRun) { s.Tenant = tenant }) }
	var want []string
	for range 20 {
		r.Now++
		want = append(want, submit("a"))
	}
	r.change(r.deploy("good", "{}", 0))
	r.Now++
	want = append(want, submit("a"))
	want = slices.Insert(want, 1, submit("b"))
	for _, id := range slices.Backward(want) {
		r.OK(&backlog.MoveQueuedRun{Workspace: r.w, Run: state.ExtractRunID(id)})
	}
	var got []string
	for e := range r.Store.View().Queue(r.Execution(want[0]).Class()) {
		got = append(got, e.ID().String())
	}
	if !slices.Equal(got, want) {
		t.Errorf("the queue is %v, want %v", got, want)
	}
}

func TestTenantDoesNotWaitForABacklogWithOlderCode(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	submit := func(tenant string) string {
		r.Now++
		return r.submit(func(s *core.SubmitRun) { s.Tenant = tenant })
	}
	for range 20 {
		submit("a")
	}
	r.change(r.deploy("good", "{}", 0))
	last, small := submit("a"), submit("b")
	r.Occupy("S1", 4, 0)
	r.ServeBundles("S1", r.w, "good", "bad")
	for range 4 {
		r.Now++
		r.Occupy("S1", 3, 0)
		r.Step()
	}
	if r.Execution(small).Session == "" || r.Execution(last).Session != "" {
		t.Errorf("b's run is on %q, and a's last on %q", r.Execution(small).Session, r.Execution(last).Session)
	}
}

func TestWhichQueuedRunsMove(t *testing.T) {
	t.Parallel()
	const moved, movable, ignored = "1 0", "0 1", "0 0"
	for _, tt := range []struct {
		name           string
		queue          func(*backlogRig) string
		deploy, latest string // the counts. A rollback has those of latest
		refusal        string
	}{
		{"new", func(r *backlogRig) string { return r.submit() }, movable, moved, ""},
		{"durable", func(r *backlogRig) string { return r.submit(func(s *core.SubmitRun) { s.Durable = true }) }, movable, moved, ""},
		{"Celery", func(r *backlogRig) string { return r.submit(asCeleryTask) }, moved, moved, ""},
		{"Celery after a failed import", func(r *backlogRig) string { return r.fail(r.started(asCeleryTask, withRetry)) }, moved, moved, ""},
		{"running", func(r *backlogRig) string { return r.started() }, ignored, ignored, backlog.CodeStarted},
		{"between retries", func(r *backlogRig) string { return r.fail(r.started(withRetry)) }, movable, movable, ""},
		{"retry with calls", func(r *backlogRig) string {
			root := r.started(withRetry)
			r.OK(rig.Call("S1", root, 1))
			return r.fail(root)
		}, ignored, ignored, backlog.CodeStarted},
		{"rerun", func(r *backlogRig) string { return r.rerun(false) }, movable, moved, ""},
		{"same version", func(r *backlogRig) string { return r.rerun(true) }, "0 0 same_version=1", "0 0 same_version=1", backlog.CodeSameVersion},
		{"called", func(r *backlogRig) string {
			c := rig.Call("S1", r.started(), 1)
			c.Target, c.Type = "flow", state.TypeWorkflow
			return r.Execution(r.OK(c).ExecutionID).Result.Link
		}, "0 0 caller_version=1", "0 0 caller_version=1", backlog.CodeCallerVersion},
	} {
		for how, want := range map[string]string{"deploy": tt.deploy, "latest": tt.latest, "rollback": tt.latest, "keep": strings.Replace(tt.deploy, moved, movable, 1)} {
			t.Run(tt.name+"/"+how, func(t *testing.T) {
				r := newBacklogRig(t, "{}")
				id := tt.queue(r)
				d := r.deploy("good", map[string]string{"latest": latestDefinition}[how], map[string]int{"rollback": 1, "keep": 1}[how])
				d.KeepQueued = how == "keep"
				if got := r.change(d); got != want || (r.Bundle(id) == "good") != (want == moved) {
					t.Fatalf("counts %q and bundle %s, want %q", got, r.Bundle(id), want)
				}
				r.Accepted(r.setEnv("1"))
				move := &backlog.MoveQueuedRun{Workspace: r.w, Run: state.ExtractRunID(id)}
				if tt.refusal != "" {
					r.Refused(tt.refusal, move)
				} else if r.OK(move).Repeated || !r.OK(move).Repeated || r.Bundle(id) != "good" || r.Execution(id).EnvRevision != 1 {
					t.Errorf("after two moves: %+v", r.Execution(id))
				}
			})
		}
	}
}

func TestVariablesOfQueuedRuns(t *testing.T) {
	t.Parallel()
	for definition, want := range map[string]string{"{}": "1 1, 2 1, 0 2", latestDefinition: "2 0, 2 0, 2 2"} {
		r := newBacklogRig(t, definition)
		plain, task := r.submit(), r.submit(asCeleryTask)
		set, rollback := r.change(r.setEnv("1")), r.change(r.deploy("good", definition, 1))
		r.Accepted(r.setEnv("2"))
		r.ServeBundles("S1", r.w, "good")
		r.Drain()
		if got := fmt.Sprintf("%s, %s, %d %d", set, rollback, r.Execution(plain).EnvRevision, r.Execution(task).EnvRevision); got != want {
			t.Errorf("%s: counts and revisions %q, want %q", definition, got, want)
		}
	}
}

func TestArgumentsMustFitTheCurrentCode(t *testing.T) {
	t.Parallel()
	const a, b, optional = `{"name":"a"}`, `{"name":"b"}`, `{"name":"c","default":"1"}`
	parameters := func(list ...string) string { return `{"parameters":[` + strings.Join(list, ",") + `]}` }
	typed := func(schema string) string { return parameters(a, `{"name":"b","schema":`+schema+`}`) }
	dict := func(items string) string { return `{"type":"dict","items":[` + items + `]}` }
	task := func(format string) string {
		return `{"parameters":[{},{},{}],"taskSignature":{"format":"` + format + `","positional":["a","b"],"keywords":["a","b"],"required":["a"]}}`
	}
	model := typed(`{"type":"object","properties":{"n":{"type":"array","items":{"enum":[1]}}},"required":["n"],"additionalProperties":false}`)
	for _, tt := range []struct{ definition, arguments, problem string }{
		{parameters(a, b, optional), "1 2", ""},
		{"", "1 2", "lacks its workflow"},
		{parameters(a), "1 2", "no longer has the parameter b"},
		{parameters(a, b), "1", "requires the argument b"},
		{parameters(a, b), `{"type":"default"} 2`, "requires the argument a"},
		{parameters(b, a), "1 2", ""},
		{parameters(a, optional, b), "1 2", ""},
		{parameters(`{"name":"b","schema":{"type":"string"}}`, a), `"x" 2`, "another type"},
		{parameters(a, optional), "1 2", "no longer has the parameter b"},
		{typed(`{"type":"integer"}`), "1 2", ""},
		{typed(`{"type":"integer"}`), "1 2.5", "another type"},
		{typed(`{"type":"string"}`), `1 {"type":"ref","index":0}`, ""},
		{typed(`{"anyOf":[{"type":["string"]},{"type":"null"}]}`), "1 null", ""},
		{typed(`{"anyOf":[{"type":["string"]},{"type":"null"}]}`), "1 true", "another type"},
		{model, "1 " + dict(`"n",[1]`), ""},
		{model, "1 " + dict(`"n",[2]`), "other fields"},
		{model, "1 " + dict(``), "other fields"},
		{model, "1 " + dict(`"n",[],"x",1`), "other fields"},
		{task("celery"), "[1] " + dict(`"b",2`), ""},
		{task("celery"), `"(1,2,3)" "{}"`, ""},
		{task("celery"), "[1,2,3] " + dict(``), "at most 2"},
		{task("celery"), "[1] " + dict(`"a",2`), "a twice"},
		{task("celery"), "[] " + dict(`"b",2`), "requires the argument a"},
		{task("django"), "1 2 " + dict(`"task_arguments",[null,"a"]`), ""},
		{task("django"), "1 2 3 " + dict(`"task_arguments",["",null,"b"]`), "fewer parameters"},
		{task("django"), "[1] " + dict(`"x",2`) + " " + dict(`"task_arguments",["*","**"]`), "no parameter x"},
	} {
		r := newBacklogRig(t, parameters(a, b))
		withArguments := func(s *core.SubmitRun) {
			for text := range strings.FieldsSeq(tt.arguments) {
				s.Arguments = append(s.Arguments, state.Value{Data: []byte(text)})
			}
		}
		id, delayed := r.submit(withArguments), r.submit(withArguments, func(s *core.SubmitRun) { s.Delay = 5 })
		d := r.deploy("good", tt.definition, 1)
		if tt.definition == "" {
			d.Modules[0].Workflows[0].Name = "other"
		}
		r.OK(d)
		r.Now += 5
		moved := r.Bundle(id) == "good"
		err := r.Step(&backlog.MoveQueuedRun{Workspace: r.w, Run: state.ExtractRunID(id)})[0].Err
		if moved != (tt.problem == "") || moved != (err == nil) || err != nil && !strings.Contains(err.Message, tt.problem) {
			t.Errorf("%+v: moved %v, %v", tt, moved, err)
		}
		if (r.Bundle(delayed) == "good") != moved {
			t.Errorf("%+v: the delayed run has the bundle %s", tt, r.Bundle(delayed))
		}
	}
}

// The rig keeps nothing but the tables between batches, so each is like the first of a new leader.
func TestNothingStartsOnWithdrawnCode(t *testing.T) {
	t.Parallel()
	r, total := newBacklogRig(t, "{}"), 2000
	if os.Getenv("COFLUX_SLOW") != "" {
		total = 100_000
	}
	oldest := r.submit()
	for queued := 1; queued < total; {
		r.Now++
		var batch []core.Request
		for range min(100, total-queued) {
			batch = append(batch, rig.SubmitRun(r.w, r.Now))
		}
		queued += len(r.Step(batch...))
	}
	r.ServeBundles("S1", r.w, "good", "bad", "fixed")
	began := time.Now()
	if got := r.change(r.deploy("good", "{}", 1)); got != fmt.Sprint(total, 0) || !r.Last.More {
		t.Fatalf("counts %q, more %v", got, r.Last.More)
	}
	t.Log("the rollback and its counts took", time.Since(began))
	r.OK(r.deploy("fixed", "{}", 0)) // it must not end the rollback's sweep
	if got := why.NewExplainer(r.Store.View()).Queued(r.Execution(oldest)); !strings.Contains(got, "being moved") {
		t.Errorf("the reason during the sweep is %q", got)
	}
	batches := 0
	for ; backlog.IsMovingBacklog(r.Store.View()); batches++ {
		if r.Store.View().Tally("S1") != nil || !r.Last.More || r.EntrySize > 3*state.BatchBytes {
			t.Fatalf("during the sweep: %+v, and an entry of %d bytes", r.Last, r.EntrySize)
		}
		r.Step()
	}
	t.Log(batches, "batches ended after", time.Since(began))
	for e := range r.Store.View().Unfinished(r.w) {
		if r.Bundle(e.ID().String()) == "bad" {
			t.Fatalf("%s was not moved", e.ID())
		}
	}
	if r.Execution(oldest).Session == "" {
		t.Error("the oldest run has lost its place")
	}
}

func TestMovedRunLeavesGateAndCache(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	id := r.submit(func(s *core.SubmitRun) { s.Cache = &state.Cache{All: true, Version: "bad"} })
	e := *r.Execution(id)
	e.BlockedBy = "user:1"
	gate := &state.Gate{Workspace: r.w, Module: e.Module, Target: e.Target, Type: e.Type, Code: e.Code, Name: e.BlockedBy}
	r.Write(&e)
	r.Write(gate)
	r.ServeBundles("S1", r.w, "good")
	r.OK(r.deploy("good", "{}", 1))
	if moved := r.Execution(id); moved.Session == "" || e.CacheKey == "" || moved.CacheKey != "" || r.Store.View().HasGate(gate) {
		t.Errorf("the gate remains, or the run is %+v", moved)
	}
}

func TestDelayedRunLeavesCacheOfOldCode(t *testing.T) {
	t.Parallel()
	for version, keepsKey := range map[string]bool{"bad": true, "next": false} {
		r := newBacklogRig(t, "{}")
		id := r.submit(func(s *core.SubmitRun) { s.Cache, s.Delay = &state.Cache{All: true, Version: "bad"}, 1000 })
		d := r.deploy("next", "{}", 0)
		d.Modules[0].Workflows[0].Options.Cache = &state.Cache{All: true, Version: version}
		r.OK(d)
		r.Now += 1000
		r.Drain()
		if e := r.Execution(id); r.Bundle(id) != "next" || (e.CacheKey != "") != keepsKey {
			t.Errorf("with the version %s, the run is %+v", version, e)
		}
	}
}

func TestAdviceForOldCodeNamesTheRun(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	commands := map[string]string{r.rerun(true): "rerun ", r.submit(): "move --queued "}
	r.OK(r.deploy("next", "{}", 0))
	for id, command := range commands {
		v, e := r.Store.View(), r.Execution(id)
		if got := backlog.WithMoveAdvice(v, e, query.NoSessionReason(v, e.Class())); !strings.Contains(got, "'coflux runs "+command+e.Run+"'") {
			t.Errorf("the reason is %q", got)
		}
	}
}
