package packs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
)

// finishedRun creates a finished run with one child.
func finishedRun(r *rig.Rig) (run string) {
	r.Helper()
	root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(rig.ReportValue("S1", child, "1"))
	r.OK(rig.ReportValue("S1", root, "2"))
	return state.ExtractRunID(root)
}

func countRows(v *state.View, run string) (n int) {
	for range v.RunRows(run) {
		n++
	}
	return n
}

func TestPackUnpackRoundTrip(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Workspace()
	r.Session("S1", 8)
	run, other := finishedRun(r), finishedRun(r)
	rows := r.RowsToPack(run, other)
	r.OK(r.PackRequest("P1", run))
	r.OK(r.PackRequest("P1", other))
	v := r.Store.View()
	if v.Run(run) != nil || countRows(v, run)+countRows(v, other) != 0 || r.PackOf(run) != "P1" || r.PackOf(other) != "P1" || r.PackOf("Rnone") != "" {
		t.Errorf("%d rows remain, packed in %q", countRows(v, run), r.PackOf(run))
	}
	r.Refused(core.CodePacked, &runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Step: run + ":2"})
	r.Refused(core.CodePacked, &runs.Cancel{Workspace: r.Workspace(), Execution: run + ":1:1"})
	r.Refused(core.CodePacked, &calls.RespondInput{RequestID: rig.ULIDAt(r.Now), Input: run + "/i1"})
	unpack := &packs.UnpackRuns{Runs: []packs.UnpackedRun{{Run: run, Pack: "P1", Rows: rows[run], Digest: state.RowsDigest(rows[run])}}}
	r.OK(unpack)
	r.OK(unpack) // a duplicate request
	if diff := cmp.Diff(rows[run], r.RowsToPack(run)[run], rig.EncodedRows); diff != "" || r.PackOf(run) != "" || r.PackOf(other) != "P1" {
		t.Errorf("the run changed after unpacking: %s", diff)
	}
	if rerun := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Step: run + ":2"}); rerun.ExecutionID != run+":2:2" {
		t.Errorf("the rerun has ID %s", rerun.ExecutionID)
	}
}

func TestNeededRunsAreNotPacked(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	q := rig.Call("S1", root, 1)
	q.Type, q.Target = state.TypeWorkflow, "flow"
	spawned := r.OK(q).ExecutionID
	child := r.Execution(spawned).Result.Link
	r.OK(rig.ReportValue("S1", child, "1"))
	r.OK(r.PackRequest("P1", state.ExtractRunID(root), state.ExtractRunID(child)))
	if r.PackOf(state.ExtractRunID(root)) != "" || r.PackOf(state.ExtractRunID(child)) != "" {
		t.Error("an unfinished run, or the run that holds its outcome, was packed")
	}
	r.OK(rig.ReportValue("S1", root, "2"))
	earlyRequest := r.PackRequest("P1", state.ExtractRunID(root), state.ExtractRunID(child))
	earlyRequest.Before = r.Now - 1
	r.OK(earlyRequest)
	staleRequest := r.PackRequest("P1", state.ExtractRunID(root))
	staleRequest.Runs[0].Digest++
	r.OK(staleRequest)
	if r.PackOf(state.ExtractRunID(root)) != "" {
		t.Error("a run was packed too early, or in an outdated state")
	}
	rows := r.RowsToPack(state.ExtractRunID(root), state.ExtractRunID(child))
	r.OK(r.PackRequest("P1", state.ExtractRunID(child), state.ExtractRunID(root)))
	if r.PackOf(state.ExtractRunID(root)) != "P1" || r.PackOf(state.ExtractRunID(child)) != "P1" {
		t.Error("two runs that only need each other were not packed")
	}
	unpacked := func(run string) packs.UnpackedRun {
		return packs.UnpackedRun{Run: run, Pack: "P1", Rows: rows[run], Digest: state.RowsDigest(rows[run])}
	}
	r.Refused(core.CodePacked, &packs.UnpackRuns{Runs: []packs.UnpackedRun{unpacked(state.ExtractRunID(root))}}) // its link would dangle
	r.OK(&packs.UnpackRuns{Runs: []packs.UnpackedRun{unpacked(state.ExtractRunID(root)), unpacked(state.ExtractRunID(child))}})
	if r.Store.View().Pack("P1") != nil {
		t.Error("an empty pack remains")
	}
}

