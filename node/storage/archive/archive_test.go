package archive

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

// archiveFixture applies decisions immediately to its own state, and has an Archiver that runs only
// on demand.
type archiveFixture struct {
	*testing.T
	store     *state.Store
	archiver  *Archiver
	workspace string
	random    *rand.Rand
	soft      query.Soft
}

func newArchiveFixture(t *testing.T) *archiveFixture {
	local, err := blob.Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	k := &archiveFixture{T: t, store: state.New(), random: rand.New(rand.NewPCG(1, 2))}
	start := time.Now()
	k.archiver = NewArchiver(t.Context(), Config{Reader: NewReader(local, t.TempDir()), State: k.store, Do: k.decide, DoIf: k.decideIf, LogTime: func() int64 { return time.Now().UnixMilli() },
		OpenFailures: func(context.Context, *state.View, string) ([]FinishedRun, []*state.Pack) { return nil, nil },
		Clock:        func() time.Duration { return time.Since(start) }, Logger: hclog.NewNullLogger()})
	k.workspace = k.do(&workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true}).WorkspaceID
	return k
}

// decide simulates the leader.
func (k *archiveFixture) decide(_ context.Context, r core.Request) (core.Reply, error) {
	var reply core.Reply
	for requests := []core.Request{r}; ; requests = nil {
		scratch := k.store.Scratch()
		out := scheduler.Step(scratch, core.Input{Now: k.archiver.LogTime(), Random: k.random, Soft: k.soft, Requests: requests})
		if !scratch.Empty() {
			data, err := scratch.Entry(k.archiver.LogTime()).Encode()
			if err == nil {
				err = k.store.Apply(data)
			}
			if err != nil {
				return reply, err
			}
		}
		if requests != nil {
			reply = out.Replies[0]
		}
		if !out.More {
			return reply, nil
		}
	}
}

func (k *archiveFixture) do[R any](r core.RequestFor[R]) R {
	k.Helper()
	reply, err := k.decide(k.Context(), r)
	if err != nil || reply.Err != nil {
		k.Fatalf("%s: %v %v", scheduler.Name(r), err, reply.Err)
	}
	return reply.To(r).Response
}

// createFinishedRuns creates n finished runs of a workflow. They are cancelled, so that no Python
// is needed.
func (k *archiveFixture) createFinishedRuns(target string, n int) (ids []string) {
	k.Helper()
	for range n {
		a := k.do(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: k.workspace, Module: "m", Target: target})
		k.do(&runs.Cancel{Workspace: k.workspace, Execution: a.ExecutionID})
		ids = append(ids, a.RunID)
	}
	return ids
}

// archive moves the runs into one archive file.
func (k *archiveFixture) archive(runs ...string) {
	k.Helper()
	v, ready := k.store.View(), []readyRun{}
	for _, run := range runs {
		ready = append(ready, readyRun{run, run})
	}
	if done, err := k.archiver.archive(k.Context(), v, k.workspace, k.archiver.LogTime(), ready); err != nil || !done {
		k.Fatalf("%v were not archived: %v", runs, err)
	}
}

// listArchived returns the IDs of the archived runs in list order, newest first.
func (k *archiveFixture) listArchived(target string) (runs []string) {
	k.Helper()
	q := Query{Workspace: k.workspace, Limit: 3}
	if target != "" {
		q.Module, q.Target = "m", target
	}
	for { // page by page
		page, err := k.archiver.Reader.List(k.Context(), k.store.View(), q)
		if err != nil {
			k.Fatal(err)
		}
		for _, r := range page {
			runs = append(runs, r.Run)
			q.Before, q.BeforeID = r.CreatedAt, r.Run
		}
		if len(page) < q.Limit {
			return runs
		}
	}
}

func (k *archiveFixture) countFiles() (n int) {
	for p := range k.store.View().Packs() {
		if p.Runs != "" {
			n++
		}
	}
	return n
}

func (k *archiveFixture) expect(label string, want, got []string) {
	k.Helper()
	want, got = slices.Clone(want), slices.Clone(got)
	slices.Sort(want)
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		k.Errorf("%s: %s", label, diff)
	}
}

