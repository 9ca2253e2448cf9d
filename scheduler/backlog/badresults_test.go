package backlog_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

func (r *backlogRig) executionWith(bundle string) *state.Execution {
	return &state.Execution{Workspace: r.w, Code: rig.ShopCode(bundle), CreatedAt: r.Now}
}

func TestWhichVersionsAreBad(t *testing.T) {
	t.Parallel()
	// A history has the bundles of deploys, and the numbers of the versions that rollbacks restore.
	for history, want := range map[string][]int{
		"a b 1":         {2},
		"a b c 1":       {2, 3},
		"a b c 2":       {3},
		"a b a 1":       {2},
		"a b 2":         nil,
		"a b 1 c 3":     {2, 4},
		"a b 1 2":       {3},
		"a b 1 2 3":     {2, 4},
		"a b 1 b c":     {2},
		"a b c a d 2 e": {3, 4, 5},
	} {
		r := &backlogRig{Rig: rig.New(t)}
		r.w = r.Workspace()
		var bundles []string
		var executions []*state.Execution // one of each version
		for word := range strings.FieldsSeq(history) {
			from, err := strconv.Atoi(word)
			if err == nil {
				word = bundles[from-1]
			}
			r.Now += 10
			r.version = len(bundles)
			if r.OK(r.deploy(word, "{}", from)).Version > len(bundles) {
				bundles = append(bundles, word)
				executions = append(executions, r.executionWith(word))
			}
		}
		var got []int
		for i, e := range executions {
			if _, bad := r.Store.View().BadVersionOf(e); bad != nil {
				got = append(got, i+1)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("after %s, the bad versions are %v, want %v", history, got, want)
		}
	}
}

func TestRemovedVersionIsBad(t *testing.T) {
	t.Parallel()
	r := &backlogRig{Rig: rig.New(t)}
	r.w = r.Workspace()
	r.OK(r.deploy("good", "{}", 0))
	r.submit() // it retains the version
	for i := range 10 {
		r.Now++
		r.OK(r.deploy(fmt.Sprint("bad", i), "{}", 0))
	}
	isBad := func(bundle string) bool {
		_, bad := r.Store.View().BadVersionOf(r.executionWith(bundle))
		return bad != nil
	}
	r.OK(r.deploy("good", "{}", 1))
	if !isBad("bad0") || !isBad("bad9") {
		t.Error("a version after the restored one is not bad")
	}
	r.Now++
	r.OK(r.deploy("fix", "{}", 0))
	r.OK(r.deploy("next", "{}", 0))
	if isBad("fix") || isBad("good") {
		t.Error("a later version is bad")
	}
}

// deployWithHashes deploys a bundle, and reports the hashes of the task in it and in the bundle "bad".
func (r *backlogRig) deployWithHashes(bundle string, from int, hash string) {
	d := r.deploy(bundle, "{}", from)
	for code, hash := range map[string]string{bundle: hash, "bad": "wrong"} {
		functions := state.FunctionDigests{state.FunctionDigest("m", "task", hash)}
		d.Digests = append(d.Digests, state.CodeDigests{Code: rig.ShopCode(code), Functions: functions})
	}
	r.Now++
	r.OK(d)
	r.ServeBundles("S1", r.w, bundle)
}

// failAfterTask returns a durable run that has failed on the bundle "bad", and its successful task.
func (r *backlogRig) failAfterTask(edits ...func(*calls.SubmitStep)) (root, task string) {
	root = r.started(durable)
	task = r.task(root, edits...)
	r.OK(rig.ReportValue("S1", task, "5000"))
	r.fail(root)
	return root, task
}

// retry retries the run of an attempt, and makes its call again in the next one.
func (r *backlogRig) retry(root string, q repair.RetryRun) calls.StepResponse {
	r.Helper()
	q.Workspace = r.w
	q.Run = state.ExtractRunID(root)
	q.EndedBy = r.Now
	r.OK(&q)
	return r.OK(rig.Call("S1", rig.Next(root, 1), 1))
}

func TestBadResultStopsReplay(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		deploy func(*backlogRig)
		stops  bool
	}{
		"changed":                {func(r *backlogRig) { r.deployWithHashes("good", 1, "right") }, true},
		"unchanged":              {func(r *backlogRig) { r.deployWithHashes("good", 1, "wrong") }, false},
		"fix without a rollback": {func(r *backlogRig) { r.deployWithHashes("fix", 0, "right") }, false},
		"changed later": {func(r *backlogRig) {
			r.deployWithHashes("good", 1, "wrong")
			r.deployWithHashes("fix", 0, "right")
		}, true},
		"changed back": {func(r *backlogRig) {
			r.deployWithHashes("good", 1, "right")
			r.deployWithHashes("fix", 0, "wrong")
		}, false},
		"later deploy through an older node": {func(r *backlogRig) {
			r.deployWithHashes("good", 1, "wrong")
			r.OK(r.deploy("fix", "{}", 0))
			r.ServeBundles("S1", r.w, "fix")
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBacklogRig(t, "{}")
			root, task := r.failAfterTask()
			tt.deploy(r)
			got := r.retry(root, repair.RetryRun{RepeatSteps: true})
			if (got.Stop != "") != tt.stops || (got.ExecutionID == task) == tt.stops {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestDecisionContinuesRunWithBadResult(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ recompute, isOnce, isFromOlderVersion bool }{
		{}, {recompute: true}, {recompute: true, isOnce: true}, {recompute: true, isFromOlderVersion: true},
	} {
		r := newBacklogRig(t, "{}")
		root, task := r.failAfterTask(func(c *calls.SubmitStep) {
			c.Once = tt.isOnce
			c.Retries = nil
		})
		run := *r.Store.View().Run(state.ExtractRunID(root))
		run.SafeDefaults = !tt.isFromOlderVersion
		r.Write(&run)
		r.deployWithHashes("good", 1, "right")
		r.retry(root, repair.RetryRun{RepeatSteps: true})
		root = rig.Next(root, 1)
		id := query.StopOf(r.Execution(root).Result).Shared
		refusal := r.Step(&repair.RetryRun{Workspace: r.w, Run: run.ID, EndedBy: r.Now, RepeatSteps: true})[0].Err
		if refusal == nil || refusal.Details["skipped"] != repair.SkippedBadResults {
			t.Fatalf("%+v: without a decision: %v", tt, refusal)
		}
		decision := repair.RetryRun{Reuse: id}
		want := task
		if tt.recompute {
			err := r.Step(&repair.RetryRun{Workspace: r.w, Run: run.ID, EndedBy: r.Now, Accept: id})[0].Err
			if err == nil || strings.Contains(err.Message, "again: task") == tt.isOnce {
				t.Errorf("%+v: without RepeatSteps: %v", tt, err)
			}
			decision = repair.RetryRun{Accept: id, RepeatSteps: true}
		}
		if tt.recompute && !tt.isOnce {
			want = rig.Next(task, 1)
		}
		if got := r.retry(root, decision); got.ExecutionID != want {
			t.Fatalf("%+v: the call has got %+v, want %s", tt, got, want)
		}
		if want != task {
			r.wantBundle(want, "good")
			r.OK(rig.ReportValue("S1", want, "50"))
		}
		root = rig.Next(root, 1)
		r.fail(root)
		if got := r.retry(root, repair.RetryRun{}); got.ExecutionID != want {
			t.Errorf("%+v: the next replay has got %+v, want %s", tt, got, want)
		}
	}
}

func TestReplayOnBadVersionStopsUnlessItWasLeftThere(t *testing.T) {
	t.Parallel()
	for _, isWithdrawn := range []bool{false, true} {
		r := newBacklogRig(t, "{}")
		root := r.started(durable)
		r.OK(rig.ReportValue("S1", r.task(root), "5000"))
		r.deployWithHashes("good", 1, "right")
		if isWithdrawn {
			r.withdraw()
		}
		r.ServeBundles("S1", r.w, "bad")
		r.OK(rig.ProcessDied("S1", root))
		if got := r.OK(rig.Call("S1", rig.Next(root, 1), 1)); (got.Stop != "") != isWithdrawn {
			t.Errorf("withdrawn %v: %+v", isWithdrawn, got)
		}
	}
}

func TestCheckpointDoesNotHideBadResult(t *testing.T) {
	t.Parallel()
	for _, makesCall := range []bool{false, true} {
		r := newBacklogRig(t, "{}")
		root := r.started(durable)
		r.OK(rig.ReportValue("S1", r.task(root), "5000"))
		total := query.CheckpointWrite{Name: "total", Value: &state.Value{Data: []byte("5000")}}
		r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: root, Writes: []query.CheckpointWrite{total}})
		r.fail(root)
		r.deployWithHashes("good", 1, "right")
		replay := func(reuse string) *state.Result {
			run := state.ExtractRunID(root)
			r.OK(&repair.RetryRun{Workspace: r.w, Run: run, EndedBy: r.Now, Reuse: reuse, RepeatSteps: true})
			root = rig.Next(root, 1)
			if makesCall {
				r.DurableCall(root, 1, "5000", 0)
			}
			r.OK(rig.ReportValue("S1", root, "5000"))
			return r.Execution(root).Result
		}
		stop := query.StopOf(replay(""))
		if !stop.IsAtBadResult() || replay(stop.Shared).Type != state.ResultValue {
			t.Errorf("with a call: %v: it has not stopped exactly once", makesCall)
		}
	}
}

func TestRecomputeManyResults(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	const count = 10_000
	r := newBacklogRig(t, "{}")
	r.ServeBundles("S1", r.w, "bad")
	root := r.submit(durable)
	callAll := func() (last string) {
		for i := range count {
			last = r.DurableCall(root, int64(i+1), strconv.Itoa(i), 0)
			r.OK(rig.ReportValue("S1", last, "1"))
		}
		return last
	}
	last := callAll()
	r.fail(root)
	r.deployWithHashes("good", 1, "right")
	retry := &repair.RetryRun{Workspace: r.w, Run: state.ExtractRunID(root), EndedBy: r.Now, RepeatSteps: true}
	r.OK(retry)
	r.DurableCall(rig.Next(root, 1), 1, "0", 0)
	stop := r.Execution(rig.Next(root, 1)).Result
	if !strings.Contains(stop.Error.Message, "task (10000 times)") {
		t.Error(stop.Error.Message)
	}
	retry.Accept = query.StopOf(stop).Shared
	r.OK(retry)
	root = rig.Next(root, 2)
	if h := calls.HistoryOf(r.Store.View(), r.Execution(root)); len(h.ChangedCalls) > 0 {
		t.Errorf("the replay owes %d calls", len(h.ChangedCalls))
	}
	if got := callAll(); got != rig.Next(last, 1) {
		t.Errorf("the last call has got %s", got)
	}
}

// Archived runs may need any bad version, so none is forgotten.
func TestOldBadVersionsAreSmall(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	const count = 1000
	const bytesEach = 200
	r := newBacklogRig(t, "{}")
	oldest := r.executionWith("bad")
	for i := range count {
		r.deployWithHashes("good", r.version-1, "right")
		r.deployWithHashes(fmt.Sprint("bad", i), 0, "wrong")
	}
	if _, bad := r.Store.View().BadVersionOf(oldest); bad == nil {
		t.Error("the first bad version is forgotten")
	}
	r.deployWithHashes("good", r.version-1, "right")
	if r.EntrySize > count*bytesEach {
		t.Errorf("after %d rollbacks, another one writes %d bytes", count, r.EntrySize)
	}
}