func TestLargeRunIsErasedIncrementally(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 1000)
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	for i := range int64(300) {
		r.OK(rig.ReportValue("S1", r.OK(rig.Call("S1", root, i+1)).ExecutionID, "1"))
	}
	r.OK(rig.ReportValue("S1", root, "2"))
	run := state.ExtractRunID(root)
	rows := r.RowsToPack(run)[run]
	r.OK(r.PackRequest("P1", run))
	if remaining := countRows(r.Store.View(), run); remaining == 0 || r.Store.View().Run(run) != nil || !r.Last.More {
		t.Fatalf("%d of %d rows are left", remaining, len(rows))
	}
	all := packs.UnpackedRun{Run: run, Pack: "P1", Rows: rows, Digest: state.RowsDigest(rows)}
	r.Refused(packs.CodeBusy, &packs.UnpackRuns{Runs: []packs.UnpackedRun{all}})
	r.Drain()
	if remaining := countRows(r.Store.View(), run); remaining != 0 {
		t.Fatalf("%d rows are left", remaining)
	}
	part := all
	part.Rows, part.More = rows[:100], true
	r.OK(&packs.UnpackRuns{Runs: []packs.UnpackedRun{part}})
	rest := all
	rest.Rows = rows[101:]
	r.Refused(packs.CodeBusy, &packs.UnpackRuns{Runs: []packs.UnpackedRun{rest}})
	r.OK(&packs.EraseLeftovers{}) // a new leader takes over
	r.Drain()
	if remaining := countRows(r.Store.View(), run); remaining != 0 {
		t.Fatalf("%d rows of a packed run are left", remaining)
	}
	r.OK(&packs.UnpackRuns{Runs: []packs.UnpackedRun{part}})
	rest.Rows = rows[100:]
	r.OK(&packs.UnpackRuns{Runs: []packs.UnpackedRun{rest}})
	if diff := cmp.Diff(rows, r.RowsToPack(run)[run], rig.EncodedRows); diff != "" || r.Store.View().Sweep(packs.EraseSweepID(run)) != nil {
		t.Errorf("the run changed after unpacking: %s", diff)
	}
}

// If the link were restored, it would lead nowhere once the sweep has finished, and a call that
// waits for it would never start.
func TestLinkToRunBeingErasedIsNotRestored(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Workspace()
	r.Session("S1", 1000)
	root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	q := rig.Call("S1", root, 1)
	q.Type, q.Target = state.TypeWorkflow, "flow"
	child := r.Execution(r.OK(q).ExecutionID).Result.Link
	for i := range int64(300) {
		r.OK(rig.ReportValue("S1", r.OK(rig.Call("S1", child, i+1)).ExecutionID, "1"))
	}
	r.OK(rig.ReportValue("S1", child, "1"))
	r.OK(rig.ReportValue("S1", root, "2"))
	run := state.ExtractRunID(root)
	rows := r.RowsToPack(run)[run]
	r.OK(r.PackRequest("P1", run))
	unpack := &packs.UnpackRuns{Runs: []packs.UnpackedRun{{Run: run, Pack: "P1", Rows: rows, Digest: state.RowsDigest(rows)}}}
	if replies := r.Step(r.PackRequest("P2", state.ExtractRunID(child)), unpack); replies[1].Err == nil || replies[1].Err.Code != core.CodePacked {
		t.Errorf("restoring the caller returned %v, want a request for the run that it links to", replies[1].Err)
	}
}

func TestPackedValuesServeCacheHits(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	cached := state.Cache{All: true, MaxAge: rig.Age(1000)}
	source := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	q := rig.Call("S1", source, 1)
	q.Cache, q.Arguments = &cached, []state.Value{{Data: []byte("1")}}
	first := r.OK(q).ExecutionID
	r.OK(rig.ReportValue("S1", first, "7"))
	r.OK(rig.ReportValue("S1", source, "8"))
	pack, e := r.PackRequest("P1", state.ExtractRunID(source)), r.Execution(first)
	cachedValue := packs.PackedCacheEntry{Workspace: e.Workspace, Key: e.CacheKey, Execution: first, CreatedAt: e.CreatedAt, CompletedAt: e.CompletedAt, Value: *e.Result.Value}
	pack.Runs[0].Kept = []packs.PackedCacheEntry{cachedValue}
	r.OK(pack)
	r.Now += 1000
	hit := r.CachedCall(root, 1, cached, "1")
	if diff := cmp.Diff([]string{"cached " + first}, r.Links(hit)); diff != "" {
		t.Fatal(diff)
	}
	out := query.Outcome(r.Store.View(), r.Execution(hit).ID())
	if out == nil || out.Type != state.ResultValue || string(out.Value.Data) != "7" {
		t.Errorf("outcome of the cache hit = %+v", out)
	}
	r.Now++
	if miss := r.CachedCall(root, 2, cached, "1"); r.Result(miss) != "none" {
		t.Error("a value that is too old was used")
	}
	evict := &packs.PackRuns{File: packs.PackFile{ID: "P1", BlobKey: "key of P1"}, Workspace: r.Workspace(), Evict: 3}
	r.OK(evict)
	for range r.Store.View().OldestCachedValues() {
		t.Error("a value was not evicted")
	}
}

