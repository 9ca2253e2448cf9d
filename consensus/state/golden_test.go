package state

import (
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// goldenRows returns a row of each table with every field set. The encodings are permanent: every
// log or snapshot ever written must stay readable and produce the same digest.
func goldenRows() []Row {
	group, retry, limit, age := 3, true, 4, int64(5)
	value := Value{Data: []byte(`"x"`), BlobKey: "ab", Size: 5,
		References: []Reference{{Kind: "execution", ID: "R1:2:1", Module: "m", Target: "t"},
			{Kind: "fragment", Format: "json", BlobKey: "cd", Size: 7, Metadata: []byte(`{"model":"m.M"}`)}}}
	return []Row{
		&Setting{Name: "voters", Value: 5},
		&Setting{Name: "schema", Value: 1, Release: "0.1.0"},
		&Workspace{ID: "W1", Project: "p", Name: "w", Base: "W0", State: WorkspacePaused, CreatedAt: 1_700_000_000_000},
		&Session{ID: "S1", Workspace: "W1", Node: "N1", NodeName: "n", Boot: "b", Slots: 4, State: SessionDraining,
			Targets: []DeclaredTarget{{Module: "m", Name: "t", Type: TypeTask}}, OpenedAt: 2, Reason: "why",
			Provides: Tags{"a": {"1", "2"}, "b": {"3"}}, Accepts: Tags{"c": {"4"}}, Schema: 1},
		&Run{ID: "R1", Workspace: "W1", Module: "m", Target: "t", CreatedAt: 3, Steps: 2, RequestID: "01HF7YAT00000000000000000A", Parent: "R0:2:1",
			Requires: Tags{"a": {"1"}}, Memo: true, Inputs: 1, Durable: true, CreatedBy: "T1"},
		&Step{Run: "R1", Number: 2, Module: "m", Target: "t", Type: TypeTask, Parent: "R1:1:1", Request: 7, Group: &group,
			Arguments: []Value{value}, WaitFor: []int{0}, Delay: 8, Timeout: 9, CreatedAt: 4, Requires: Tags{"b": {}, "c": {"4"}}, MemoKey: "ab", Recurrent: true, Durable: true, Memo: true, Once: true, Items: 5, Streams: `{"buffer":1}`,
			Retries: &Retries{Limit: &limit, BackoffMin: 5, BackoffMax: 6}, DeferKey: "ab",
			Cache: &Cache{Params: []int{1}, All: true, MaxAge: &age, Namespace: "n", Version: "v"}, CacheKey: "cd"},
		&Execution{Run: "R1", Step: 2, Attempt: 1, Workspace: "W1", Module: "m", Target: "t", Type: TypeTask, Tier: TierRoot,
			CreatedAt: 5, ExecuteAfter: 6, Due: true, Session: "S1", AssignedAt: 7, CompletedAt: 8, Node: "N1", Requires: "a:1;", Failures: 2, Losses: 1, RecurrenceStart: 2, Wait: WaitAny,
			MemoKey: "ab", Once: true, DeferKey: "ab", CacheKey: "cd",
			Result: &Result{Type: ResultError, Value: &value, Reason: "why", Retry: 2, Link: "R2:1:1", Error: &Error{Type: "E", Message: "m", Retryable: &retry, Crashed: true,
				Frames: []Frame{{File: "f", Line: 3, Name: "n", Code: "c"}}}}},
		&Dependency{Execution: "R1:1:1", On: "R1:2:1"},
		&Group{Execution: "R1:1:1", ID: 3, Name: "g"},
		&Request{Kind: RequestIdempotency, Workspace: "W1", ID: "k", Result: "R1", ExpiresAt: 9},
		&Sweep{ID: "cancel R1:1:1", Kind: SweepCancel, Subject: "R1:1:1", LastAttempt: 3, NextStep: 2, Reason: "why", Held: true},
		&Member{ID: "N1", Name: "n", Removed: true, JoinedAt: 10, Version: "0.1.0", Schema: 1, SchemaAt: 21},
		&Hit{Parent: "R1:1:1", Request: 8, Execution: "R1:2:1", Group: &group, Input: "R1/i1"},
		&Workflow{Workspace: "W1", Module: "m", Name: "t", Definition: []byte(`{"delay":1}`), RegisteredAt: 11,
			Options: Options{WaitFor: []int{0}, Cache: &Cache{All: true}, Defer: &Params{All: true, Indexes: []int{1}}, Retries: &Retries{Limit: &limit},
				Delay: 1, Timeout: 2, Requires: Tags{"a": {"1"}}, Recurrent: true, Memo: true, Durable: true}},
		&Input{Run: "R1", Number: 1, Workspace: "W1", Execution: "R1:1:1", Request: 9, Key: "k", Template: "{x}?",
			Placeholders: []Placeholder{{Name: "x", Value: value}}, Schema: `{"type":"string"}`, Initial: []byte(`"a"`), Title: "h",
			Actions: []string{"Yes", "No"}, Requires: Tags{"a": {"1"}}, CreatedAt: 12,
			Response: &Response{Type: ResponseValue, Value: &value, CreatedAt: 13, RequestID: "01HF7YAT00000000000000000B"}},
		&Wait{Execution: "R1:3:2", Kind: KindExecution, On: "R1:2:1"},
		&Pack{ID: "P1", Workspace: "W1", BlobKey: "ab", Size: 14, First: 15, Last: 16, Runs: "R8\nR9\n", Removed: "R7\n", Targets: []string{"m/t"}, RefsKey: "cd"},
		&Tally{Session: "S1", Executions: 9},
		&CachedValue{Workspace: "W1", Key: "ab", Execution: "R8:1:1", CreatedAt: 17, CompletedAt: 18, Value: value},
		&Asset{ID: "A1", Name: "n", Count: 1, Size: 19, BlobKey: "ab", Entry: &AssetEntry{Path: "a/b", BlobKey: "cd", Size: 19, Metadata: []byte(`{"type":"t"}`)}, UsedAt: 20},
		&Alert{Workspace: "W1", Name: "a", Workflow: "m/t", On: []string{"failed"}, After: 1, To: []byte{1}, CreatedAt: 2, EvaluatedUntil: 3, Reported: []string{"c"}, SentAt: 4, LastError: "why"},
		&Notification{ID: "A1", Workspace: "W1", Alert: "a", CreatedAt: 2, Content: []byte("{}")},
		&PersistedAsset{Execution: "R1:1:1", Asset: "A1", BlobKey: "ab"},
		&JoinToken{Hash: "hash", MaxUses: 2, Machines: []string{"m"}, ExpiresAt: 25},
		&Dependency{Execution: "R1:1:1", On: "A1", BlobKey: "ab"},
		&Token{ID: "T1", Name: "n", Hash: "ef", Role: "submit", Project: "p", Workspaces: []string{"a", "b/*"}, CreatedAt: 22, CreatedBy: "T0", ExpiresAt: 24, RevokedAt: 23},
		&Step{Run: "R1", Number: 3, Arguments: []Value{{References: []Reference{{Kind: KindAsset, ID: "A1", Name: "n", Count: 1, Size: 19, BlobKey: "ab"}}}}},
		&Step{Run: "R1", Number: 4, Arguments: []Value{{Data: []byte("1"), Key: "12", Pickle: "gASILg=="}}},
		&Execution{Run: "R1", Step: 4, Attempt: 1, Result: &Result{Type: ResultError, Error: &Error{Type: "E", Pickle: "gASILg==", Location: "t"}}},
		&Session{ID: "S2", Targets: []DeclaredTarget{{Module: "m", Name: "t", Type: TypeTask, Secrets: "A B"}}},
		&Secret{Workspace: "W1", Name: "N", Sealed: []byte{1, 2}, SetAt: 22, SetBy: "who"},
		&Schedule{Workspace: "W1", Name: "s", Plan: Plan{Module: "m", Target: "t", Arguments: []Value{value}, Requires: Tags{"a": {"1"}}, Cron: "0 2 * * *", Every: 1,
			Zone: "Europe/Berlin", Overlap: OverlapQueue, CatchUp: CatchUpAll, Jitter: 2}, Declared: true, Removed: true, Paused: true, Reason: "why", CreatedAt: 21, Due: 22,
			Local: "2026-01-01T02:00", Waiting: []int64{23}, Runs: []string{"R1"}, History: []Outcome{{At: 24, Before: 25, Skipped: "why", DecidedAt: 26}, {At: 27, Run: "R1", DecidedAt: 28}}},
		&Release{Workspace: "W1", Module: "m", Versions: []string{"a", "b"}, Nodes: []NodeRelease{{Node: "N1", Version: "b"}}},
		&Run{ID: "R2", ScheduledAt: 29, Schedule: "s"},
		&Run{ID: "R3", ScheduledAt: 29, Zone: "Europe/Berlin"},
		&Issuer{ID: "I1", URL: "https://login.example.com", Audiences: []string{"mesh"}, ClientID: "coflux", ClientSecret: []byte("sealed"), Project: "p",
			Grants: []Grant{{Role: "submit", Workspaces: []string{"a/*"}, Claim: "groups", Value: "dev"}}, Keys: []byte(`{"keys":[]}`), StaticKeys: true, CreatedAt: 30},
		&Token{ID: "T2", Issuer: "I1", User: "ann"},
		&Session{ID: "S3", Targets: []DeclaredTarget{{Module: "m", Name: "t", Type: TypeTask, Limits: []DeclaredLimit{{Name: "a:{b}", Max: 1, Params: []LimitParam{{Index: 1, Default: "2"}}}}}}},
		&Execution{Run: "R2", Step: 1, Attempt: 1, BlockedBy: "a:2"},
		&Limit{Workspace: "W1", Name: "a", Max: 30, SetAt: 31, SetBy: "who"},
		&Run{ID: "R3", Priority: -1},
		&Run{ID: "R4", Labels: Labels{"customer": "4711", "area": "Süd"}},
		&Execution{Run: "R3", Step: 1, Attempt: 1, Priority: -1},
		&TargetHistory{Workspace: "W1", Module: "m", Target: "t", At: 32},
		&Hold{Workspace: "W1", Execution: "R2:1:1", Session: "S1", Names: "a\nb"},
		&Deployment{Workspace: "W1", Name: "d", ServedModules: []string{"m"}, Versions: []DeployedVersion{{Number: 2, Code: "d@ab", BlobKey: "ab", Size: 33, Imports: []string{"m"},
			Modules: []string{"m", "n"}, Environment: []byte(`{"blobs":["cd"]}`), Files: []DeployedFile{{BlobKey: "cd"}}, At: 34, By: "who", From: 1}}},
		&Execution{Run: "R3", Step: 1, Attempt: 2, Code: "d@ab"},
		&Session{ID: "S4", Targets: []DeclaredTarget{{Module: "m", Name: "t", Type: TypeTask, Code: "d@ab"}}},
		&Session{ID: "S5", Resources: Amounts{"gpu": 2000}, Targets: []DeclaredTarget{{Module: "m", Name: "t", Type: TypeTask, Resources: Amounts{"gpu": 500}}}},
		&Hold{Workspace: "W1", Execution: "R2:2:1", Session: "S1", Resources: Amounts{"gpu": 500}, GPUs: []int{1}},
		&Session{ID: "S6", Targets: []DeclaredTarget{{Module: "m", Name: "t", Type: TypeTask, Limits: []DeclaredLimit{{Name: "a", Rate: &Rate{Count: 1, Period: 2}}}}}},
		&Limit{Workspace: "W1", Name: "b", Max: MaxNotSet, SetAt: 31, Rate: &Rate{Count: 1, Period: 2}},
		&RecentStarts{Workspace: "W1", Name: "a", Counts: []StartCount{{At: 33, N: 2}}, Until: 34},
		&Gate{Workspace: "W1", Module: "m", Target: "t", Type: TypeTask, Code: "d@ab", Name: "a:2", OpensAt: 35, LimitsVersion: 36},
		&Deployment{Workspace: "W1", Name: "e", Versions: []DeployedVersion{{Number: 1, Code: "e@ab"}}, Script: true},
		&Checkpoint{Run: "R1", Step: 2, Workspace: "W1", Name: "page", Value: &value},
		&Stream{Run: "R1", Step: 2, Index: 1, Workspace: "W1", Attempt: 3, Position: 1, Paused: true, End: &StreamEnd{Reason: "errored", Error: &Error{Type: "E", Message: "m"}}},
		&Session{ID: "S7", Targets: []DeclaredTarget{{Module: "m", Name: "t", Type: TypeTask, Requires: Tags{"a": {"b"}}, Files: "0a"}}},
		&Execution{Run: "R4", Step: 1, Attempt: 1, Files: "0a", FilesDiffer: true},
		&Chunk{Stream: "R1:2_1", First: 37, Items: []Value{value, {Data: []byte("1")}}},
		&Chunk{Stream: "R1:2_1", First: 39, Count: 40, BlobKey: "ab", RefsKey: "cd", Level: 1, Part: 2},
		&Notification{ID: "A2", Alert: "a", CreatedAt: 2, Content: []byte("{}"), LastError: "why"},
	}
}

// schema3Rows returns the rows that follow schema2Rows.
func schema3Rows() []Row {
	return []Row{
		&ObservationBatch{Run: "R1", Step: 1, Attempt: 2, Number: 3, More: true, List: []Observation{{ID: 4, Kind: ObservedFailure, Key: "R1:2:1", Value: 5, Call: "ab#0", Request: 6}}},
		&Variable{Workspace: "W", Name: "last_id", Version: 2, Value: &Value{Data: []byte("7")}, SetAt: 3, Run: "R1", Workflow: "m/t", SetBy: "ann"},
		&VariableLock{Run: "R1", Workspace: "W", Name: "last_id", Recurrence: 2, Ticket: 3, Handle: "R1/lock/2/4", Read: 1, Unverified: true, Committed: true,
			Write: &VariableWrite{Attempt: 2, Request: 5, Value: Value{Data: []byte("7")}}},
		&VariableRead{Run: "R1", Name: "last_id", Number: 1, Value: &Value{Data: []byte("6")}, FromClient: true},
		&Event{Workspace: "W1", Key: "paid:7", Number: 1, Value: Value{Data: []byte("5")}, CreatedAt: 2, ExpiresAt: 3, CreatedBy: "T1", Sender: "R1:1:1"},
		&EventCounters{Workspace: "W1", LastEvent: 1, LastWait: 2, Pending: 3, Bytes: 4},
		&EventWaiter{Run: "R1", Step: 1, Workspace: "W1", Stale: 2},
		&SentEvent{Run: "R1", Workspace: "W1", Call: "c", Execution: "R1:1:1", Request: 1, Key: "paid:7", Number: 2, Digest: "d"},
		&Input{Run: "R1", Number: 9, Event: &EventWait{Key: "paid:7", Step: 1, Position: 2, Deadline: 3, Number: 4, SentAt: 5, Sender: "R2:1:1", Consumed: true}, Response: &Response{Type: ResponseEvent}},
		&VariableCount{Workspace: "W1", Values: 2},
		&Webhook{Workspace: "W1", Name: "paid", ID: "H2", Terms: WebhookConfig{Event: "paid:{id}"}},
		&Connection{Run: "R1", ExpiresAt: 2},
		&Step{Run: "R1", Number: 5, Sent: &SentCode{ID: "sent:3.12::{}", Program: Value{Data: []byte("1")}, Digest: "d", ProcessGroup: "g"}},
	}
}

// schema2Rows returns the rows that follow goldenRows. They may need schema 2.
func schema2Rows() []Row {
	return []Row{
		&Setting{Name: "schema", Value: 2, Release: "0.1.0"},
		&Drain{Name: "beta", At: 1, By: "ann"},
		&Webhook{Workspace: "W1", Name: "push", ID: "H1", Sealed: []byte{1}, SetAt: 1, SetBy: "ann", PausedAt: 2, PausedBy: "bo", UsedAt: 3, Outcome: "started", Run: "R1", RefusedAt: 4, Refusal: "why", OpenedAt: 5, Started: 6,
			Terms: WebhookConfig{Module: "m", Target: "t", Body: "payload", Headers: Labels{"event": "X-Event"}, Wait: 7, PerMinute: 8, MaxSize: 9}},
		&Calendar{Name: "bank", Country: "DE-BY", Weekend: []int{0}, CustomWeekend: true, Days: []CalendarDay{{Date: "12-24", Name: "Eve", Working: true}},
			Imports: []CalendarImport{{File: "a.ics", Days: []CalendarDay{{Date: "2027-01-04"}}, Until: "2040-12-31"}}, At: 1, By: "ann"},
		&Schedule{Workspace: "W2", Name: "close", Plan: Plan{Cron: "@daily", Calendar: "bank", FreeDay: "after"}},
		&Trigger{Workspace: "W2", Module: "m", Target: "t", Paused: true, PausedBy: "ann", Reason: "r", LastError: "t", Removed: true, Version: 3, LastPoll: "L1", Waiting: 1, Staging: "L2",
			Staged: 2, HasOrphans: true, Started: 4, State: []TriggerStatePart{{Name: "state", Value: Value{Data: []byte("1")}}}, History: []TriggeredRun{{At: 1, Run: "R5", Description: "a"}},
			Source: Source{Kind: SourceFiles, What: []string{"/a/*"}, Every: 1, Timeout: 2, Batch: 3, Bare: true, Requires: map[string][]string{"a": {"1"}}, Secrets: []string{"S"},
				Node: "n", Rest: 4, Marker: ".done", Copy: true, SkipExisting: true, Failed: true}},
		&TriggerEvent{Workspace: "W2", Trigger: "m/t", ResultOf: "R5:1:1", Number: 4, Argument: Value{Data: []byte("1")}, Description: "a"},
		&Step{Run: "R7", Number: 2, Edited: true},
		&Execution{Run: "R7", Step: 2, Attempt: 2, Repair: &Repair{ResultProvided: true, OldArguments: []Argument{{Index: 1, Value: Value{Data: []byte("7")}}}, Note: "by phone"}},
		&Session{ID: "S8", State: SessionDraining, Drained: true},
		&Execution{Run: "R5", Step: 1, Attempt: 2, FailedItems: 2, ExpectedMemory: 8 << 30, Usage: &Usage{CPU: 1, Read: 2, Written: 300, Memory: 4 << 30, Exact: true, Available: 8 << 30, OOMKilled: true}},
		&Run{ID: "R6", Parent: "R5:2:1", OriginCreatedBy: "T1", OriginSchedule: "nightly"},
		&TargetHistory{Workspace: "W2", Module: "m", Target: "t", At: 1, Peaks: []int64{1 << 30, 5}},
		&Hold{Workspace: "W2", Execution: "R5:1:2", Session: "S8", ExpectedMemory: 8 << 30},
		&DeskRun{Owner: "ab", Run: "R1", Workspace: "W1", Module: "m", Target: "t", Parameters: []string{"a"}, CreatedAt: 1, Email: "a@b", Link: "l", NotificationID: "A1"},
	}
}

func schema4Rows() []Row {
	return []Row{
		&Execution{Run: "R1", Step: 1, Attempt: 2, KeepLimits: new(false), KeptLimits: []string{"a", "b"}},
		&Execution{Run: "R1", Step: 1, Attempt: 3, CleanupTimeout: 5, Interruption: &Interruption{Outcome: ResultCancelled, Reason: "r", At: 1, Deadline: 6, Raised: true}},
		&KeptLimit{Workspace: "W1", Name: "a", Execution: "R1:1:2", QueuedAt: 3},
		&EnvVersion{Workspace: "W1", Revision: 3, First: 1, Next: 5, Vars: []EnvVar{{Name: "A", Value: "b", SetAt: 4, SetBy: "ann"}}},
		&Execution{Run: "R1", Step: 1, Attempt: 2, EnvRevision: 3},
		&Deployment{Workspace: "W1", Name: "shop", EnvRevision: 3},
	}
}

func schema5Rows() []Row {
	return []Row{
		&OnceKey{Workspace: "W1", Key: "charge:7", Arguments: "ab", Status: OnceSucceeded, UsedAt: 3, Execution: "R1:2:1", Target: "charge", Resumes: true, IdempotencyKey: "cd", Partial: true, MaybeUndone: true, Value: &Value{Data: []byte("1")}},
		&Execution{Run: "R1", Step: 1, Attempt: 2, Facts: &Facts{KeyRead: true, Claimed: true, Raised: ErrorTimeout, CancelledBy: "R1:2:1", CleanupFailed: true}},
		&Run{ID: "R1", Accepted: []string{"2-0123456789"}},
		&Deployment{Workspace: "W1", Name: "shop", FailedAt: map[string]int64{"shop@1": 3}},
		&Pool{Workspace: "W1", Name: "gpu", ID: "bcdfgh", ChangedAt: 1, Disabled: true, Python: "3.12.4", Platform: "p", Launcher: "L", LauncherName: "login", RenewedAt: 2, Sequence: 3,
			ListedAt: 4, ListError: "e", ListFailedAt: 5, LastLaunch: 6, Failures: 7, LastFailure: 8, FailedAt: 9, Backoff: 10,
			Spec: PoolSpec{Driver: "slurm", Digest: "d", Python: "3.12", Platform: "p", Provides: Tags{"a": {"1"}}, Accepts: Tags{"b": {"2"}}, Resources: Amounts{"cpu": 1000},
				Slots: 1, MaxWorkers: 2, MaxPending: 3, TimeLimit: 4, MaxPerDay: 5, IdleTimeout: 6, ScaleUpDelay: 7, Check: true}},
		&Launch{Workspace: "W1", Pool: "gpu", Number: 1, Token: "T1", Node: "worker-1", TimeLimit: 2, Cause: "R1:1:1", CreatedAt: 3, StartedAt: 4, ConnectedAt: 5, ClosedAt: 6, CloseReason: "i", EndedAt: 7,
			UnneededSince: 8, Submitted: true, StartError: "s", JobID: "9", Reason: "r", Missing: 1, StopReason: "x", Calls: 2, Used: true, CodeError: "c", Outcome: LaunchFailed, Output: "o"},
		&PoolUsage{Workspace: "W1", Pool: "gpu", Hour: 3_600_000, Time: 1, Launches: 2, Failures: 3},
		&Alert{Name: "ops", Remind: 1, MutedUntil: 2, Repeats: []RepeatedFailure{{Condition: "c", Workspace: "w", Workflow: "m/t", Schedule: "s", Run: "R1", Text: "t", At: 3, Count: 4, NotifiedAt: 5}}},
	}
}

// versionRows returns the rows for old versions and released keys, which are part of schema 6.
func versionRows() []Row {
	return []Row{
		&OldVersion{Workspace: "W1", Deployment: "shop", Version: DeployedVersion{Number: 1, Code: "shop@1"}, FailedAt: 3, Targets: []uint64{TargetHash("m", "t")}},
		&Session{ID: "S1", Targets: []DeclaredTarget{{Module: "m", Name: "t", Code: "shop@1", Partial: true}}},
		&OnceRelease{Workspace: "W1", Key: "charge:1", Until: 3},
		&CodeMove{Workspace: "W1", From: "shop@2", To: "shop@1", Withdrawn: true, Changes: []FunctionChange{{Module: "m", Name: "t", Missing: true, Once: true, Cache: true, Parameters: true, Signature: "a", Retyped: []string{"a"}}}},
		&Run{ID: "R1", KeyHash: 1, Successor: &Successor{Run: "R2", OtherKey: true, Attempt: 1}},
		&Execution{Run: "R1", Job: Job{Pinned: true}, BatchFailure: &BatchFailure{Result: Result{Type: ResultTimeout}, Code: "shop@1"}},
		&TargetHistory{Workspace: "W1", FailedAttempts: 2, FailingSince: 3},
	}
}

// periodRows returns the rows for periods, which are part of schema 8.
func periodRows() []Row {
	key := PeriodKey{Time: 1, Unit: UnitDay, Arguments: `{"day":"2026-01-05"}`}
	uses := []Use{{Kind: UseChild, Target: TargetHash("m", "t"), ID: key.ID(), Content: CallID("k")}}
	return []Row{
		&Period{
			Workspace: "W1", Module: "m", Target: "t", PeriodKey: key, Run: "R1", Outcome: ResultError, Error: "e",
			StartedAt: 2, EndedAt: 3, IsDismissed: true, IsWrapper: true, CodeHash: "h", Version: 4, Commit: "c+",
			Call: EncodeCall([]Value{{Data: []byte("1")}}), Signature: "(day)", ScheduledAt: 5, Zone: "UTC",
			Schedule: "s", Uses: uses, Content: 6, Change: &PeriodChange{At: 7, Caller: 8, OtherAt: 9},
		},
		&Series{
			Workspace: "W1", Module: "m", Target: "t", Count: 1, IsTemporary: true, Schedules: []string{"s"},
			Calls: []string{"m/a"}, Uncached: []string{"m/b"}, ChangedAt: 2,
		},
		&Replacement{
			Workspace: "W1",
			Module:    "m",
			Target:    "t",
			Call:      1,
			Arguments: "{}",
			Content:   2,
			Run:       "R1",
			ChangedAt: 3,
		},
		&Run{ID: "R1", Period: &RunPeriod{Key: &key, Upstream: uses, Restates: true, IsOutdated: true, Backfill: "b"}},
	}
}

func allGoldenRows() []Row {
	return slices.Concat(
		goldenRows(), schema2Rows(), schema3Rows(), schema4Rows(), schema5Rows(), versionRows(), periodRows(),
	)
}

func golden(t *testing.T, name, got string) string {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s: encodings must never change, but this one did\n%s", name, diff)
	}
	return string(want)
}

