package scheduler_test

import (
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/celery"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/variables"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

var update = flag.Bool("update", false, "regenerate golden files")

// samples returns one request of each kind with every field set.
func samples() []core.Request {
	used := &state.Usage{CPU: 1, Memory: 2}
	group, retry, limit, age := 3, true, 4, int64(5)
	cache := &state.Cache{All: true, Params: []int{1}, MaxAge: &age, Namespace: "n", Version: "v"}
	retries := &state.Retries{Limit: &limit, BackoffMin: 5, BackoffMax: 6}
	options := state.Options{Delay: 1, Timeout: 2, Retries: retries, Defer: &query.Params{All: true, Indexes: []int{1}}, Cache: cache,
		Requires: state.Tags{"a": {"1"}}, Memo: true, Recurrent: true, WaitFor: []int{0}, Durable: true, Lease: 3}
	call, root := options, options
	root.Priority, root.Expires = &limit, 3
	call.Memo = false // calls have a Memo of their own
	value := state.Value{Data: []byte(`[1]`), BlobKey: "ab", Size: 5,
		References: []state.Reference{{Kind: "execution", ID: "R:1:1", Module: "m", Target: "t"}}}
	plan := state.Plan{Module: "m", Target: "t", Arguments: []state.Value{value}, Requires: state.Tags{"a": {"1"}}, Cron: "@daily", Every: 1, Zone: "Europe/Berlin",
		Overlap: state.OverlapQueue, CatchUp: 2, Jitter: 3}
	sent := &state.SentCode{ID: "sent:3.12::{}", Program: value, Digest: "d", ProcessGroup: "g"}
	return []core.Request{
		&core.SubmitRun{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Module: "m", Target: "t", Trace: "c", Arguments: []state.Value{value},
			Signature: "(a)", Options: root, Given: []string{"Cache"}, IdempotencyKey: "k", At: 6, ForAlert: true, Labels: state.Labels{"customer": "4711"}, Sent: sent,
			Refresh: &state.Refresh{Tasks: []string{"m/t"}, Since: 5}, Tenant: "c"},
		&calls.SubmitStep{Session: "S", Parent: "R:1:1", Number: 7, Module: "m", Target: "t", Type: state.TypeTask, Replay: calls.Replay{Call: "c#0", Execution: "R:2:1", OnlyRecorded: true, Map: "-"},
			Arguments: []state.Value{value}, Options: call, Given: []string{"Cache"},
			CallOptions: calls.CallOptions{Group: &group, Items: 3, Trace: "c"}, Memo: &calls.Memo{Off: true, Params: query.Params{All: true, Indexes: []int{1, 0}}}, Equal: 2, CanonicalEqual: 3, Once: true, Streams: `{"buffer":1}`,
			Item: &calls.ItemCall{Batch: "R:2:1", Index: 7, Failure: &state.Result{Type: state.ResultTimeout}, Unrecorded: true}, Identity: &query.CallIdentity{Scope: "k", Call: "c#0", Item: "7 h"}, Sent: sent,
			Inline:    true,
			Unmatched: []state.UnmatchedCall{{Step: "R:2", Target: "t"}}, FormerModule: "o",
			FollowsObservation: true},
		&executions.ReportResult{AfterSIGTERM: true, Progressed: true, Session: "S", Execution: "R:1:1", Result: state.Result{Type: state.ResultError, Value: &value, Reason: "why",
			Error: &state.Error{Type: "E", Message: "m", Retryable: &retry, Frames: []state.Frame{{File: "f", Line: 3, Name: "n", Code: "c"}}}}, Used: used, FailedItems: 2, Raised: state.ErrorTimeout,
			Inputs: &state.CacheInputs{Variables: []string{"VAT"}}, Reused: "R:2:1",
			RetryAfter: &core.RetryAfter{Delay: new(int64(5)), Pause: "api"}, Continue: &executions.ContinueAsNew{Arguments: []state.Value{value}}},
		&runs.Cancel{Workspace: "W", Execution: "R:1:1", Force: true, OnlyQueued: true},
		&runs.CancelHandles{Session: "S", Execution: "R:1:1", Handles: []string{"R:2:1"}},
		&sessions.OpenSession{
			NodeSlots:   2,
			Session:     "S",
			Project:     "p",
			Workspace:   "w",
			WorkspaceID: "W",
			Node:        "N",
			NodeName:    "n",
			Boot:        "b",
			Slots:       4,
			Targets: []state.DeclaredTarget{
				{Module: "m", Name: "t", Type: state.TypeWorkflow},
			},
			Provides:  state.Tags{"a": {"1"}},
			Accepts:   state.Tags{"b": {"2"}},
			Schema:    1,
			Resources: state.Amounts{"gpu": 1000},
			Previous:  &sessions.PreviousSession{Session: "P", Received: []string{"R:1:1"}},
		},
		&sessions.UpdateSession{
			Session:  "S",
			Targets:  []state.DeclaredTarget{{Module: "m", Name: "t", Type: state.TypeTask}},
			Draining: true,
			TimeLeft: 1,
			FullDisk: &state.FullDisk{Directory: "/tmp", Needed: 1, InUse: true},
			Report:   &state.CodeReport{Python: "3.12.1", Platform: "p", Errors: map[string]string{"c": "e"}}},
		&sessions.LoseSession{Session: "S", Reason: "r"},
		&workspaces.CreateWorkspace{RequestID: "01HF7YAT00000000000000000A", Project: "p", Name: "w", Base: "W", Ensure: true, Seed: true},
		&settings.PutSetting{Name: "voters", Value: 5, Seed: true, Remove: true},
		&calls.RegisterGroup{Session: "S", Execution: "R:1:1", ID: 3, Name: "g"},
		&calls.AddDependency{Session: "S", Execution: "R:1:1", On: []string{"R:2:1"}, Requested: []string{"R:3:1"},
			Waived: []string{"R:4:1"}},
		&membership.RecordMember{MemoryLimit: 1, ID: "N", Name: "n", Version: "v", Schema: 1, Away: true},
		&membership.RemoveMember{ID: "N", Retired: true},
		&runs.RerunStep{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Step: "R:1", SameVersion: true,
			KeepFailures: new(true), AcceptChanges: true, Reuse: []string{"R:2"}, Accept: []string{"2-0123456789"},
			Moved: []string{"o=m"}, RepeatSteps: true},
		&repair.RetryRun{Workspace: "W", Run: "R", EndedBy: 1, RepeatSteps: true, Accept: "D1", Reuse: "D2", Moved: []string{"o=m"}},
		&repair.DismissRun{Workspace: "W", Run: "R", EndedBy: 1, Successor: &state.Successor{Run: "R2", OtherKey: true}},
		&repair.RetryNow{Workspace: "W", Run: "R", Group: "F", FailedBy: 1},
		&repair.DismissOutcome{Workspace: "W", Step: "R:2"},
		&backlog.MoveRun{Workspace: "W", Run: "R", Comparisons: []backlog.Comparison{{From: "a", To: "b"}}},
		&backlog.WithdrawCode{Workspace: "W", Deployment: "shop", Comparison: backlog.Comparison{From: "a", To: "b", Changes: []state.FunctionChange{{Module: "m", Name: "t", Once: true}}}},
		&backlog.MoveQueuedRun{Workspace: "W", Run: "R"},
		&executions.KeepLimits{Session: "S", Execution: "R:1:1", Keep: true},
		&executions.SyncCleanup{Session: "S", Execution: "R:1:1", Timeout: 1000, TimedOut: "too slow", Raised: true, Default: true},
		&calls.RejectCached{Session: "S", Execution: "R:1:1", Handle: "R:2:1", Reason: "changed", ListSimilar: true},
		&auth.ReleaseUploads{Assets: []string{"A"}},
		&deployments.ChangeEnv{RequestID: "r", Workspace: "W", Set: []state.EnvVar{{Name: "A", Value: "b"}}, Delete: []string{"C"}},
		&deployments.RedefineCode{Workspace: "W", Code: "shop@1", EnvRevision: 2, Modules: []core.ModuleManifest{{Module: "m"}}, PauseSchedules: true},
		&packs.EvictCached{Entries: []packs.PackedCacheEntry{{Workspace: "W", Key: "k", Execution: "R:2:1"}}},
		&packs.RewritePack{File: packs.PackFile{ID: "P2"}, From: packs.MergedPack{Pack: "P1", Runs: []string{"R1"}}, Deleted: []string{"R2"}},
		&workspaces.UpdateWorkspace{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "n", Rebase: true, Base: "B"},
		&workspaces.PauseWorkspace{RequestID: "01HF7YAT00000000000000000A", Workspace: "W"},
		&workspaces.ResumeWorkspace{RequestID: "01HF7YAT00000000000000000A", Workspace: "W"},
		&workspaces.ArchiveWorkspace{RequestID: "01HF7YAT00000000000000000A", Workspace: "W"},
		&deployments.RegisterManifests{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Session: "S",
			Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "t", Definition: []byte(`{}`), Options: options, Schedule: &plan}}}}, PauseSchedules: true, Worker: "worker-1"},
		&deployments.ArchiveModule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Module: "m"},
		&calls.SubmitInput{Session: "S", Execution: "R:1:1", Number: 8, Key: "k", FormerKey: "f", Alias: "a",
			Ordinal: 1, Template: "{x}?", Placeholders: []state.Placeholder{{Name: "x", Value: value}},
			Schema: `{"type":"string"}`, Initial: []byte(`"a"`), Title: "h", Actions: []string{"Yes", "No"}, Requires: state.Tags{"a": {"1"}}},
		&calls.RespondInput{RequestID: "01HF7YAT00000000000000000A", Input: "R/i1", Value: value},
		&calls.DismissInput{RequestID: "01HF7YAT00000000000000000A", Input: "R/i1"},
		&executions.Suspend{Session: "S", Execution: "R:1:1", Delay: 1, ExecuteAfter: 2, Handles: []state.Reference{{Kind: "execution", ID: "R:2:1"}}, Stream: "R:2_0", Item: 3, Replays: true, Release: &executions.Release{WakeAfter: 1}},
		&packs.PackRuns{File: packs.PackFile{ID: "P", BlobKey: "ab", Size: 1, First: 2, Last: 3, Targets: []string{"m/t"}, RefsKey: "cd"}, Workspace: "W", Before: 4, Evict: 5,
			Runs: []packs.PackedRun{{ID: "R", Digest: 6, Kept: []packs.PackedCacheEntry{{Workspace: "W", Key: "k", Execution: "R:1:1", CreatedAt: 7, CompletedAt: 8, Value: value}}}}},
		&packs.UnpackRuns{Runs: []packs.UnpackedRun{{Run: "R", Pack: "P", Rows: []state.Effect{{Table: state.TableRuns, Row: []byte("r"), Key: []byte{}}}, More: true, Digest: 9}}},
		&packs.EraseLeftovers{},
		&packs.DeletePackedRuns{Pack: "P", Runs: []string{"R"}},
		&packs.MergePacks{File: packs.PackFile{ID: "P", BlobKey: "ab", Size: 1, First: 2, Last: 3, Targets: []string{"m/t"}, RefsKey: "cd"}, From: []packs.MergedPack{{Pack: "Q", Runs: []string{"R"}}}},
		&assets.PersistAsset{Session: "S", Execution: "R:1:1", Name: "n", Count: 1, Size: 2, BlobKey: "ab", Entry: &state.AssetEntry{Path: "p", BlobKey: "cd", Size: 2, Metadata: []byte("{}")}},
		&assets.UseAsset{Session: "S", Execution: "R:1:1", Asset: "A1"},
		&assets.DeleteAssets{Assets: []string{"A1"}, Before: 3},
		&membership.RaiseSchema{},
		&membership.RetireMember{ID: "N", Off: true, Destroyed: true},
		&sessions.ExtendLease{AtLeast: 1, Session: "S", Execution: "R:1:1"},
		&sessions.EndLease{Session: "S", Execution: "R:1:1", Reason: "r", Used: used},
		&sessions.RecordContact{Session: "S", Silent: 1},
		&sessions.LoseNode{Node: "n"},
		&membership.KeepMember{ID: "N"},
		&alerts.PutAlert{Remind: 7, ToWorkflow: true, RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "a", Workflow: "m/t", On: []string{"failed"}, After: 1, To: []byte{1}},
		&alerts.DeleteAlert{Workspace: "W", Name: "a"},
		&alerts.TestAlert{Workspace: "W", Name: "a"},
		&alerts.SettleNotification{ID: "A", Trouble: "why", GivenUp: true},
		&alerts.EvaluateAlerts{FullDisks: []string{"n"}, ToWorkflows: [][]byte{{1}}, FillingDisks: map[string]string{"m": "t"}, Faults: []alerts.NodeFault{{Kind: "clock", Node: "N", Name: "n", Text: "t", Since: 1}}},
		&auth.SetSecret{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "N", Sealed: []byte{1}, By: "who"},
		&auth.DeleteSecret{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "N"},
		&auth.CreateToken{Name: "n", Hash: "ab", Role: "submit", Project: "p", Workspaces: []string{"a/*"}, ExpiresAt: 1, First: true, Issuer: "I1", User: "ann"},
		&auth.RevokeToken{Token: "T"},
		&auth.AddIssuer{URL: "https://login.example.com", Project: "p", ClientID: "c", Audiences: []string{"a"}, ClientSecret: []byte("s"), Grants: []state.Grant{{Role: "read", Workspaces: []string{"*"}}}, Keys: []byte("{}"), Fixed: true},
		&auth.RemoveIssuer{URL: "https://login.example.com"},
		&auth.RenewIssuerKeys{Issuer: "I1", Keys: []byte("{}")},
		&auth.CreateJoinToken{Hash: "ab", Uses: 2, For: 3},
		&auth.UseJoinToken{Hash: "ab", Machine: "cd"},
		&schedules.PutSchedule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "s", Create: true, Plan: plan, Given: []string{"Cron"}, Paused: true, FailedRuns: []string{"R"}},
		&schedules.PauseSchedule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "s", Resume: true},
		&schedules.DeleteSchedule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "s"},
		&schedules.RunSchedule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "s"},
		&settings.SetLimit{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "n", Most: 1, Rate: &state.Rate{Count: 1, Period: 2}, Clear: true, By: "who"},
		&deployments.Deploy{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "n", Expects: 1,
			PackagesOnly: true, KeepQueued: true, NeedsDefaults: true, From: 2, MovesStarted: true,
			Digests: []state.CodeDigests{{Code: "n@1", Functions: state.FunctionDigests{1}}},
			Settings: &state.ProjectSettings{
				Env: map[string]string{"A": "1"},
				Alerts: map[string]*state.ProjectAlert{
					"a": {Workflow: "m/f", On: []string{"failed"}, After: 1, Remind: 2, Handler: "m/h", ToSecret: "S"},
				},
				Limits: map[string]*state.ProjectLimit{"l": {Max: 1, Rate: &state.Rate{Count: 1, Period: 2}}},
			},
			BlobKey: "ab", Size: 3, Imports: []string{"m"},
			Modules: []core.ModuleManifest{{Module: "m"}}, Environment: []byte("{}"), Replace: true, By: "who", Script: true, Repair: true, ConfirmRenames: true, PauseSchedules: true, CarryOver: true,
			Git: &state.GitCommit{Commit: "c0ffee", Dirty: true}},
		&deployments.RemoveDeployment{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "n"},
		&calls.SaveCheckpoints{Session: "S", Execution: "R:1:1", Writes: []query.CheckpointWrite{{Name: "page", Value: &value}, {Name: "old"}},
			Offers: &calls.OfferRequest{
				Accepted: []calls.AcceptedOffer{{Number: 1, Group: &group, Execution: "R:2:1"}},
				Steps:    []int{3},
			},
			Observed: &calls.Observed{Number: 1, List: []state.Observation{{ID: 2, Kind: state.ObservedEmpty, Key: "R:2:1", Value: 3, Call: "c#0", Request: 4}}, More: true, Strict: new(true), Warning: "w"}},
		&streams.OpenStream{Session: "S", Execution: "R:1:1", Position: 1},
		&streams.WriteStream{AfterSIGTERM: true, Session: "S", Execution: "R:1:1", Index: 1, First: 2, Items: []state.Value{value}, Ending: &state.StreamEnd{Reason: "errored", Error: &state.Error{Type: "E", Message: "m"}}},
		&streams.MergeChunks{Stream: "R:2_0", First: 1, Next: 3, BlobKey: "ab", RefsKey: "cd", Size: 4},
		&runs.LabelRun{Session: "S", Execution: "R:1:1", Labels: state.Labels{"customer": "4711"}},
		&calls.StartRun{Transient: true, KeySinceRun: true, Session: "S", Execution: "R:1:1", Module: "m", Target: "t", Trace: "c", Signature: "(a)", Arguments: []state.Value{value}, IdempotencyKey: "k", Priority: &limit,
			Requires: &state.Tags{}, At: 1, Labels: state.Labels{"a": "b"}, Tenant: "c"},
		&membership.DrainNode{Node: "n", Back: true},
		&triggers.PauseTrigger{
			RequestID: "01HF7YAT00000000000000000A",
			Workspace: "W",
			Name:      "m/t",
			Resume:    true,
			Existing:  new(false),
		},
		&triggers.ResetTrigger{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "m/t"},
		&triggers.NotePollError{Workspace: "W", Name: "m/t", Trouble: "t"},
		&triggers.AdoptSuccesses{Workspace: "W", Name: "m/t"},
		&calls.RecordInline{
			Session: "S",
			Call:    calls.SubmitStep{Parent: "R:1:1", Number: 1, Inline: true},
			Attempt: "R:2:2",
			Elapsed: 3,
			KeyRead: true,
			Report:  &executions.ReportResult{Result: state.Result{Type: state.ResultValue, Value: &value}},
		},
		&triggers.NoteFound{Files: 1, Session: "S", Name: "m/t", Look: "L", Version: 1, From: 2, Found: []triggers.Found{{Argument: value, What: "a"}}, Assets: []assets.PersistAsset{{Name: "a", Count: 2, Size: 3, BlobKey: "l"}},
			Last: true, Memory: []state.TriggerStatePart{{Name: "state", Value: value}}, Dropped: []string{"seen"}},
		&schedules.SetCalendar{RequestID: "r", Name: "bank", Country: new("DE"), Weekend: []int{0}, NoWeekend: true, Forget: []string{"12-31"}, Days: []state.CalendarDay{{Date: "12-24"}},
			Import: &state.CalendarImport{File: "a.ics"}},
		&schedules.DeleteCalendar{RequestID: "r", Name: "bank"},
		&triggers.AddWebhook{RequestID: "q", Workspace: "W", Name: "n", Terms: state.WebhookConfig{Module: "m", Target: "t", PerMinute: 1, MaxSize: 2}, Sealed: []byte{1}},
		&triggers.ChangeWebhook{RequestID: "q", Workspace: "W", Name: "n", Terms: &state.WebhookConfig{Module: "m", Target: "t"}, Sealed: []byte{1}, Paused: new(false)},
		&triggers.RemoveWebhook{RequestID: "q", Workspace: "W", Name: "n"},
		&triggers.CallWebhook{RequestID: "q", Webhook: "H", Sealed: []byte{1}, Delivery: "d", Ping: true, Module: "m", Target: "t", Trace: "c", Signature: "(a)", Arguments: []state.Value{{Data: []byte("1")}}},
		&triggers.NoteRefusal{Webhook: "H", Why: "why", Proven: true},
		&auth.KeepUpload{Workspace: "w", BlobKey: "l", Entry: state.AssetEntry{Path: "a.csv", BlobKey: "b", Size: 1, Metadata: []byte("{}")}},
		&auth.StartAtDesk{RequestID: "q", Workspace: "w", Module: "m", Target: "t", Arguments: []state.Value{{Data: []byte("1")}}, Parameters: []string{"a"}},
		&auth.StopAtDesk{Run: "R"},
		&auth.RequestMail{Run: "R", To: "a@b", Link: "l"},
		&repair.RepairStep{RequestID: "q", Workspace: "W", Step: "R:2", Arguments: []state.Argument{{Index: 1}}, Result: &state.Value{Data: []byte("1")}, Note: "n", Alone: true, Repeat: true, Check: true},
		&calls.ReadCalls{Session: "S", Execution: "R:1:2", Step: 2, Run: "Q"},
		&settings.ResetMemoryEstimate{RequestID: "q", Workspace: "W", Module: "m", Target: "t"},
		&variables.ReadVariable{Session: "S", Execution: "R:1:1", Number: 2, Name: "last_id", Peek: true, Replays: 3,
			Prepare: true},
		&variables.WriteVariable{Session: "S", Execution: "R:1:1", Number: 2, Name: "last_id", Value: state.Value{Data: []byte("7")}},
		&variables.SetVariable{RequestID: "q", Workspace: "W", Name: "last_id", Value: state.Value{Data: []byte("7")}},
		&variables.DeleteVariable{RequestID: "q", Workspace: "W", Name: "last_id"},
		&calls.SendEvent{RequestID: "q", Workspace: "W", Key: "k", Value: value, IdempotencyKey: "i"},
		&calls.EmitEvent{EventCall: calls.EventCall{Session: "S", Execution: "R:1:1", Number: 1, Key: "k", Call: "c", Item: new(2)}, Value: value, IdempotencyKey: "i", Cleanup: true},
		&calls.DeleteEvent{RequestID: "q", Workspace: "W", Event: 1},
		&calls.DeleteEvents{RequestID: "q", Workspace: "W", Key: "k", Prefix: true},
		&calls.AwaitEvent{
			EventCall:  calls.EventCall{Session: "S", Execution: "R:1:1", Number: 1, Key: "k", Call: "c"},
			Timeout:    new(int64(2)),
			Continues:  "R/i1",
			SkipBefore: 3,
			Schema:     "{}",
		},
		&triggers.CallEventWebhook{RequestID: "q", Webhook: "H", Sealed: []byte{1}, Delivery: "d", Key: "k", Value: value},
		&calls.ConsumeEvent{Session: "S", Execution: "R:1:1", Input: "R/i1"},
		&connections.OpenConnection{RequestID: "q", Workspace: "W", Name: "n", Python: "3.12", Priority: &limit, Requires: state.Tags{"a": {"1"}}, Labels: state.Labels{"customer": "4711"}},
		&connections.SubmitCalls{Workspace: "W", Run: "R", Calls: []calls.SubmitStep{{Number: 1, Module: "m", Target: "t", Type: state.TypeTask, Sent: sent}}},
		&connections.CancelCalls{Workspace: "W", Executions: []string{"R:2:1"}, OnlyQueued: true},
		&connections.CloseConnection{Workspace: "W", Run: "R", Cancel: true},
		&once.ClaimOnce{
			Session:      "S",
			Execution:    "R:1:1",
			Key:          "k",
			Arguments:    "a",
			Parameters:   []string{"p"},
			ComparesSome: true,
			AllArguments: "b",
			SimilarKeys:  []string{"l"},
			Window:       1,
			Signature:    "(a)",
			Digests:      []string{"d"},
			StopsCallers: true,
		},
		&once.ForgetOnce{RequestID: "q", Workspace: "W", Key: "k"},
		&once.EraseOnce{Run: "R"},
		&celery.RevokeTasks{Session: "S", Execution: "R:1:1", Workspace: "W", IDs: []string{"i"}, Terminate: true},
		&pools.SyncPool{Workspace: "W", Name: "gpu", Launcher: "L", LauncherName: "login", Sequence: 1, Submitted: 2, StartError: "s", Listed: true, ListError: "l", TokenHash: "ab", Release: true,
			Jobs: []pools.PoolJob{{Name: "n", ID: "1", State: pools.JobExited, Reason: "r", Output: "o"}},
			Spec: state.PoolSpec{Driver: "slurm", Digest: "d", Python: "3.12", Platform: "p", Provides: state.Tags{"a": {"1"}}, Accepts: state.Tags{"b": {"2"}}, Resources: state.Amounts{"cpu": 1000},
				Slots: 1, MaxWorkers: 2, MaxPending: 3, TimeLimit: 4, MaxPerDay: 5, IdleTimeout: 6, ScaleUpDelay: 7, Check: true}},
		&pools.EnablePool{Workspace: "W", Name: "gpu", Enabled: true},
		&pools.RemovePool{Workspace: "W", Name: "gpu", Force: true},
		&alerts.MuteAlert{Workspace: "W", Name: "ops", For: 1},
		&schedules.SetSchedule{RequestID: "q", Workspace: "W", Name: "s", Plan: state.Plan{Cron: "@daily"}, Paused: true},
		&once.ForgetOnceKeys{Workspace: "W", Keys: []string{"k"}, Before: 1},
		&once.UndoOnce{RequestID: "q", Workspace: "W", Key: "k", Generation: 1},
		&once.UndoOnceInTask{Session: "S", Execution: "R:1:1", Key: "k", Generation: 2},
		&once.RecordOnce{
			RequestID: "q",
			Workspace: "W",
			Keys:      []once.RecordedKey{{Key: "k", Value: &state.Value{Data: []byte("1")}}},
		},
		&packs.ForgetDeletedRuns{Packs: []string{"P"}},
		&packs.ExpireUnused{IDs: []string{"T"}, Before: 1},
		&once.ReleaseOnceKeys{Workspace: "W", Keys: []string{"k"}, All: true},
		&once.HoldNewOnceKeys{},
		&celery.Inspect{Session: "S", Execution: "R:1:1", Query: celery.Query{Subject: "queued", Queues: []string{"q"}, QueueTags: map[string]map[string][]string{"q": {"t": {"v"}}}, Cursor: "c"}},
		&celery.Purge{Session: "S", Execution: "R:1:1", Workspace: "W", RequestID: "i", Queue: "q", Cursor: "c"},
		&runs.SubmitRuns{Runs: []*core.SubmitRun{{RequestID: "q", Workspace: "W", Module: "m", Target: "t"}}},
		&placement.FailDeadlocked{Execution: "R:2:1", Limit: "db", Holder: "R:1:1"},
		&periods.Adopt{Workspace: "W", Periods: []*state.Period{{Workspace: "W", Module: "m", Target: "t", Run: "R"}}},
		&periods.Forget{
			Workspace:    "W",
			Periods:      []periods.Record{{PeriodRef: state.PeriodRef{Target: 1, ID: 2}, Run: "R"}},
			Replacements: []periods.Record{{Run: "R"}},
			Anonymized:   []periods.Record{{Run: "R"}},
			Successes:    []periods.Record{{Run: "R"}},
		},
		&schedules.ReadTime{Session: "S", Execution: "R:2:1"},
		&schedules.DismissMissing{Workspace: "W", Name: "s", From: 1, To: 2},
		&repair.ResolveOutcome{
			RequestID: "I", Workspace: "W", Step: "R:2", Result: &state.Value{Data: []byte("1")},
			At: 1, Run: "S", Note: "n", Repeat: true,
		},
	}
}