func TestSmallFilesAreMerged(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	a, b := k.createFinishedRuns("a", 6), k.createFinishedRuns("b", 4)
	all := slices.Concat(a, b)
	for batch := range slices.Chunk(all, 2) {
		k.archive(batch...)
	}
	k.expect("all", all, k.listArchived(""))
	k.expect("one workflow", b, k.listArchived("b"))
	if err := k.archiver.merge(k.Context()); err != nil || k.countFiles() != 1 {
		t.Fatalf("%d files: %v", k.countFiles(), err)
	}
	k.expect("all, merged", all, k.listArchived(""))
	k.expect("one workflow, merged", b, k.listArchived("b"))
	if err := k.archiver.merge(k.Context()); err != nil || k.countFiles() != 1 {
		t.Fatalf("%d files: %v", k.countFiles(), err)
	}
	rerun := &runs.RerunStep{RequestID: ulid.Make().String(), Workspace: k.workspace, Step: a[0] + ":1"}
	if reply, err := k.decide(k.Context(), rerun); err != nil || reply.Err == nil || reply.Err.Code != core.CodePacked {
		t.Fatalf("%+v %v", reply, err)
	}
	restored := make(chan error)
	k.archiver.Restore(a[0], func(err error) { restored <- err })
	if err := <-restored; err != nil {
		t.Fatal(err)
	}
	rerunResult := k.do(rerun)
	if rerunResult.ExecutionID != a[0]+":1:2" || k.store.View().Run(a[0]) == nil {
		t.Errorf("%+v", rerunResult)
	}
	k.expect("without the run that was rerun", all[1:], k.listArchived(""))
	if !k.archiver.justRestored(a[0]) {
		t.Error("the restored run may be archived again immediately")
	}
	view, err := k.archiver.Reader.WithRelated(k.Context(), k.store.View(), a[1])
	if err != nil || view.Run(a[1]) == nil || view.LatestAttempt(state.StepID{Run: a[1], Number: 1}) == nil {
		t.Errorf("an archived run is not visible: %v", err)
	}
	for range 2 { // the second read is cached
		if view, err := k.archiver.Reader.WithRun(k.Context(), k.store.View(), a[1]); err != nil || view.Run(a[1]) == nil || view.Run(a[2]) != nil {
			t.Errorf("an archived run is not visible on its own: %v", err)
		}
	}
	if view, err := k.archiver.Reader.WithRun(k.Context(), k.store.View(), a[0]); err != nil || view.Run(a[0]) == nil || k.store.View().Run(a[1]) != nil {
		t.Errorf("a run in the tables is not visible: %v", err)
	}
}

func TestRetentionKeepsNewestRuns(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	var a, b []string
	for range 4 {
		a, b = append(a, k.createFinishedRuns("a", 1)...), append(b, k.createFinishedRuns("b", 1)...)
	}
	k.archive(slices.Concat(a[:2], b[:2])...)
	k.archive(slices.Concat(a[2:], b[2:])...)
	retain := func(name, workflow string, value int64) {
		t.Helper()
		k.do(&settings.PutSetting{Name: state.ScopedName(name, k.workspace, workflow), Value: value})
		if err := k.archiver.applyRetention(k.Context()); err != nil {
			t.Fatal(err)
		}
	}
	retain(state.SettingKeepRuns, "", 7)
	if got := k.listArchived(""); len(got) != 7 {
		t.Errorf("want 7 runs kept, got %v", got)
	}
	retain(state.SettingKeepRuns, "m/b", 1)
	if got := k.listArchived("b"); len(got) != 1 {
		t.Errorf("want one run of b kept, got %v", got)
	}
	remaining := k.listArchived("a")
	retain(state.SettingKeepBytes, "", 0)
	if got := k.listArchived(""); len(got) != 1 || len(k.listArchived("b")) != 1 || len(remaining) < 3 {
		t.Errorf("want only the run of b kept, got %v", got)
	}
	reply, err := k.decide(k.Context(), &runs.RerunStep{RequestID: ulid.Make().String(), Workspace: k.workspace, Step: a[0] + ":1"})
	if err != nil || reply.Err == nil || reply.Err.Code != core.CodeNotFound {
		t.Errorf("a removed run: %+v %v", reply, err)
	}
}

