package scheduler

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
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

var update = flag.Bool("update", false, "regenerate golden files")

// samples returns one request of each kind with every field set.
func samples() []Request {
	used := &state.Usage{CPU: 1, Memory: 2}
	group, retry, limit, age := 3, true, 4, int64(5)
	cache := &state.Cache{All: true, Params: []int{1}, MaxAge: &age, Namespace: "n", Version: "v"}
	retries := &state.Retries{Limit: &limit, BackoffMin: 5, BackoffMax: 6}
	options := state.Options{Delay: 1, Timeout: 2, Retries: retries, Defer: &Params{All: true, Indexes: []int{1}}, Cache: cache,
		Requires: state.Tags{"a": {"1"}}, Memo: true, Recurrent: true, WaitFor: []int{0}, Durable: true, Lease: 3}
	call, root := options, options
	root.Priority = &limit
	call.Memo = false // calls have a Memo of their own
	value := state.Value{Data: []byte(`[1]`), BlobKey: "ab", Size: 5,
		References: []state.Reference{{Kind: "execution", ID: "R:1:1", Module: "m", Target: "t"}}}
	plan := state.Plan{Module: "m", Target: "t", Arguments: []state.Value{value}, Requires: state.Tags{"a": {"1"}}, Cron: "@daily", Every: 1, Zone: "Europe/Berlin",
		Overlap: state.OverlapQueue, CatchUp: 2, Jitter: 3}
	sent := &state.SentCode{ID: "sent:3.12::{}", Program: value, Digest: "d", ProcessGroup: "g"}
	return []Request{
		&SubmitRun{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Module: "m", Target: "t", Trace: "c", Arguments: []state.Value{value},
			Options: root, Given: []string{"Cache"}, IdempotencyKey: "k", At: 6, ForAlert: true, Labels: state.Labels{"customer": "4711"}, Sent: sent,
			Refresh: &state.Refresh{Tasks: []string{"m/t"}, Since: 5}},
		&SubmitStep{Session: "S", Parent: "R:1:1", Number: 7, Module: "m", Target: "t", Type: state.TypeTask, Replay: Replay{Call: "c#0", Execution: "R:2:1", OnlyRecorded: true},
			Arguments: []state.Value{value}, Options: call, Given: []string{"Cache"},
			CallOptions: CallOptions{Group: &group, Items: 3, Trace: "c"}, Memo: &Memo{Off: true, Params: Params{All: true, Indexes: []int{1, 0}}}, Equal: 2, CanonicalEqual: 3, Once: true, Streams: `{"buffer":1}`,
			Item: &ItemCall{Batch: "R:2:1", Index: 7, Failure: &state.Result{Type: state.ResultTimeout}, Unrecorded: true}, Identity: &CallIdentity{Scope: "k", Call: "c#0", Item: "7 h"}, Sent: sent,
			Unmatched: []state.UnmatchedCall{{Step: "R:2", Target: "t"}}},
		&ReportResult{Session: "S", Execution: "R:1:1", Result: state.Result{Type: state.ResultError, Value: &value, Reason: "why",
			Error: &state.Error{Type: "E", Message: "m", Retryable: &retry, Frames: []state.Frame{{File: "f", Line: 3, Name: "n", Code: "c"}}}}, Used: used, FailedItems: 2, Raised: state.ErrorTimeout,
			RetryAfter: &RetryAfter{Delay: new(int64(5)), Pause: "api"}, Continue: &ContinueAsNew{Arguments: []state.Value{value}}},
		&Cancel{Workspace: "W", Execution: "R:1:1", Force: true},
		&CancelHandles{Session: "S", Execution: "R:1:1", Handles: []string{"R:2:1"}},
		&OpenSession{Session: "S", Project: "p", Workspace: "w", WorkspaceID: "W", Node: "N", NodeName: "n", Boot: "b", Slots: 4,
			Targets: []state.DeclaredTarget{{Module: "m", Name: "t", Type: state.TypeWorkflow}}, Provides: state.Tags{"a": {"1"}}, Accepts: state.Tags{"b": {"2"}}, Schema: 1, Resources: state.Amounts{"gpu": 1000}},
		&UpdateSession{Session: "S", Targets: []state.DeclaredTarget{{Module: "m", Name: "t", Type: state.TypeTask}}, Draining: true, TimeLeft: 1,
			FullDisk: &state.FullDisk{Directory: "/tmp", Needed: 1, InUse: true},
			Report:   &state.CodeReport{Python: "3.12.1", Platform: "p", Errors: map[string]string{"c": "e"}}},
		&LoseSession{Session: "S", Reason: "r"},
		&CreateWorkspace{RequestID: "01HF7YAT00000000000000000A", Project: "p", Name: "w", Base: "W", Ensure: true, Seed: true},
		&PutSetting{Name: "voters", Value: 5, Seed: true},
		&RegisterGroup{Session: "S", Execution: "R:1:1", ID: 3, Name: "g"},
		&AddDependency{Session: "S", Execution: "R:1:1", On: []string{"R:2:1"}, Requested: []string{"R:3:1"}},
		&RecordMember{MemoryLimit: 1, ID: "N", Name: "n", Version: "v", Schema: 1, Away: true},
		&RemoveMember{ID: "N", Retired: true},
		&RerunStep{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Step: "R:1", SameVersion: true, KeepFailures: new(true), AcceptChanges: true, Reuse: []string{"R:2"}, Accept: []string{"2-0123456789"}},
		&RetryRun{Workspace: "W", Run: "R", EndedBy: 1, RepeatSteps: true},
		&DismissRun{Workspace: "W", Run: "R", EndedBy: 1},
		&MoveRun{Workspace: "W", Run: "R"},
		&MoveQueuedRun{Workspace: "W", Run: "R"},
		&KeepLimits{Session: "S", Execution: "R:1:1", Keep: true},
		&SyncCleanup{Session: "S", Execution: "R:1:1", Timeout: 1000, TimedOut: "too slow", Raised: true},
		&RejectCached{Session: "S", Execution: "R:1:1", Handle: "R:2:1", Reason: "changed", ListSimilar: true},
		&ReleaseUploads{Assets: []string{"A"}},
		&ChangeEnv{RequestID: "r", Workspace: "W", Set: []state.EnvVar{{Name: "A", Value: "b"}}, Delete: []string{"C"}},
		&RedefineCode{Workspace: "W", Code: "shop@1", EnvRevision: 2, Modules: []ModuleManifest{{Module: "m"}}, PauseSchedules: true},
		&EvictCached{Entries: []PackedCacheEntry{{Workspace: "W", Key: "k", Execution: "R:2:1"}}},
		&RewritePack{File: PackFile{ID: "P2"}, From: MergedPack{Pack: "P1", Runs: []string{"R1"}}, Deleted: []string{"R2"}},
		&UpdateWorkspace{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "n", Rebase: true, Base: "B"},
		&PauseWorkspace{RequestID: "01HF7YAT00000000000000000A", Workspace: "W"},
		&ResumeWorkspace{RequestID: "01HF7YAT00000000000000000A", Workspace: "W"},
		&ArchiveWorkspace{RequestID: "01HF7YAT00000000000000000A", Workspace: "W"},
		&RegisterManifests{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Session: "S",
			Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{{Name: "t", Definition: []byte(`{}`), Options: options, Schedule: &plan}}}}, PauseSchedules: true, Worker: "worker-1"},
		&ArchiveModule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Module: "m"},
		&SubmitInput{Session: "S", Execution: "R:1:1", Number: 8, Key: "k", FormerKey: "f", Alias: "a", Ordinal: 1, Reused: "R/i1", Template: "{x}?", Placeholders: []state.Placeholder{{Name: "x", Value: value}},
			Schema: `{"type":"string"}`, Initial: []byte(`"a"`), Title: "h", Actions: []string{"Yes", "No"}, Requires: state.Tags{"a": {"1"}}},
		&RespondInput{RequestID: "01HF7YAT00000000000000000A", Input: "R/i1", Value: value},
		&DismissInput{RequestID: "01HF7YAT00000000000000000A", Input: "R/i1"},
		&Suspend{Session: "S", Execution: "R:1:1", Delay: 1, ExecuteAfter: 2, Handles: []state.Reference{{Kind: "execution", ID: "R:2:1"}}, Stream: "R:2_0", Item: 3, Replays: true},
		&PackRuns{File: PackFile{"P", "ab", 1, 2, 3, []string{"m/t"}, "cd"}, Workspace: "W", Before: 4, Evict: 5,
			Runs: []PackedRun{{ID: "R", Digest: 6, Kept: []PackedCacheEntry{{Workspace: "W", Key: "k", Execution: "R:1:1", CreatedAt: 7, CompletedAt: 8, Value: value}}}}},
		&UnpackRuns{Runs: []UnpackedRun{{Run: "R", Pack: "P", Rows: []state.Effect{{Table: state.TableRuns, Row: []byte("r"), Key: []byte{}}}, More: true, Digest: 9}}},
		&EraseLeftovers{},
		&DeletePackedRuns{Pack: "P", Runs: []string{"R"}},
		&MergePacks{File: PackFile{"P", "ab", 1, 2, 3, []string{"m/t"}, "cd"}, From: []MergedPack{{Pack: "Q", Runs: []string{"R"}}}},
		&PersistAsset{Session: "S", Execution: "R:1:1", Name: "n", Count: 1, Size: 2, BlobKey: "ab", Entry: &state.AssetEntry{Path: "p", BlobKey: "cd", Size: 2, Metadata: []byte("{}")}},
		&UseAsset{Session: "S", Execution: "R:1:1", Asset: "A1"},
		&DeleteAssets{Assets: []string{"A1"}, Before: 3},
		&RaiseSchema{},
		&RetireMember{ID: "N", Off: true, Destroyed: true},
		&ExtendLease{Session: "S", Execution: "R:1:1"},
		&EndLease{Session: "S", Execution: "R:1:1", Reason: "r", Used: used},
		&RecordContact{Session: "S", Silent: 1},
		&LoseNode{Node: "n"},
		&KeepMember{ID: "N"},
		&PutAlert{Remind: 7, ToWorkflow: true, RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "a", Workflow: "m/t", On: []string{"failed"}, After: 1, To: []byte{1}},
		&DeleteAlert{Workspace: "W", Name: "a"},
		&TestAlert{Workspace: "W", Name: "a"},
		&SettleNotification{ID: "A", Trouble: "why", GivenUp: true},
		&EvaluateAlerts{FullDisks: []string{"n"}, ToWorkflows: [][]byte{{1}}, FillingDisks: map[string]string{"m": "t"}, Faults: []NodeFault{{Kind: "clock", Node: "N", Name: "n", Text: "t", Since: 1}}},
		&SetSecret{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "N", Sealed: []byte{1}, By: "who"},
		&DeleteSecret{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "N"},
		&CreateToken{Name: "n", Hash: "ab", Role: "submit", Project: "p", Workspaces: []string{"a/*"}, ExpiresAt: 1, First: true, Issuer: "I1", User: "ann"},
		&RevokeToken{Token: "T"},
		&AddIssuer{URL: "https://login.example.com", Project: "p", ClientID: "c", Audiences: []string{"a"}, ClientSecret: []byte("s"), Grants: []state.Grant{{Role: "read", Workspaces: []string{"*"}}}, Keys: []byte("{}"), Fixed: true},
		&RemoveIssuer{URL: "https://login.example.com"},
		&RenewIssuerKeys{Issuer: "I1", Keys: []byte("{}")},
		&CreateJoinToken{Hash: "ab", Uses: 2, For: 3},
		&UseJoinToken{Hash: "ab", Machine: "cd"},
		&PutSchedule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "s", Create: true, Plan: plan, Given: []string{"Cron"}, Paused: true, FailedRuns: []string{"R"}},
		&PauseSchedule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "s", Resume: true},
		&DeleteSchedule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "s"},
		&RunSchedule{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "s"},
		&SetLimit{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "n", Most: 1, Rate: &state.Rate{Count: 1, Period: 2}, Clear: true, By: "who"},
		&Deploy{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "n", Expects: 1, HasSetup: true, PackagesOnly: true, KeepQueued: true, QueuedLatest: true, HasLayout: true, From: 2, BlobKey: "ab", Size: 3, Imports: []string{"m"},
			Modules: []ModuleManifest{{Module: "m"}}, Environment: []byte("{}"), Replace: true, By: "who", Script: true, Repair: true, ConfirmRenames: true, PauseSchedules: true, CarryOver: true,
			Git: &state.GitCommit{Commit: "c0ffee", Dirty: true}},
		&RemoveDeployment{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "n"},
		&SaveCheckpoints{Session: "S", Execution: "R:1:1", Writes: []CheckpointWrite{{Name: "page", Value: &value}, {Name: "old"}},
			Observed: &Observed{Number: 1, List: []state.Observation{{ID: 2, Kind: state.ObservedEmpty, Key: "R:2:1", Value: 3, Call: "c#0", Request: 4}}, More: true, Strict: new(true), Warning: "w"}},
		&OpenStream{Session: "S", Execution: "R:1:1", Position: 1},
		&WriteStream{Session: "S", Execution: "R:1:1", Index: 1, First: 2, Items: []state.Value{value}, Ending: &state.StreamEnd{Reason: "errored", Error: &state.Error{Type: "E", Message: "m"}}},
		&MergeChunks{Stream: "R:2_0", First: 1, Next: 3, BlobKey: "ab", RefsKey: "cd", Size: 4},
		&LabelRun{Session: "S", Execution: "R:1:1", Labels: state.Labels{"customer": "4711"}},
		&StartRun{Transient: true, Session: "S", Execution: "R:1:1", Module: "m", Target: "t", Trace: "c", Arguments: []state.Value{value}, IdempotencyKey: "k", Priority: &limit,
			Requires: &state.Tags{}, At: 1, Labels: state.Labels{"a": "b"}},
		&DrainNode{Node: "n", Back: true},
		&PauseTrigger{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "m/t", Resume: true},
		&ResetTrigger{RequestID: "01HF7YAT00000000000000000A", Workspace: "W", Name: "m/t"},
		&NotePollError{Workspace: "W", Name: "m/t", Trouble: "t"},
		&NoteFound{Files: 1, Session: "S", Name: "m/t", Look: "L", Version: 1, From: 2, Found: []Found{{Argument: value, What: "a"}}, Assets: []PersistAsset{{Name: "a", Count: 2, Size: 3, BlobKey: "l"}},
			Last: true, Memory: []state.TriggerStatePart{{Name: "state", Value: value}}, Dropped: []string{"seen"}},
		&SetCalendar{RequestID: "r", Name: "bank", Country: new("DE"), Weekend: []int{0}, NoWeekend: true, Forget: []string{"12-31"}, Days: []state.CalendarDay{{Date: "12-24"}},
			Import: &state.CalendarImport{File: "a.ics"}},
		&DeleteCalendar{RequestID: "r", Name: "bank"},
		&AddWebhook{RequestID: "q", Workspace: "W", Name: "n", Terms: state.WebhookConfig{Module: "m", Target: "t", PerMinute: 1, MaxSize: 2}, Sealed: []byte{1}},
		&ChangeWebhook{RequestID: "q", Workspace: "W", Name: "n", Terms: &state.WebhookConfig{Module: "m", Target: "t"}, Sealed: []byte{1}, Paused: new(false)},
		&RemoveWebhook{RequestID: "q", Workspace: "W", Name: "n"},
		&CallWebhook{RequestID: "q", Webhook: "H", Sealed: []byte{1}, Delivery: "d", Ping: true, Module: "m", Target: "t", Trace: "c", Arguments: []state.Value{{Data: []byte("1")}}},
		&NoteRefusal{Webhook: "H", Why: "why", Proven: true},
		&KeepUpload{Workspace: "w", BlobKey: "l", Entry: state.AssetEntry{Path: "a.csv", BlobKey: "b", Size: 1, Metadata: []byte("{}")}},
		&StartAtDesk{RequestID: "q", Workspace: "w", Module: "m", Target: "t", Arguments: []state.Value{{Data: []byte("1")}}, Parameters: []string{"a"}},
		&StopAtDesk{Run: "R"},
		&RequestMail{Run: "R", To: "a@b", Link: "l"},
		&RepairStep{RequestID: "q", Workspace: "W", Step: "R:2", Arguments: []state.Argument{{Index: 1}}, Result: &state.Value{Data: []byte("1")}, Note: "n", Alone: true, Repeat: true, Check: true},
		&ReadCalls{Session: "S", Execution: "R:1:2", Step: 2, Run: "Q"},
		&ResetMemoryEstimate{RequestID: "q", Workspace: "W", Module: "m", Target: "t"},
		&ReadVariable{Session: "S", Execution: "R:1:1", Number: 2, Name: "last_id", Peek: true, Replays: 3},
		&WriteVariable{Session: "S", Execution: "R:1:1", Number: 2, Name: "last_id", Value: state.Value{Data: []byte("7")}},
		&SetVariable{RequestID: "q", Workspace: "W", Name: "last_id", Value: state.Value{Data: []byte("7")}},
		&DeleteVariable{RequestID: "q", Workspace: "W", Name: "last_id"},
		&SendEvent{RequestID: "q", Workspace: "W", Key: "k", Value: value, IdempotencyKey: "i"},
		&EmitEvent{EventCall: EventCall{Session: "S", Execution: "R:1:1", Number: 1, Key: "k", Call: "c", Item: new(2)}, Value: value, IdempotencyKey: "i", Cleanup: true},
		&DeleteEvent{RequestID: "q", Workspace: "W", Event: 1},
		&DeleteEvents{RequestID: "q", Workspace: "W", Key: "k", Prefix: true},
		&AwaitEvent{EventCall: EventCall{Session: "S", Execution: "R:1:1", Number: 1, Key: "k", Call: "c"}, Timeout: new(int64(2)), Continues: "R/i1", SkipBefore: 3},
		&CallEventWebhook{RequestID: "q", Webhook: "H", Sealed: []byte{1}, Delivery: "d", Key: "k", Value: value},
		&ConsumeEvent{Session: "S", Execution: "R:1:1", Input: "R/i1"},
		&OpenConnection{RequestID: "q", Workspace: "W", Name: "n", Python: "3.12", Priority: &limit, Requires: state.Tags{"a": {"1"}}, Labels: state.Labels{"customer": "4711"}},
		&SubmitCalls{Workspace: "W", Run: "R", Calls: []SubmitStep{{Number: 1, Module: "m", Target: "t", Type: state.TypeTask, Sent: sent}}},
		&CancelCalls{Workspace: "W", Executions: []string{"R:2:1"}, OnlyQueued: true},
		&CloseConnection{Workspace: "W", Run: "R", Cancel: true},
		&ClaimOnce{Session: "S", Execution: "R:1:1", Key: "k", Arguments: "a"},
		&ForgetOnce{RequestID: "q", Workspace: "W", Key: "k"},
		&EraseOnce{Run: "R"},
		&RevokeTasks{Session: "S", Execution: "R:1:1", Workspace: "W", IDs: []string{"i"}, Terminate: true},
		&SyncPool{Workspace: "W", Name: "gpu", Launcher: "L", LauncherName: "login", Sequence: 1, Submitted: 2, StartError: "s", Listed: true, ListError: "l", TokenHash: "ab", Release: true,
			Jobs: []PoolJob{{Name: "n", ID: "1", State: JobExited, Reason: "r", Output: "o"}},
			Spec: state.PoolSpec{Driver: "slurm", Digest: "d", Python: "3.12", Platform: "p", Provides: state.Tags{"a": {"1"}}, Accepts: state.Tags{"b": {"2"}}, Resources: state.Amounts{"cpu": 1000},
				Slots: 1, MaxWorkers: 2, MaxPending: 3, TimeLimit: 4, MaxPerDay: 5, IdleTimeout: 6, ScaleUpDelay: 7, Check: true}},
		&EnablePool{Workspace: "W", Name: "gpu", Enabled: true},
		&RemovePool{Workspace: "W", Name: "gpu", Force: true},
		&MuteAlert{Workspace: "W", Name: "ops", For: 1},
		&SetSchedule{RequestID: "q", Workspace: "W", Name: "s", Plan: state.Plan{Cron: "@daily"}, Paused: true},
		&ForgetOnceKeys{Workspace: "W", Keys: []string{"k"}, Before: 1},
		&ForgetDeletedRuns{Packs: []string{"P"}},
		&ExpireUnused{IDs: []string{"T"}, Before: 1},
	}
}