func TestEveryRequestKindRoundTrips(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, r := range samples() {
		for i := range reflect.ValueOf(r).Elem().NumField() {
			neverSent := scheduler.Name(r) == "raise_schema" && reflect.TypeOf(r).Elem().Field(i).Name == "now"
			if !neverSent && reflect.ValueOf(r).Elem().Field(i).IsZero() {
				t.Errorf("the sample of %s leaves field %d empty", scheduler.Name(r), i)
			}
		}
		data, err := scheduler.EncodeRequest(r)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := scheduler.DecodeRequest(data)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(r, decoded, rig.EncodedRows); diff != "" {
			t.Errorf("%s: %s", scheduler.Name(r), diff)
		}
		seen[scheduler.Name(r)] = true
	}
	for i, k := range scheduler.Kinds {
		if !seen[k.Name] {
			t.Errorf("no sample of %s", k.Name)
		}
		if i > 0 && k.Kind <= scheduler.Kinds[i-1].Kind {
			t.Errorf("%s has number %d in row %d: numbers are appended, never reused", k.Name, k.Kind, i)
		}
	}
}

// Requests are sent between nodes of different versions, so old encodings must stay readable.
func TestGoldenRequests(t *testing.T) {
	t.Parallel()
	path := filepath.Join("testdata", "requests.golden")
	var current strings.Builder
	for _, r := range samples() {
		data, err := scheduler.EncodeRequest(r)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&current, "%s %s\n", scheduler.Name(r), hex.EncodeToString(data))
	}
	if *update {
		if err := os.WriteFile(path, []byte(current.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	golden, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(golden), current.String()); diff != "" {
		t.Errorf("encodings changed: a node of another version cannot read them\n%s", diff)
	}
	for i, line := range strings.Split(strings.TrimSpace(string(golden)), "\n") {
		_, text, _ := strings.Cut(line, " ")
		data, _ := hex.DecodeString(text)
		r, err := scheduler.DecodeRequest(data)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(samples()[i], r, rig.EncodedRows); diff != "" {
			t.Error(diff)
		}
	}
}

func TestDecodeRequestRefusesUnknownInput(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"empty": "", "garbage": "c1c1", "unknown kind": "82a16bccffa162c0", "kind without body": "81a16b01",
	} {
		data, _ := hex.DecodeString(text)
		if r, err := scheduler.DecodeRequest(data); err == nil {
			t.Errorf("%s: decoded as %+v", name, r)
		}
	}
	if _, err := scheduler.EncodeRequest(&brokenRequest{}); err == nil {
		t.Error("an unregistered request type was encoded")
	}
}