// The workspace's limits on the number and size of runs spare a workflow with its own limits.
func TestOwnLimitsTakePrecedence(t *testing.T) {
	t.Parallel()
	for own, value := range map[string]int64{state.SettingKeepAge: 4 * DefaultKeepAge, state.SettingKeepRuns: 1000} {
		for _, shared := range []string{state.SettingKeepRuns, state.SettingKeepBytes} {
			k := newArchiveFixture(t)
			k.archive(k.createFinishedRuns("pay", 3)...)
			k.archive(slices.Concat(k.createFinishedRuns("pay", 3), k.createFinishedRuns("other", 5))...)
			name := state.ScopedName(own, k.workspace, "m/pay")
			k.do(&settings.PutSetting{Name: name, Value: value})
			k.do(&settings.PutSetting{Name: state.ScopedName(shared, k.workspace, ""), Value: 0})
			for _, want := range []int{6, 0} {
				if err := k.archiver.applyRetention(k.Context()); err != nil {
					t.Fatal(err)
				}
				if got := k.listArchived(""); len(got) != want || len(k.listArchived("pay")) != want {
					t.Errorf("own %s, shared %s: want %d runs of pay, got %v", own, shared, want, got)
				}
				k.do(&settings.PutSetting{Name: name, Remove: true})
			}
		}
	}
}

// After the term ends, no more runs are restored and callers get an error.
func TestNothingIsRestoredAfterTermEnds(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	k.archiver.Close()
	var got error
	k.archiver.Restore("R", func(err error) { got = err })
	if !errors.Is(got, errTermEnded) {
		t.Errorf("got %v", got)
	}
}

// startExecution starts an execution in session S and returns its ID.
func (k *archiveFixture) startExecution() string {
	k.Helper()
	k.do(&sessions.OpenSession{Session: "S", Project: "default", Workspace: "default", Node: "n", Boot: "1", Slots: 1})
	k.soft.Sessions = map[string]query.SoftSession{"S": {Serves: map[state.Class]bool{{Workspace: k.workspace, Module: "m", Target: "t", Type: state.TypeWorkflow}: true}}}
	return k.do(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: k.workspace, Module: "m", Target: "t"}).ExecutionID
}

func (k *archiveFixture) merge() {
	k.Helper()
	if err := k.archiver.mergeItems(k.Context()); err != nil {
		k.Fatal(err)
	}
}

// Small runs compress so well that most of an open file's memory is its directory.
func TestCachedFilesCountTheirDirectories(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	k.archive(k.createFinishedRuns("a", 50)...)
	reader, pack := k.archiver.Reader, k.archiver.State.View().AnyPack()
	if _, err := reader.open(k.Context(), pack.BlobKey); err != nil {
		t.Fatal(err)
	}
	if want := int(pack.Size) + 50*int(reflect.TypeFor[Summary]().Size()); reader.bytes < want {
		t.Errorf("the cache counts %d bytes, want at least %d", reader.bytes, want)
	}
}

func TestEvictionKeepsUpWithALargeRun(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	k.archiver.MaxCachedResults = 10
	run := packs.PackedRun{ID: k.createFinishedRuns("t", 1)[0]}
	_, run.Digest, _ = state.EncodeRun(k.store.View(), run.ID)
	for i := range 3 * maxRequestRows {
		run.Kept = append(run.Kept, packs.PackedCacheEntry{Workspace: k.workspace, Key: fmt.Sprint(i), Execution: fmt.Sprintf("%s:%d:1", run.ID, i+1)})
	}
	request := packs.PackRuns{File: packs.PackFile{ID: "P"}, Workspace: k.workspace, Before: k.archiver.LogTime()}
	_, err := k.archiver.submit(t.Context(), request, []packs.PackedRun{run}, []int{1})
	if n := k.store.View().RowCount(state.TableCachedValues); n != 10 || err != nil {
		t.Errorf("%d cached results: %v", n, err)
	}
}