func TestGoldenRows(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	tables := map[Table]bool{TableMeta: true} // written only by Apply
	for _, r := range allGoldenRows() {
		body, err := encode(r)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&got, "%d %v %x %016x\n", r.table(), r.table(), body, rowHash(r.table(), body))
		tables[r.table()] = true
	}
	for _, s := range specs {
		if !tables[s.number] {
			t.Errorf("no golden row for %v", s.number)
		}
	}
	rows := allGoldenRows()
	for i, line := range strings.Split(strings.TrimSpace(golden(t, "rows.golden", got.String())), "\n") {
		body, _ := hex.DecodeString(strings.Fields(line)[2])
		r, err := Effect{Table: rows[i].table(), Row: body}.row()
		if err != nil {
			t.Fatal(err)
		}
		reencoded, err := encode(r)
		if err != nil {
			t.Fatal(err)
		}
		if fmt.Sprintf("%x", reencoded) != strings.Fields(line)[2] {
			t.Errorf("%v does not round-trip", rows[i].table())
		}
	}
}

func TestGoldenLogReplaysToTheSameDigest(t *testing.T) {
	t.Parallel()
	s := New()
	var got strings.Builder
	write := func(at int64, decide func(*Tx) error) {
		data := commit(t, s, at, decide)
		index, digest := s.Digest()
		fmt.Fprintf(&got, "%x %d %016x\n", data, index, digest)
	}
	write(1_700_000_000_000, put(goldenRows()...))
	write(1_700_000_000_001, func(tx *Tx) error {
		tx.Delete(tx.Sweep("cancel R1:1:1"))
		run := *tx.Run("R1")
		run.Steps++
		tx.Put(&run)
		return nil
	})
	write(1_700_000_000_001, func(*Tx) error { return nil })
	write(1_700_000_000_002, put(schema2Rows()...))
	replay := New()
	for _, line := range strings.Split(strings.TrimSpace(golden(t, "log.golden", got.String())), "\n") {
		f := strings.Fields(line)
		data, _ := hex.DecodeString(f[0])
		if err := replay.Apply(data); err != nil {
			t.Fatal(err)
		}
		index, digest := replay.Digest()
		if got := fmt.Sprintf("%d %016x", index, digest); got != f[1]+" "+f[2] {
			t.Errorf("replayed to %s, want %s %s", got, f[1], f[2])
		}
	}
}

