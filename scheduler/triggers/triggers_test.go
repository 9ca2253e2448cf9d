package triggers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func wantRuns(r *rig.TriggerRig, runs string) {
	r.Helper()
	r.Drain()
	if got := r.RunArguments("m"); got != runs {
		r.Errorf("run arguments are %q, want %q", got, runs)
	}
	if remaining := slices.Collect(r.Store.View().TriggerEvents(r.Trigger())); len(remaining) > 0 {
		r.Errorf("%d trigger events remain", len(remaining))
	}
}

func TestRunsAndTriggerStateCommitInOneEntry(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	poll := r.PollRequest("L1", 0, true, "a", "b")
	r.OK(poll)
	if got := r.Trigger(); r.RunArguments("m") != "a b" || len(got.State) != 1 || got.Started != 2 {
		t.Errorf("after one entry: run arguments are %q, trigger is %+v", r.RunArguments("m"), got)
	}
	if labels := r.Store.View().Run(r.Trigger().History[0].Run).Labels; labels["file"] != "a" || labels["trigger"] != "files" {
		t.Errorf("labels %v", labels)
	}
	r.OK(poll) // a duplicate request
	r.OK(r.PollRequest("L2", 0, true, "c"))
	r.Refused(triggers.CodeOutdated, poll)
	wantRuns(r, "a b c")
}

func TestPollCommitsAtomically(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	first, rest := r.PollRequest("L1", 0, false, "a", "b", "c"), r.PollRequest("L1", 3, true, "d")
	r.OK(first)
	r.OK(first)
	if r.RunArguments("m") != "" {
		t.Errorf("runs were started for %q before the poll completed", r.RunArguments("m"))
	}
	stalePoll := r.PollRequest("L3", 0, true, "a")
	r.OK(r.PollRequest("L2", 0, false, "a"))
	r.Refused(triggers.CodeOutdated, rest)
	r.Refused(triggers.CodeOutdated, r.PollRequest("L2", 2, true, "gap"))
	r.OK(r.PollRequest("L2", 1, true, "b"))
	r.Refused(triggers.CodeOutdated, stalePoll)
	wantRuns(r, "a b")
}

func TestManyTriggerEventsStartInOrderAndCanBeStopped(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	const total = 3000
	for from := 0; from < total; from += 500 {
		var items []string
		for i := range 500 {
			items = append(items, fmt.Sprintf("%04d", from+i))
		}
		r.OK(r.PollRequest("L1", from, from+500 == total, items...))
	}
	r.Refused(triggers.CodeOutdated, r.PollRequest("L2", 0, true, "early"))
	r.Drain()
	if started := r.Trigger().Started; started != triggers.TriggerEventBurst {
		t.Errorf("%d runs were created although none is running yet", started)
	}
	r.OK(&runs.Cancel{Workspace: r.W, Execution: r.Trigger().History[0].Run + ":1:1"})
	r.OK(&triggers.PauseTrigger{Workspace: r.W, Name: "m/flow"})
	before := r.Trigger()
	r.Drain()
	if after := r.Trigger(); before.Started <= triggers.TriggerEventBurst || after.Waiting != before.Waiting || int(after.Started)+after.Waiting != total {
		t.Fatalf("%d events were pending when the trigger was paused, now %+v", before.Waiting, after)
	}
	if want := fmt.Sprintf("%04d", before.Started-1); !strings.HasSuffix(r.RunArguments("m"), want) {
		t.Errorf("the last run is not for %s", want)
	}
	runs := r.RunArguments("m")
	r.OK(&triggers.ResetTrigger{Workspace: r.W, Name: "m/flow"})
	r.OK(&triggers.PauseTrigger{Workspace: r.W, Name: "m/flow", Resume: true})
	wantRuns(r, runs)
	if r.Trigger().State != nil {
		t.Error("the trigger state was not cleared")
	}
}

func TestNewCodeKeepsTriggerState(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.OK(r.PollRequest("L1", 0, true, "a"))
	old, other := r.PollRequest("L2", 0, true, "b"), rig.DropSource
	other.Batch = 10
	r.OK(r.Registration("m", "flow", nil))
	r.Refused(core.CodeNotFound, &triggers.PauseTrigger{Workspace: r.W, Name: "m/flow"})
	r.OK(r.Registration("m", "flow", &other))
	r.Refused(triggers.CodeOutdated, old)
	if got := r.Trigger(); !got.Active() || len(got.State) != 1 {
		t.Errorf("%+v", got)
	}
	// A client can register an arbitrary definition, so a node polls only the triggers that its own
	// code declares.
	if candidates, reason, _ := triggers.PollCandidates(r.Store.View(), r.Trigger()); len(candidates) > 0 || !strings.Contains(reason, "do not have the latest code") {
		t.Errorf("%d sessions may poll: %s", len(candidates), reason)
	}
}