// A cached value that contains a stream is reused only while the stream's items exist.
func TestCachedStreamsRequireTheirRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root, cached := r.StartRoot(), state.Cache{All: true}
	source := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	q := rig.Call("S1", source, 1)
	q.Cache, q.Arguments = &cached, []state.Value{{Data: []byte("1")}}
	first := r.OK(q).ExecutionID
	r.OK(rig.ReportValue("S1", first, `{"type": "stream", "id": "R:2_0"}`))
	r.OK(rig.ReportValue("S1", source, "8"))
	pack, e := r.PackRequest("P1", state.ExtractRunID(source)), r.Execution(first)
	pack.Runs[0].Kept = []packs.PackedCacheEntry{{Workspace: e.Workspace, Key: e.CacheKey, Execution: first, CreatedAt: e.CreatedAt, CompletedAt: e.CompletedAt, Value: *e.Result.Value}}
	r.OK(pack)
	if hit := r.CachedCall(root, 1, cached, "1"); r.Result(hit) != "cached" {
		t.Errorf("an archived stream was not reused: %s", r.Result(hit))
	}
	r.OK(&packs.DeletePackedRuns{Pack: "P1", Runs: []string{state.ExtractRunID(source)}})
	if miss := r.CachedCall(root, 2, cached, "1"); r.Result(miss) != "none" {
		t.Errorf("a stream whose items were removed was reused: %s", r.Links(miss)[0])
	}
}

func TestOnlyUsableCachedValuesAreRetained(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	cacheValue := func(name string, created, completed int64) {
		scratch := r.Store.Scratch()
		if err := core.NewBatch(scratch, core.Input{Now: r.Now}, &core.Hooks{}).Try(func(d *core.Decision) error {
			packs.CacheValue(d, &packs.PackedCacheEntry{Workspace: w, Key: "k", Execution: name, CreatedAt: created, CompletedAt: completed})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		data, _ := scratch.Entry(r.Now).Encode()
		if err := r.Store.Apply(data); err != nil {
			t.Fatal(err)
		}
	}
	for i, step := range []struct {
		created, completed int64
		want               string
	}{
		{10, 20, "0"},
		{5, 15, "0"},      // created and completed earlier
		{8, 30, "0 2"},    // created earlier, completed later: for a lower max age
		{12, 25, "3 2"},   // replaces the first
		{40, 50, "4"},     // replaces all
		{41, 45, "5 4"},   // newer
		{41, 60, "6"},     // replaces all
		{30, 60, "6"},     // same completion time, created earlier
		{100, 100, "8"},   //
		{100, 100, "8"},   // identical to the previous value
		{101, 90, "10 8"}, //
	} {
		cacheValue(fmt.Sprint(i), step.created, step.completed)
		var names []string
		for k := range r.Store.View().CachedValues(w, "k") {
			names = append(names, k.Execution)
		}
		if got := strings.Join(names, " "); got != step.want {
			t.Errorf("after %d: %s, want %s", i, got, step.want)
		}
	}
}

func TestRemovedRunsAndMergedPacks(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	var ids []string
	for range 4 {
		ids = append(ids, finishedRun(r))
	}
	r.OK(r.PackRequest("P1", ids[0], ids[1]))
	r.OK(r.PackRequest("P2", ids[2], ids[3]))
	r.OK(&packs.DeletePackedRuns{Pack: "P1", Runs: []string{ids[0], "Rnone", ids[2]}})
	r.OK(&packs.DeletePackedRuns{Pack: "P1", Runs: []string{ids[0]}})
	p := r.Store.View().Pack("P1")
	if p.Has(ids[0]) || !p.HasRemoved(ids[0]) || !p.Has(ids[1]) || p.HasRemoved("Rnone") {
		t.Errorf("%+v", p)
	}
	r.Refused(core.CodeNotFound, &runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: w, Step: ids[0] + ":1"})
	merge := &packs.MergePacks{
		File: packs.PackFile{ID: "P3", BlobKey: "b", Size: 1},
		From: []packs.MergedPack{
			{Pack: "P1", Runs: []string{ids[0], ids[1]}},
			{Pack: "P2", Runs: []string{ids[2]}},
		},
	}
	r.Refused(core.CodeBadRequest, merge) // it lacks a run of P2
	merge.From[1].Runs = append(merge.From[1].Runs, ids[3])
	r.OK(merge)
	r.OK(merge)
	got := slices.Sorted(r.Store.View().Pack("P3").RunIDs())
	want := slices.Sorted(slices.Values(ids[1:]))
	if diff := cmp.Diff(want, got); diff != "" || r.PackOf(ids[0]) != "P3" || r.PackOf(ids[3]) != "P3" {
		t.Errorf("%s; %s", diff, r.PackOf(ids[0]))
	}
	r.OK(&packs.DeletePackedRuns{Pack: "P3", Runs: ids})
	if p := r.Store.View().Pack("P3"); p.BlobKey != "" || len(p.RemovedRuns()) != 4 || p.Count() != 0 {
		t.Errorf("%+v", p)
	}
}

func TestDuplicateSubmissionFindsPackedRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	q := rig.SubmitRun(w, r.Now)
	root := r.OK(q).ExecutionID
	r.OK(rig.ReportValue("S1", root, "1"))
	r.OK(r.PackRequest("P1", state.ExtractRunID(root)))
	r.Refused(core.CodePacked, q)
	r.OK(&packs.DeletePackedRuns{Pack: "P1", Runs: []string{state.ExtractRunID(root)}})
	if resp := r.OK(q); resp.RunID != state.ExtractRunID(root) {
		t.Errorf("a removed run was resubmitted as %s", resp.RunID)
	}
}