// The numbers of tables and enumerations are stored in logs, so their meaning must never change.
func TestStoredNumbersNeverChange(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	for _, s := range specs {
		fmt.Fprintf(&got, "table %d %s\n", s.number, s.name)
	}
	for r := ResultNone; r <= ResultSuspended; r++ {
		fmt.Fprintf(&got, "result %d %v\n", r, r)
	}
	fmt.Fprintf(&got, "session %d open %d draining %d lost\n", SessionOpen, SessionDraining, SessionLost)
	fmt.Fprintf(&got, "sweep %d cancel %d session %d workspace %d wake\n", SweepCancel, SweepSession, SweepWorkspace, SweepWake)
	fmt.Fprintf(&got, "wait %d none %d all %d any\n", WaitNone, WaitAll, WaitAny)
	fmt.Fprintf(&got, "tier %d child %d root\n", TierChild, TierRoot)
	for r := ResponseNone; r <= ResponseCancelled; r++ {
		fmt.Fprintf(&got, "response %d %v\n", r, r)
	}
	golden(t, "numbers.golden", got.String())
}

func FuzzDecodeEntry(f *testing.F) {
	s := New()
	sc := s.Scratch()
	if err := sc.Try(put(goldenRows()...)); err != nil {
		f.Fatal(err)
	}
	data, err := sc.Entry(1).Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	deletion, _ := (&Entry{Effects: []Effect{{Table: TableRuns, Key: []byte("R1")}}}).Encode()
	f.Add(deletion)
	f.Fuzz(func(t *testing.T, data []byte) {
		s := New()
		indexBefore, digestBefore := s.Digest()
		err := s.Apply(data)
		indexAfter, digestAfter := s.Digest()
		if err != nil && (indexAfter != indexBefore || digestAfter != digestBefore) {
			t.Errorf("Apply failed with %v but changed the state", err)
		}
		if err == nil && indexAfter != indexBefore+1 {
			t.Errorf("Apply succeeded, but the index went from %d to %d", indexBefore, indexAfter)
		}
		if e, err := DecodeEntry(data); err == nil {
			reencoded, err := e.Encode()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := DecodeEntry(reencoded); err != nil {
				t.Errorf("the re-encoded entry cannot be decoded: %v", err)
			}
		}
	})
}

func FuzzRestore(f *testing.F) {
	s := New()
	sc := s.Scratch()
	if err := sc.Try(put(goldenRows()...)); err != nil {
		f.Fatal(err)
	}
	data, err := sc.Entry(1).Encode()
	if err != nil {
		f.Fatal(err)
	}
	if err := s.Apply(data); err != nil {
		f.Fatal(err)
	}
	var buf strings.Builder
	if _, err := s.Freeze().WriteTo(&buf); err != nil {
		f.Fatal(err)
	}
	f.Add([]byte(buf.String()))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := New()
		if err := s.Restore(strings.NewReader(string(data))); err != nil && s.Index() != 0 {
			t.Error("a damaged snapshot changed the state")
		}
	})
}