func TestNodeLocalPathsPinRunsToNode(t *testing.T) {
	t.Parallel()
	for copied, want := range map[bool]string{false: "S2", true: ""} {
		source := rig.DropSource
		source.Node, source.Requires, source.Copy = "S2", map[string][]string{"node": {"S2"}}, copied
		r := rig.NewTriggerRig(t, source)
		if candidates, _, _ := triggers.PollCandidates(r.Store.View(), r.Trigger()); len(candidates) != 1 || candidates[0].ID != "S2" {
			t.Errorf("%d sessions may poll", len(candidates))
		}
		r.OK(r.PollRequest("L1", 0, true, "a"))
		if got := strings.Join(r.Store.View().Run(r.Trigger().History[0].Run).Requires["node"], ""); got != want {
			t.Errorf("copy=%v: the run requires node %q", copied, got)
		}
		r.OK(&membership.DrainNode{Node: "S2"})
		if _, reason, temporary := triggers.PollCandidates(r.Store.View(), r.Trigger()); !temporary {
			t.Errorf("a drain counts as a failure: %s", reason)
		}
	}
}

func TestFinishedTriggerStartsDownstreamRuns(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.MarkReady("S1", r.W)
	r.OK(r.Registration("good", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	r.OK(r.Registration("bad", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}, Failed: true}))
	submit := func(o state.Options) string {
		q := rig.SubmitRun(r.W, r.Now)
		q.Options = o
		return r.OK(q).ExecutionID
	}
	fail := func(id string) {
		r.OK(&executions.ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Message: "no"}}})
	}

	root := submit(state.Options{})
	r.OK(rig.ReportValue("S1", r.OK(rig.Call("S1", root, 1)).ExecutionID, `"of a task"`))
	r.OK(rig.ReportValue("S1", root, `"1"`))
	r.OK(rig.ReportValue("S1", root, `"1"`))
	r.OK(&runs.Cancel{Workspace: r.W, Execution: submit(state.Options{})})

	cached := state.Options{Cache: &state.Cache{All: true}}
	root = submit(cached)
	submit(cached)
	r.OK(rig.ReportValue("S1", root, `"2"`))
	submit(cached)

	retryLimit := 1
	root = submit(state.Options{Retries: &state.Retries{Limit: &retryLimit}})
	fail(root)
	if got := r.RunArguments("bad"); got != "" {
		t.Errorf("before the retry: %s", got)
	}
	fail(strings.TrimSuffix(root, "1") + "2")

	r.OK(&triggers.PauseTrigger{Workspace: r.W, Name: "good/next"})
	r.OK(rig.ReportValue("S1", submit(state.Options{}), `"paused"`))
	if got := r.RunArguments("good"); got != "1 2 2 2" {
		t.Errorf("after successes: %s", got)
	}
	if got, want := r.RunArguments("bad"), `{"items":["run","`+state.ExtractRunID(root)+`","workflow","m/flow","error","E: no"],"type":"dict"}`; got != want {
		t.Errorf("after failures: %s, want %s", got, want)
	}
	r.Refused(core.CodeBadRequest, r.Registration("m", "flow", &state.Source{Kind: state.SourceFinished, What: []string{"bad/next"}}))
}

func TestPausedFinishedTriggerKeepsEventsOnceActive(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.MarkReady("S1", r.W)
	source := &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}, Name: "next"}
	registration := r.Registration("down", "next", source)
	registration.PauseSchedules = true
	r.OK(registration)
	finish := func(result string, references int) (run string) {
		root := r.OK(rig.SubmitRun(r.W, r.Now)).ExecutionID
		q := rig.ReportValue("S1", root, result)
		fragment := state.Reference{Kind: "fragment", BlobKey: strings.Repeat("ab", 32)}
		q.Result.Value.References = slices.Repeat([]state.Reference{fragment}, references)
		r.OK(q)
		return state.ExtractRunID(root)
	}
	finish(`"never active"`, 0)
	r.OK(&triggers.PauseTrigger{Workspace: r.W, Name: "down/next", Resume: true})
	r.OK(&triggers.PauseTrigger{Workspace: r.W, Name: "down/next"})
	small := finish(`"small"`, 0)
	r.OK(r.Registration("down", "renamed", source))
	large := finish(`"large"`, 100)
	isPackable := func(run string) bool { return packs.Packable(r.Store.View(), run, r.Now+1, nil) }
	if got := r.RunArguments("down"); got != "" || !isPackable(small) || isPackable(large) {
		t.Errorf("during the pause: runs %q, archivable: small %t, large %t", got, isPackable(small), isPackable(large))
	}
	r.OK(&triggers.PauseTrigger{Workspace: r.W, Name: "down/renamed", Resume: true})
	if got := r.RunArguments("down"); got != "large small" || !isPackable(large) {
		t.Errorf("after the pause: runs %q, archivable: %t", got, isPackable(large))
	}
}