func TestEveryRequestKindRoundTrips(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, r := range samples() {
		for i := range reflect.ValueOf(r).Elem().NumField() {
			neverSent := Name(r) == "raise_schema" && reflect.TypeOf(r).Elem().Field(i).Name == "now"
			if !neverSent && reflect.ValueOf(r).Elem().Field(i).IsZero() {
				t.Errorf("the sample of %s leaves field %d empty", Name(r), i)
			}
		}
		data, err := EncodeRequest(r)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := DecodeRequest(data)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(r, decoded, encodedRows); diff != "" {
			t.Errorf("%s: %s", Name(r), diff)
		}
		seen[Name(r)] = true
	}
	for i, k := range kinds {
		if !seen[k.name] {
			t.Errorf("no sample of %s", k.name)
		}
		if i > 0 && k.kind <= kinds[i-1].kind {
			t.Errorf("%s has number %d in row %d: numbers are appended, never reused", k.name, k.kind, i)
		}
	}
}

// Requests are sent between nodes of different versions, so old encodings must stay readable.
func TestGoldenRequests(t *testing.T) {
	t.Parallel()
	path := filepath.Join("testdata", "requests.golden")
	var current strings.Builder
	for _, r := range samples() {
		data, err := EncodeRequest(r)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&current, "%s %s\n", Name(r), hex.EncodeToString(data))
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
		r, err := DecodeRequest(data)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(samples()[i], r, encodedRows); diff != "" {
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
		if r, err := DecodeRequest(data); err == nil {
			t.Errorf("%s: decoded as %+v", name, r)
		}
	}
	if _, err := EncodeRequest(&brokenRequest{}); err == nil {
		t.Error("an unregistered request type was encoded")
	}
}

