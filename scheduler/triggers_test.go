package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

var dropSource = state.Source{Kind: state.SourceFiles, What: []string{"/drop/*"}, Every: 1000}

// triggerRig is a rig with sessions S1 and S2, which both declare trigger m/flow.
type triggerRig struct {
	*rig
	w string
}

func newTriggerRig(t *testing.T, source state.Source) *triggerRig {
	r := &triggerRig{rig: newRig(t)}
	r.w = r.workspace()
	for _, id := range []string{"S1", "S2"} {
		r.ok(&OpenSession{Session: id, Project: "p", Workspace: "w", Node: "node-" + id, NodeName: id, Boot: "1", Slots: 8, Schema: 2, Provides: state.Tags{"node": {id}},
			Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Trigger: source.Digest()}}})
	}
	r.ok(r.registration("m", "flow", &source))
	return r
}

func (r *triggerRig) registration(module, name string, source *state.Source) *RegisterManifests {
	return &RegisterManifests{Workspace: r.w, Modules: []ModuleManifest{{Module: module, Workflows: []WorkflowDefinition{{Name: name, Definition: fmt.Append(nil, source), Trigger: source}}}}}
}

func (r *triggerRig) trigger() *state.Trigger { return r.store.View().Trigger(r.w, "m/flow") }

// pollRequest returns a request that commits the results of a poll that starts now.
func (r *triggerRig) pollRequest(id string, from int, last bool, items ...string) *NoteFound {
	q := &NoteFound{Session: "S1", Name: "m/flow", Look: id, Version: r.trigger().Version, From: from, Last: last}
	for _, item := range items {
		q.Found = append(q.Found, Found{Argument: state.Value{Data: []byte(`"` + item + `"`)}, What: "/drop/" + item})
	}
	if last {
		q.Memory = []state.TriggerStatePart{{Name: "state", Value: state.Value{Data: []byte(`"` + id + `"`)}}}
	}
	return q
}