func FuzzDecodeRequest(f *testing.F) {
	for _, r := range samples() {
		data, err := scheduler.EncodeRequest(r)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add([]byte("\x81\xa1s\x7f")) // schema 127
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := scheduler.DecodeRequest(data)
		if err != nil {
			return
		}
		if unknown, ok := r.(*scheduler.Unknown); ok { // has lost its body, so it cannot be encoded again
			if unknown.Schema <= state.Supported.MaxSchema() {
				t.Errorf("a request of schema %d is unknown", unknown.Schema)
			}
			return
		}
		reencoded, err := scheduler.EncodeRequest(r)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := scheduler.DecodeRequest(reencoded)
		if err != nil {
			t.Fatal(err)
		}
		// The encoder omits empty lists and maps, which then become nil.
		if diff := cmp.Diff(r, decoded, rig.EncodedRows, cmpopts.EquateEmpty(), cmpopts.EquateNaNs()); diff != "" {
			t.Error(diff)
		}
		// Any request is either decided or refused; none may trigger a bug.
		store := state.New()
		scheduler.Step(store.Scratch(), core.Input{Now: rig.Start, Random: rig.New(t).IDs, Requests: []core.Request{r}, Log: func(msg string, args ...any) {
			t.Errorf("%s %v", msg, args)
		}})
	})
}