func TestPollErrorRaisesAlert(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.OK(&alerts.PutAlert{Workspace: r.W, Name: "ops", On: []string{alerts.AlertMissed}, To: []byte("to")})
	r.OK(&triggers.NotePollError{Workspace: r.W, Name: "m/flow", Trouble: "the folder is gone"})
	for range 2 {
		r.Now += 60_000
		r.OK(&alerts.EvaluateAlerts{})
	}
	notifications := slices.Collect(r.Store.View().Notifications())
	if len(notifications) != 1 || !strings.Contains(string(notifications[0].Content), "trigger m/flow cannot poll: the folder is gone") {
		t.Errorf("%d notifications", len(notifications))
	}
}

func TestUnfinishedPollsDoNotPileUp(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	for _, id := range []string{"L1", "L2", "L3"} {
		r.OK(r.PollRequest(id, 0, false, "a", "b"))
	}
	if n := len(slices.Collect(r.Store.View().AllTriggerEvents(r.W))); n != 2 {
		t.Errorf("%d trigger events", n)
	}
	r.OK(r.PollRequest("L4", 0, true, slices.Repeat([]string{"a"}, triggers.TriggerEventBurst+1)...)) // some are still pending when the workspace is archived
	r.OK(&workspaces.ArchiveWorkspace{Workspace: r.W})
	r.Drain()
	if n := len(slices.Collect(r.Store.View().AllTriggerEvents(r.W))); n != 0 || r.Trigger() != nil {
		t.Errorf("the archived workspace has %d trigger events, and trigger %v", n, r.Trigger())
	}
}

func TestLargeResultStartsAllDownstreamRuns(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.MarkReady("S1", r.W)
	for _, module := range []string{"a", "b", "c"} {
		r.OK(r.Registration(module, "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	}
	result := rig.ReportValue("S1", r.OK(rig.SubmitRun(r.W, r.Now)).ExecutionID, `"large"`)
	result.Result.Value.References = slices.Repeat([]state.Reference{{Kind: "fragment", BlobKey: strings.Repeat("ab", 32)}}, 2000)
	r.OK(result)
	r.Drain()
	if got := r.RunArguments("a") + r.RunArguments("b") + r.RunArguments("c"); got != "largelargelarge" {
		t.Errorf("run arguments are %q", got)
	}
}

// A node registers its modules one by one, so the cycle is not refused. The cycle starts no runs
// while it exists.
func TestTriggerCycleFromNodeStartsNothing(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.MarkReady("S1", r.W)
	r.OK(r.Registration("a", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	backEdge := r.Registration("m", "flow", &state.Source{Kind: state.SourceFinished, What: []string{"a/next"}})
	backEdge.Session = "S1"
	r.OK(backEdge)
	r.OK(rig.ReportValue("S1", r.OK(rig.SubmitRun(r.W, r.Now)).ExecutionID, `"1"`))
	if reason := triggers.TriggerCycle(r.Store.View(), r.Trigger()); r.RunArguments("a") != "" || !strings.HasSuffix(reason, "m/flow after a/next after m/flow") {
		t.Errorf("run arguments are %q, reason is %q", r.RunArguments("a"), reason)
	}
}

func TestManualResultFiresTriggerOnce(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.MarkReady("S1", r.W)
	r.OK(r.Registration("a", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	r.OK(&repair.RepairStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.W, Step: r.OK(rig.SubmitRun(r.W, r.Now)).StepID, Result: &state.Value{Data: []byte("1")}})
	if got := r.RunArguments("a"); got != "1" {
		t.Errorf("run arguments are %q", got)
	}
}

func TestTriggerFilesQuota(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	for i, percent := range []int{79, 80, 10} {
		poll := r.PollRequest(fmt.Sprint(i), 0, true)
		poll.Files = state.MaxTriggerFiles / 100 * percent
		r.OK(poll)
		quotas := quotas.Quotas(r.Store.View(), r.W, quotas.QuotaWarningPercent)
		if warns := len(quotas) == 1 && quotas[0].LargestConsumer(r.Store.View()).Name == "m/flow"; warns != (percent == 80) {
			t.Errorf("at %d%%, the reported quotas are %+v", percent, quotas)
		}
	}
}

func TestTriggerRunsStartInEventOrder(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	var items []string
	for i := range 2 * triggers.TriggerEventChunk {
		items = append(items, fmt.Sprint(i))
	}
	r.OK(r.PollRequest("L1", 0, true, items...))
	r.Drain()
	r.MarkReady("S1", r.W)
	r.Soft.Sessions["S1"] = query.SoftSession{Serves: r.Soft.Sessions["S1"].Serves, Running: 7} // one free slot
	for _, want := range items {
		r.Step()
		if e := r.Execution(r.Last.Events[0].Execution.String()); r.Store.View().Run(e.Run).Labels["file"] != want {
			t.Fatalf("started the run for %v, want %s", r.Store.View().Run(e.Run).Labels, want)
		}
	}
}