func FuzzDecodeRequest(f *testing.F) {
	for _, r := range samples() {
		data, err := EncodeRequest(r)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add([]byte("\x81\xa1s\x7f")) // schema 127
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := DecodeRequest(data)
		if err != nil {
			return
		}
		if unknown, ok := r.(*Unknown); ok { // has lost its body, so it cannot be encoded again
			if unknown.Schema <= wireFormats.MaxSchema() {
				t.Errorf("a request of schema %d is unknown", unknown.Schema)
			}
			return
		}
		reencoded, err := EncodeRequest(r)
		if err != nil {
			t.Fatal(err)
		}
		decoded, err := DecodeRequest(reencoded)
		if err != nil {
			t.Fatal(err)
		}
		// The encoder omits empty lists and maps, which then become nil.
		if diff := cmp.Diff(r, decoded, encodedRows, cmpopts.EquateEmpty(), cmpopts.EquateNaNs()); diff != "" {
			t.Error(diff)
		}
		// Any request is either decided or refused; none may trigger a bug.
		store := state.New()
		Step(store.Scratch(), Input{Now: start, Random: newRig(t).ids, Requests: []Request{r}, Log: func(msg string, args ...any) {
			t.Errorf("%s %v", msg, args)
		}})
	})
}

func TestDeferrableRequests(t *testing.T) {
	t.Parallel()
	for _, r := range samples() {
		name := Name(r)
		if want := slices.Contains([]string{"register_group", "add_dependency", "extend_lease", "end_lease", "save_checkpoints"}, name); IsDeferrable(r) != want {
			t.Errorf("IsDeferrable(%s) = %v", name, IsDeferrable(r))
		}
	}
}

// A full disk stops new calls, but not the requests that renew or close a connection.
func TestConnectionRequestsThatStartNewWork(t *testing.T) {
	t.Parallel()
	for r, want := range map[Request]bool{
		&OpenConnection{}:                          true,
		&SubmitCalls{Calls: make([]SubmitStep, 1)}: true,
		&SubmitCalls{Run: "renewed"}:               false,
		&CancelCalls{}:                             false,
		&CloseConnection{}:                         false,
	} {
		if got := StartsNewWork(&Authenticated{Request: r}); got != want {
			t.Errorf("StartsNewWork(%T) = %v, want %v", r, got, want)
		}
	}
}

// A row of kinds must not name a field or a method that its request lacks.
func TestEveryKindHasItsAccessAndAdmission(t *testing.T) {
	t.Parallel()
	for _, k := range kinds {
		if role, _ := requiredAccess(state.New().View(), k.newRequest()); role == "" || admissionOf(k.newRequest()) == conditional {
			t.Errorf("%s has the role %q and the admission %d", k.name, role, admissionOf(k.newRequest()))
		}
	}
}