// runArguments returns the arguments of all runs of a module, sorted.
func (r *triggerRig) runArguments(module string) string {
	var all []string
	v := r.store.View()
	for run := range v.RunsByWorkspace(r.w, 0, "") {
		for _, a := range v.Step(state.StepID{Run: run.ID, Number: 1}).Arguments {
			if run.Module == module {
				all = append(all, strings.Trim(string(a.Data), `"`))
			}
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (r *triggerRig) wantRuns(runs string) {
	r.Helper()
	r.drain()
	if got := r.runArguments("m"); got != runs {
		r.Errorf("run arguments are %q, want %q", got, runs)
	}
	if remaining := slices.Collect(r.store.View().TriggerEvents(r.trigger())); len(remaining) > 0 {
		r.Errorf("%d trigger events remain", len(remaining))
	}
}

func TestRunsAndTriggerStateCommitInOneEntry(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	poll := r.pollRequest("L1", 0, true, "a", "b")
	r.ok(poll)
	if got := r.trigger(); r.runArguments("m") != "a b" || len(got.State) != 1 || got.Started != 2 {
		t.Errorf("after one entry: run arguments are %q, trigger is %+v", r.runArguments("m"), got)
	}
	if labels := r.store.View().Run(r.trigger().History[0].Run).Labels; labels["file"] != "a" || labels["trigger"] != "files" {
		t.Errorf("labels %v", labels)
	}
	r.ok(poll) // a duplicate request
	r.ok(r.pollRequest("L2", 0, true, "c"))
	r.refused(CodeOutdated, poll)
	r.wantRuns("a b c")
}

func TestPollCommitsAtomically(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	first, rest := r.pollRequest("L1", 0, false, "a", "b", "c"), r.pollRequest("L1", 3, true, "d")
	r.ok(first)
	r.ok(first)
	if r.runArguments("m") != "" {
		t.Errorf("runs were started for %q before the poll completed", r.runArguments("m"))
	}
	stalePoll := r.pollRequest("L3", 0, true, "a")
	r.ok(r.pollRequest("L2", 0, false, "a"))
	r.refused(CodeOutdated, rest)
	r.refused(CodeOutdated, r.pollRequest("L2", 2, true, "gap"))
	r.ok(r.pollRequest("L2", 1, true, "b"))
	r.refused(CodeOutdated, stalePoll)
	r.wantRuns("a b")
}

func TestManyTriggerEventsStartInOrderAndCanBeStopped(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	const total = 3000
	for from := 0; from < total; from += 500 {
		var items []string
		for i := range 500 {
			items = append(items, fmt.Sprintf("%04d", from+i))
		}
		r.ok(r.pollRequest("L1", from, from+500 == total, items...))
	}
	r.refused(CodeOutdated, r.pollRequest("L2", 0, true, "early"))
	r.drain()
	if started := r.trigger().Started; started != triggerEventBurst {
		t.Errorf("%d runs were created although none is running yet", started)
	}
	r.ok(&Cancel{Workspace: r.w, Execution: r.trigger().History[0].Run + ":1:1"})
	r.ok(&PauseTrigger{Workspace: r.w, Name: "m/flow"})
	before := r.trigger()
	r.drain()
	if after := r.trigger(); before.Started <= triggerEventBurst || after.Waiting != before.Waiting || int(after.Started)+after.Waiting != total {
		t.Fatalf("%d events were pending when the trigger was paused, now %+v", before.Waiting, after)
	}
	if want := fmt.Sprintf("%04d", before.Started-1); !strings.HasSuffix(r.runArguments("m"), want) {
		t.Errorf("the last run is not for %s", want)
	}
	runs := r.runArguments("m")
	r.ok(&ResetTrigger{Workspace: r.w, Name: "m/flow"})
	r.ok(&PauseTrigger{Workspace: r.w, Name: "m/flow", Resume: true})
	r.wantRuns(runs)
	if r.trigger().State != nil {
		t.Error("the trigger state was not cleared")
	}
}

func TestNewCodeKeepsTriggerState(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	r.ok(r.pollRequest("L1", 0, true, "a"))
	old, other := r.pollRequest("L2", 0, true, "b"), dropSource
	other.Batch = 10
	r.ok(r.registration("m", "flow", nil))
	r.refused(CodeNotFound, &PauseTrigger{Workspace: r.w, Name: "m/flow"})
	r.ok(r.registration("m", "flow", &other))
	r.refused(CodeOutdated, old)
	if got := r.trigger(); !got.Active() || len(got.State) != 1 {
		t.Errorf("%+v", got)
	}
	// A client can register an arbitrary definition, so a node polls only the triggers that its own
	// code declares.
	if candidates, reason, _ := PollCandidates(r.store.View(), r.trigger()); len(candidates) > 0 || !strings.Contains(reason, "do not have the latest code") {
		t.Errorf("%d sessions may poll: %s", len(candidates), reason)
	}
}

func TestNodeLocalPathsPinRunsToNode(t *testing.T) {
	t.Parallel()
	for copied, want := range map[bool]string{false: "S2", true: ""} {
		source := dropSource
		source.Node, source.Requires, source.Copy = "S2", map[string][]string{"node": {"S2"}}, copied
		r := newTriggerRig(t, source)
		if candidates, _, _ := PollCandidates(r.store.View(), r.trigger()); len(candidates) != 1 || candidates[0].ID != "S2" {
			t.Errorf("%d sessions may poll", len(candidates))
		}
		r.ok(r.pollRequest("L1", 0, true, "a"))
		if got := strings.Join(r.store.View().Run(r.trigger().History[0].Run).Requires["node"], ""); got != want {
			t.Errorf("copy=%v: the run requires node %q", copied, got)
		}
		r.ok(&DrainNode{Node: "S2"})
		if _, reason, temporary := PollCandidates(r.store.View(), r.trigger()); !temporary {
			t.Errorf("a drain counts as a failure: %s", reason)
		}
	}
}

func TestFinishedTriggerStartsDownstreamRuns(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	r.markReady("S1", r.w)
	r.ok(r.registration("good", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	r.ok(r.registration("bad", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}, Failed: true}))
	submit := func(o state.Options) string {
		q := submitRun(r.w, r.now)
		q.Options = o
		return r.ok(q).ExecutionID
	}
	fail := func(id string) {
		r.ok(&ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Message: "no"}}})
	}

	root := submit(state.Options{})
	r.ok(reportValue("S1", r.ok(call("S1", root, 1)).ExecutionID, `"of a task"`))
	r.ok(reportValue("S1", root, `"1"`))
	r.ok(reportValue("S1", root, `"1"`))
	r.ok(&Cancel{Workspace: r.w, Execution: submit(state.Options{})})

	cached := state.Options{Cache: &state.Cache{All: true}}
	root = submit(cached)
	submit(cached)
	r.ok(reportValue("S1", root, `"2"`))
	submit(cached)

	retryLimit := 1
	root = submit(state.Options{Retries: &state.Retries{Limit: &retryLimit}})
	fail(root)
	if got := r.runArguments("bad"); got != "" {
		t.Errorf("before the retry: %s", got)
	}
	fail(strings.TrimSuffix(root, "1") + "2")

	r.ok(&PauseTrigger{Workspace: r.w, Name: "good/next"})
	r.ok(reportValue("S1", submit(state.Options{}), `"paused"`))
	if got := r.runArguments("good"); got != "1 2 2 2" {
		t.Errorf("after successes: %s", got)
	}
	if got, want := r.runArguments("bad"), `{"items":["run","`+state.ExtractRunID(root)+`","workflow","m/flow","error","E: no"],"type":"dict"}`; got != want {
		t.Errorf("after failures: %s, want %s", got, want)
	}
	r.refused(CodeBadRequest, r.registration("m", "flow", &state.Source{Kind: state.SourceFinished, What: []string{"bad/next"}}))
}