func TestDeferrableRequests(t *testing.T) {
	t.Parallel()
	for _, r := range samples() {
		name := scheduler.Name(r)
		if want := slices.Contains([]string{"register_group", "add_dependency", "extend_lease", "end_lease", "save_checkpoints"}, name); scheduler.IsDeferrable(r) != want {
			t.Errorf("IsDeferrable(%s) = %v", name, scheduler.IsDeferrable(r))
		}
	}
}

// A full disk stops new calls, but not the requests that renew or close a connection.
func TestConnectionRequestsThatStartNewWork(t *testing.T) {
	t.Parallel()
	for r, want := range map[core.Request]bool{
		&connections.OpenConnection{}:                                true,
		&connections.SubmitCalls{Calls: make([]calls.SubmitStep, 1)}: true,
		&connections.SubmitCalls{Run: "renewed"}:                     false,
		&connections.CancelCalls{}:                                   false,
		&connections.CloseConnection{}:                               false,
	} {
		if got := scheduler.StartsNewWork(&scheduler.Authenticated{Request: r}); got != want {
			t.Errorf("StartsNewWork(%T) = %v, want %v", r, got, want)
		}
	}
}

// A row of kinds must not name a field or a method that its request lacks.
func TestEveryKindHasItsAccessAndAdmission(t *testing.T) {
	t.Parallel()
	for _, k := range scheduler.Kinds {
		if role, _ := scheduler.RequiredAccess(state.New().View(), k.NewRequest()); role == "" || scheduler.AdmissionOf(k.NewRequest()) == scheduler.Conditional {
			t.Errorf("%s has the role %q and the admission %d", k.Name, role, scheduler.AdmissionOf(k.NewRequest()))
		}
	}
}
