package operations

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/monitoring"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	schedruns "github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/google/go-cmp/cmp"
)

func TestOverview(t *testing.T) {
	t.Parallel()
	m, s, w, names := apitest.NodeWithRuns(t)
	m.Submit(w, "shop", "unknown")
	doc := apitest.GetOverview(t, s, w)
	var got []string
	for _, g := range doc.Failing {
		got = append(got, fmt.Sprintf("failing: %s, %d, %s", names[g.Run.RunID], g.Count, g.Run.Error))
	}
	for _, g := range doc.Queued {
		got = append(got, fmt.Sprintf("queued: %s, %d, %.17s", names[g.Run.RunID], g.Count, g.Reason))
	}
	for _, r := range doc.Running {
		got = append(got, fmt.Sprintf("running: %s on %v", names[r.Run.RunID], r.Nodes))
	}
	for _, q := range doc.Questions {
		got = append(got, fmt.Sprintf("question: %s, %s", names[q.Run.RunID], q.Text))
	}
	want := []string{"failing: broken, 1, OutOfStock: no tea", "queued: queued, 2, unknown is queued", "running: running on [alpha]", "question: waiting, Ship it?"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(map[string]int{"completed": 1, "failed": 1, "cancelled": 1, "waiting": 1, "running": 1, "queued": 2}, doc.LastDay); diff != "" || !doc.HasRuns {
		t.Error(doc.HasRuns, diff)
	}
	m.Finish("s1", m.Submit(w, "sales", "forecast").ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
	if doc := apitest.GetOverview(t, s, w); doc.FailingCount != 0 {
		t.Errorf("still failing after a successful run: %+v", doc.Failing)
	}
}

func TestOverviewListsStepsThatOutliveTheirWorkflow(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"), apitest.TaskTarget("m", "task"))
	root := m.Submit(w, "m", "flow").ExecutionID
	child := m.Must(&calls.SubmitStep{Session: "s1", Parent: root, Number: 1, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
	success := state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}}
	m.Finish("s1", root, success)
	if r := apitest.GetOverview(t, s, w).Running; len(r) != 1 || r[0].Run.Status != runs.StatusCompleted || len(r[0].Nodes) != 1 {
		t.Errorf("want the completed run with its node, got %+v", r)
	}
	m.Finish("s1", child, success)
	if r := apitest.GetOverview(t, s, w).Running; len(r) != 0 {
		t.Errorf("want nothing, got %+v", r)
	}
}

func TestOverviewExplainsBlockedCall(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"))
	root := m.Submit(w, "m", "flow").ExecutionID
	child := m.Must(&calls.SubmitStep{Session: "s1", Parent: root, Number: 1, Module: "m", Target: "fit", Type: state.TypeTask}).ExecutionID
	m.Must(&calls.AddDependency{Session: "s1", Execution: root, On: []string{child}})
	if r := apitest.GetOverview(t, s, w).Running; len(r) != 1 || !strings.HasPrefix(r[0].Reason, "fit is queued: ") {
		t.Errorf("want the reason why fit is queued, got %+v", r)
	}
}

func TestOverviewRecovery(t *testing.T) {
	t.Parallel()
	now := time.Now().UnixMilli()
	run := func(hoursAgo int64, outcome state.ResultType, schedule string) archive.Run {
		at := now - hoursAgo*runs.Hour
		return archive.Run{Run: fmt.Sprint("R", hoursAgo), Module: "m", Target: "flow", CreatedAt: at, CompletedAt: at + 1, Outcome: outcome.String(),
			RunPreview: archive.RunPreview{Schedule: schedule}}
	}
	const ok, failed = state.ResultValue, state.ResultError
	rerun := run(5, failed, "")
	rerun.RerunAt, rerun.CompletedAt = now-runs.Hour, now-runs.Hour+1
	endedNow := func(r archive.Run) archive.Run { r.CompletedAt = now; return r }
	event := func(hoursAgo int64, outcome state.ResultType, path string) archive.Run {
		r := run(hoursAgo, outcome, "")
		r.Arguments, r.Labels = path, state.Labels{"trigger": "files", "file": path[strings.LastIndex(path, "/")+1:]}
		return r
	}
	delivery := func(hoursAgo int64, outcome state.ResultType, arguments string) archive.Run {
		r := run(hoursAgo, outcome, "")
		r.Arguments, r.By = arguments, triggers.WebhookCreator("paid")
		return r
	}
	job := func(r archive.Run, arguments uint64) archive.Run { // the others are from older versions
		r.Job = archive.Job{ArgumentsHash: arguments, Tries: []archive.Try{{DueAt: r.CreatedAt}}}
		if r.Outcome == failed.String() {
			r.Failure = &archive.Failure{ErrorKey: query.ErrorKey{Type: "OSError"}}
		}
		return r
	}
	childRun := event(2, failed, "a.csv")
	childRun.Parent = "R0"
	for name, c := range map[string]struct {
		runs []archive.Run
		want string // the latest run and the size of each group
	}{
		"other arguments":                            {[]archive.Run{job(run(1, ok, ""), 1), job(run(2, failed, ""), 2)}, "R2×1 "},
		"the same arguments":                         {[]archive.Run{job(run(1, ok, ""), 1), job(run(2, failed, ""), 1)}, ""},
		"the same arguments earlier":                 {[]archive.Run{job(run(3, ok, ""), 1), job(run(2, failed, ""), 1)}, "R2×1 "},
		"an old job":                                 {[]archive.Run{job(run(900, failed, ""), 1)}, "R900×1 "},
		"a schedule with new arguments":              {[]archive.Run{job(run(1, ok, "a"), 1), job(run(2, failed, "a"), 2)}, ""},
		"a corrected file":                           {[]archive.Run{job(event(1, ok, "a.csv"), 1), job(event(2, failed, "a.csv"), 2)}, ""},
		"an equal delivery":                          {[]archive.Run{job(delivery(1, ok, "1"), 1), job(delivery(2, failed, "1"), 1)}, "R2×1 "},
		"no runs":                                    {nil, ""},
		"failures since the last success":            {[]archive.Run{run(2, failed, ""), run(4, failed, ""), run(1, state.ResultAbandoned, ""), run(3, ok, "")}, "R1×2 "},
		"recovered":                                  {[]archive.Run{run(1, ok, ""), run(2, failed, "")}, ""},
		"a cancelled run does not count as recovery": {[]archive.Run{run(1, state.ResultCancelled, ""), run(2, failed, "")}, "R2×1 "},
		"schedules recover separately":               {[]archive.Run{run(1, ok, "a"), run(2, ok, ""), run(3, failed, "b"), run(4, failed, "a")}, "R3×1 "},
		"a schedule recovers its workflow":           {[]archive.Run{run(1, ok, "a"), run(2, failed, "")}, ""},
		"a deleted schedule":                         {[]archive.Run{run(1, ok, ""), run(2, failed, "deleted")}, ""},
		"an old one-off failure":                     {[]archive.Run{run(8*24, failed, "")}, ""},
		"a rerun failed again":                       {[]archive.Run{run(3, ok, ""), rerun}, "R5×1 "},
		"a slow failure":                             {[]archive.Run{run(2, ok, ""), endedNow(run(3, failed, ""))}, "R3×1 "},
		"a slow success":                             {[]archive.Run{run(2, failed, ""), endedNow(run(3, ok, ""))}, "R2×1 "},
		"an old run failed today":                    {[]archive.Run{endedNow(run(200, failed, ""))}, "R200×1 "},
		"another file succeeded":                     {[]archive.Run{event(1, ok, "b.csv"), event(2, ok, "x/a.csv"), event(3, failed, "a.csv")}, "R3×1 "},
		"one of the files succeeded":                 {[]archive.Run{event(1, ok, "a.csv"), event(2, failed, "a.csv"), event(3, failed, "b.csv")}, "R3×1 "},
		"an old file":                                {[]archive.Run{event(8*24, failed, "a.csv")}, ""},
		"a child run with a file label":              {[]archive.Run{run(1, ok, ""), childRun}, ""},
		"another delivery succeeded":                 {[]archive.Run{delivery(1, ok, "1"), delivery(2, failed, "2"), delivery(3, failed, "3")}, "R2×2 "},
		"deliveries without arguments":               {[]archive.Run{delivery(1, ok, ""), delivery(2, failed, "")}, ""},
		"sources are separate":                       {[]archive.Run{run(1, failed, ""), delivery(2, failed, "2"), event(3, failed, "a.csv")}, "R1×1 R2×1 R3×1 "},
	} {
		m := apitest.NewMemoryNode(t)
		s, w := m.Server(nil)
		m.Register(w, "m", map[string]apitype.Definition{"flow": {}})
		for _, schedule := range []string{"a", "b"} {
			m.Must(&schedules.PutSchedule{Workspace: w, Name: schedule, Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@yearly"}})
		}
		m.Archive.Runs = c.runs
		m.PutPack(w)
		got := ""
		for _, g := range apitest.GetOverview(t, s, w).Failing {
			got += fmt.Sprintf("%s×%d ", g.Run.RunID, g.Count)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The failure of a monthly schedule is reported for longer than that of a one-off run.
func TestOverviewKeepsOldScheduleFailure(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	start := time.Now().UnixMilli() - 40*24*runs.Hour
	m.Now = func() int64 { return start }
	s, w := m.Server(nil)
	m.Register(w, "m", map[string]apitype.Definition{"flow": {}})
	m.Must(&schedules.PutSchedule{Workspace: w, Name: "monthly", Create: true, Plan: state.Plan{Module: "m", Target: "flow", Every: 30 * 24 * runs.Hour}})
	start = m.Store.View().Schedule(w, "monthly").Due
	m.Submit(w, "m", "other") // any request lets the schedule fire
	m.Archive.Runs = []archive.Run{{Run: "Rold", Module: "m", Target: "flow", CreatedAt: start + runs.Hour, CompletedAt: start + runs.Hour, Outcome: "error", RunPreview: archive.RunPreview{Schedule: "monthly"}}}
	m.PutPack(w)
	if doc := apitest.GetOverview(t, s, w); len(doc.Failing) != 1 || doc.Failing[0].Run.RunID != "Rold" {
		t.Errorf("want the archived failure, got %+v", doc.Failing)
	}
}

func TestOverviewSlowRunsAndLimits(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	start := time.Now().UnixMilli() - runs.Hour
	m.Now = func() int64 { start++; return start } // gives each run a unique request ID
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "quick"), apitest.WorkflowTarget("m", "long"))
	m.Submit(w, "m", "long")
	first := m.Submit(w, "m", "quick") // only its rerun is slow
	m.Finish("s1", first.ExecutionID, state.Result{Type: state.ResultError, Error: &state.Error{Type: "OSError"}})
	m.Must(&schedruns.RerunStep{RequestID: apitest.RequestIDAt(m.Now()), Workspace: w, Step: first.RunID + ":1"})
	for i := range 10 {
		run := archive.Run{Module: "m", Target: "quick", CreatedAt: start - runs.Hour, CompletedAt: start - runs.Hour + 1000, Outcome: state.ResultValue.String()}
		if i%2 == 0 {
			run.Target, run.CompletedAt = "long", start
		}
		m.Archive.Runs = append(m.Archive.Runs, run)
	}
	m.PutPack(w)
	for i := range monitoring.MaxOverviewEntries + 1 {
		m.Submit(w, "m", fmt.Sprint("unserved", i))
	}
	doc := apitest.GetOverview(t, s, w)
	if r := doc.Running; len(r) != 2 || r[0].Run.Target != "quick" || r[0].MedianMs != 1000 || r[1].MedianMs != 0 {
		t.Errorf("want only quick to be slow, got %+v", r)
	}
	if doc.Truncated || len(doc.Queued) != monitoring.MaxOverviewEntries || doc.QueuedCount != monitoring.MaxOverviewEntries+1 {
		t.Errorf("truncated: %t, %d of %d queues", doc.Truncated, len(doc.Queued), doc.QueuedCount)
	}
}

func TestHealthReportsStuckRun(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	start := time.Now().UnixMilli() - runs.Hour
	m.Now = func() int64 { return start }
	s, w := m.Server(nil)
	m.Nodes.Doc.Quorum = true
	id := m.Submit(w, "m", "unserved").RunID
	var report health.Report
	resp := apitest.DoRequest(s, "GET", "/api/health", "")
	if err := json.Unmarshal(resp.Body.Bytes(), &report); err != nil || resp.Code != 200 || report.Healthy {
		t.Fatalf("%d %s", resp.Code, resp.Body)
	}
	for _, check := range report.Checks {
		if check.Name == "runs" && len(check.Findings) == 1 && check.Findings[0].Subject.RunID == id {
			return
		}
	}
	t.Errorf("run %s is not reported: %s", id, resp.Body)
}

func TestOverviewScansArchiveOnlyAfterChange(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	now := time.Now().UnixMilli()
	m.Archive.Runs = []archive.Run{{Run: "R1", CreatedAt: now, CompletedAt: now, Outcome: "error"}}
	m.PutPack(w)
	m.PutRow(&state.Pack{ID: "P1", Workspace: w, BlobKey: "damaged", Runs: "R2\n"})
	for range 3 {
		if doc := apitest.GetOverview(t, s, w); doc.ArchiveError == "" || doc.FailingCount != 1 || doc.LastDay[runs.StatusFailed] != 1 {
			t.Errorf("want the readable run and an error, got %+v", doc)
		}
	}
	m.PutRow(&state.Pack{ID: "P1", Workspace: w, Removed: "R2\n"})
	m.PutRow(&state.Pack{ID: "P2", Workspace: w, BlobKey: "key", Runs: "R3\n"})
	before := m.Archive.Scans.Load()
	for range 3 {
		if doc := apitest.GetOverview(t, s, w); doc.ArchiveError != "" {
			t.Errorf("the outdated error %q is reported", doc.ArchiveError)
		}
	}
	if scans := m.Archive.Scans.Load() - before; scans != 1 {
		t.Errorf("the archive was scanned %d times, want once", scans)
	}
}

func TestOverviewSeparatesQueuedSchedules(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t)
	s, w := m.Server(nil)
	m.Register(w, "m", map[string]apitype.Definition{"flow": {}})
	for _, name := range []string{"a", "b"} {
		m.Must(&schedules.PutSchedule{Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@yearly"}})
		m.Must(&schedules.RunSchedule{RequestID: apitest.RequestIDAt(m.Now()), Workspace: w, Name: name})
	}
	if q := apitest.GetOverview(t, s, w).Queued; len(q) != 2 || q[0].Run.Schedule == q[1].Run.Schedule {
		t.Errorf("want an entry for each schedule, got %+v", q)
	}
}

func TestOverviewReportsScheduleThatCaughtUp(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	skippedAt := time.Now().UnixMilli() - 2*runs.Hour
	for name, at := range map[string]int64{"earlier": skippedAt - runs.Hour, "later": skippedAt + runs.Hour} {
		m.PutRow(&state.Schedule{Workspace: w, Name: name, Paused: true, Plan: state.Plan{Module: "m", Target: "flow"}, History: []state.Outcome{{At: skippedAt}}})
		m.Archive.Runs = append(m.Archive.Runs, archive.Run{Module: "m", Target: "flow", CreatedAt: at, CompletedAt: at, Outcome: state.ResultValue.String(),
			RunPreview: archive.RunPreview{Schedule: name}})
	}
	m.PutPack(w)
	if got := apitest.GetOverview(t, s, w).CaughtUp; !slices.Equal(got, []string{"later"}) {
		t.Errorf("got %q, want only the schedule that succeeded later", got)
	}
}

// A step that is rerun in a derived workspace asks its questions there.
func TestOverviewHidesRunOfBaseWorkspace(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t)
	s, w := m.Server(nil)
	run := m.Submit(w, "shop", "payroll", state.Value{Data: []byte(`"salaries"`)}).RunID
	dev := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "dev", Base: w}).WorkspaceID
	m.Must(&sessions.OpenSession{Session: "s1", Project: "default", Workspace: "dev", Node: "n1", NodeName: "alpha", Boot: "1", Slots: 1,
		Targets: []state.DeclaredTarget{apitest.WorkflowTarget("shop", "payroll")}, Schema: m.Store.View().Schema()})
	m.Soft.Sessions["s1"] = query.SoftSession{Serves: map[state.Class]bool{{Workspace: dev, Module: "shop", Target: "payroll", Type: state.TypeWorkflow}: true}}
	execution := m.Must(&schedruns.RerunStep{RequestID: apitest.RequestIDAt(m.Now()), Workspace: dev, Step: run + ":1"}).ExecutionID
	input := m.Must(&calls.SubmitInput{Session: "s1", Execution: execution, Number: 1, Template: "Pay?"}).InputID
	m.Must(&calls.AddDependency{Session: "s1", Execution: execution, On: []string{input}})
	if q := apitest.GetOverview(t, s, dev).Questions; len(q) != 1 || !cmp.Equal(q[0].Run, apitype.RunSummary{RunID: run}) {
		t.Errorf("want a question with only the ID of its run, got %+v", q)
	}
}

// The same cause in another workspace must not hide a stuck run.
func TestDiagnosticsListStuckRunsOfEachWorkspace(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	start := time.Now().UnixMilli() - runs.Hour
	m.Now = func() int64 { start++; return start }
	s, w := m.Server(nil)
	other := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "other"}).WorkspaceID
	for i := range 25 {
		m.Submit(w, "m", fmt.Sprint("unserved", i))
		m.Submit(other, "m", fmt.Sprint("unserved", i))
	}
	counts := map[string]int{}
	for _, run := range apitest.DecodeReply[apitype.Diagnostics](t, apitest.DoRequest(s, "GET", "/api/diagnostics", "")).Stuck {
		counts[run.Workspace]++
	}
	if counts["default"] == 0 || counts["default"] != counts["other"] {
		t.Errorf("stuck runs by workspace: %v", counts)
	}
}

// A refused request counts as a webhook failure only if the sender was authenticated.
func TestWebhookRejection(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	at := time.Now().UnixMilli()
	m.Now = func() int64 { return at }
	s, w := m.Server(nil)
	m.Register(w, "m", map[string]apitype.Definition{"flow": {}})
	hook := m.Must(&triggers.AddWebhook{Workspace: w, Name: "paid", Sealed: m.Secrets.Seal(w, automation.WebhookSecretName("paid"), "secret"),
		Terms: state.WebhookConfig{Module: "m", Target: "flow", PerMinute: 1, MaxSize: 1}}).Webhook
	wantReason := ""
	for _, authenticated := range []bool{false, true, true, false} {
		at += 60_000
		reason := "wrong secret"
		if authenticated {
			reason, wantReason = "no body", "no body"
		}
		m.Must(&triggers.NoteRefusal{Webhook: hook, Why: reason, Proven: authenticated})
		doc := apitest.DecodeReply[[]apitype.Webhook](t, apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/webhooks", ""))[0]
		if doc.Rejection != wantReason || (doc.RejectedAt == at) != authenticated {
			t.Errorf("authenticated: %t, rejected at %d: %q", authenticated, doc.RejectedAt, doc.Rejection)
		}
	}
}

func TestOverviewKeepsFailureAfterCancelledRetry(t *testing.T) {
	t.Parallel()
	for want, result := range []state.Result{
		{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}},
		{Type: state.ResultError, Error: &state.Error{Type: "OSError"}},
	} {
		m := apitest.NewMemoryNode(t)
		s, w := m.Server(nil)
		m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"))
		first := m.Submit(w, "m", "flow")
		m.Finish("s1", first.ExecutionID, result)
		for range 2 {
			retry := m.Must(&schedruns.RerunStep{RequestID: apitest.RequestIDAt(m.Now()), Workspace: w, Step: first.RunID + ":1"}).ExecutionID
			m.Must(&schedruns.Cancel{Workspace: w, Execution: retry})
			v := m.Store.View()
			root := v.LatestAttempt(state.StepID{Run: first.RunID, Number: 1})
			archived := archive.NewRunPreview(v, first.RunID, root, root)
			if got := apitest.GetOverview(t, s, w).FailingCount; got != want || archived.RetryCancelled != (want == 1) {
				t.Errorf("first result %s: %d failing, want %d; archived as %+v", result.Type, got, want, archived)
			}
		}
	}
}

func TestOverviewListsUnhandledFailures(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"), apitest.TaskTarget("m", "task"))
	now := time.Now().UnixMilli()
	m.Now = func() int64 { now++; return now }
	earlier := now - runs.Hour
	m.Archive.Runs = []archive.Run{{Run: "Rold", Module: "m", Target: "flow", CreatedAt: earlier, CompletedAt: earlier, Outcome: state.ResultValue.String(),
		RunPreview: archive.RunPreview{UnhandledFailures: 3}}}
	m.PutPack(w)
	success := state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}}
	root := m.Submit(w, "m", "flow").ExecutionID
	child := m.Must(&calls.SubmitStep{Session: "s1", Parent: root, Number: 1, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
	m.Finish("s1", root, success)
	m.Finish("s1", child, state.Result{Type: state.ResultTimeout, Reason: "too slow"})
	doc := apitest.GetOverview(t, s, w)
	if doc.FailingCount != 0 || doc.UnhandledCount != 1 || doc.Unhandled[0].Count != 2 || doc.Unhandled[0].Run.UnhandledError != "too slow in task()" {
		t.Errorf("want one group of two runs, got %+v", doc)
	}
	m.Finish("s1", m.Submit(w, "m", "flow").ExecutionID, success)
	if doc := apitest.GetOverview(t, s, w); doc.UnhandledCount != 0 {
		t.Errorf("still listed after a clean run: %+v", doc.Unhandled)
	}
}