func TestPollErrorRaisesAlert(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	r.ok(&PutAlert{Workspace: r.w, Name: "ops", On: []string{AlertMissed}, To: []byte("to")})
	r.ok(&NotePollError{Workspace: r.w, Name: "m/flow", Trouble: "the folder is gone"})
	for range 2 {
		r.now += 60_000
		r.ok(&EvaluateAlerts{})
	}
	notifications := slices.Collect(r.store.View().Notifications())
	if len(notifications) != 1 || !strings.Contains(string(notifications[0].Content), "trigger m/flow cannot poll: the folder is gone") {
		t.Errorf("%d notifications", len(notifications))
	}
}

func TestUnfinishedPollsDoNotPileUp(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	for _, id := range []string{"L1", "L2", "L3"} {
		r.ok(r.pollRequest(id, 0, false, "a", "b"))
	}
	if n := len(slices.Collect(r.store.View().AllTriggerEvents(r.w))); n != 2 {
		t.Errorf("%d trigger events", n)
	}
	r.ok(r.pollRequest("L4", 0, true, slices.Repeat([]string{"a"}, triggerEventBurst+1)...)) // some are still pending when the workspace is archived
	r.ok(&ArchiveWorkspace{Workspace: r.w})
	r.drain()
	if n := len(slices.Collect(r.store.View().AllTriggerEvents(r.w))); n != 0 || r.trigger() != nil {
		t.Errorf("the archived workspace has %d trigger events, and trigger %v", n, r.trigger())
	}
}

func TestLargeResultStartsAllDownstreamRuns(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	r.markReady("S1", r.w)
	for _, module := range []string{"a", "b", "c"} {
		r.ok(r.registration(module, "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	}
	result := reportValue("S1", r.ok(submitRun(r.w, r.now)).ExecutionID, `"large"`)
	result.Result.Value.References = slices.Repeat([]state.Reference{{Kind: "fragment", BlobKey: strings.Repeat("ab", 32)}}, 2000)
	r.ok(result)
	r.drain()
	if got := r.runArguments("a") + r.runArguments("b") + r.runArguments("c"); got != "largelargelarge" {
		t.Errorf("run arguments are %q", got)
	}
}

// A node registers its modules one by one, so the cycle is not refused. The cycle starts no runs
// while it exists.
func TestTriggerCycleFromNodeStartsNothing(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	r.markReady("S1", r.w)
	r.ok(r.registration("a", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	backEdge := r.registration("m", "flow", &state.Source{Kind: state.SourceFinished, What: []string{"a/next"}})
	backEdge.Session = "S1"
	r.ok(backEdge)
	r.ok(reportValue("S1", r.ok(submitRun(r.w, r.now)).ExecutionID, `"1"`))
	if reason := TriggerCycle(r.store.View(), r.trigger()); r.runArguments("a") != "" || !strings.HasSuffix(reason, "m/flow after a/next after m/flow") {
		t.Errorf("run arguments are %q, reason is %q", r.runArguments("a"), reason)
	}
}

func TestManualResultFiresTriggerOnce(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	r.markReady("S1", r.w)
	r.ok(r.registration("a", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	r.ok(&RepairStep{RequestID: ulidAt(r.now), Workspace: r.w, Step: r.ok(submitRun(r.w, r.now)).StepID, Result: &state.Value{Data: []byte("1")}})
	if got := r.runArguments("a"); got != "1" {
		t.Errorf("run arguments are %q", got)
	}
}

func TestTriggerFilesQuota(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	for i, percent := range []int{79, 80, 10} {
		poll := r.pollRequest(fmt.Sprint(i), 0, true)
		poll.Files = state.MaxTriggerFiles / 100 * percent
		r.ok(poll)
		quotas := Quotas(r.store.View(), r.w, QuotaWarningPercent)
		if warns := len(quotas) == 1 && quotas[0].LargestConsumer(r.store.View()).Name == "m/flow"; warns != (percent == 80) {
			t.Errorf("at %d%%, the reported quotas are %+v", percent, quotas)
		}
	}
}
