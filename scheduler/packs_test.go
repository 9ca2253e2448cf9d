package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// rowsToPack returns the rows that a pack file would contain for each run.
func (r *rig) rowsToPack(runs ...string) map[string][]state.Effect {
	r.Helper()
	rows := map[string][]state.Effect{}
	for _, run := range runs {
		effects, _, err := state.EncodeRun(r.store.View(), run)
		if err != nil {
			r.Fatal(err)
		}
		rows[run] = effects
	}
	return rows
}

// packRequest returns a request to pack the given runs of workspace w in their current state.
func (r *rig) packRequest(pack string, runs ...string) *PackRuns {
	r.Helper()
	q := &PackRuns{File: PackFile{ID: pack, BlobKey: "key of " + pack, Size: 1, First: 1, Last: 2}, Workspace: r.workspace(), Before: r.now}
	for _, run := range runs {
		_, digest, err := state.EncodeRun(r.store.View(), run)
		if err != nil {
			r.Fatal(err)
		}
		q.Runs = append(q.Runs, PackedRun{ID: run, Digest: digest})
	}
	return q
}

// finishedRun creates a finished run with one child.
func (r *rig) finishedRun() (run string) {
	r.Helper()
	root := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(reportValue("S1", child, "1"))
	r.ok(reportValue("S1", root, "2"))
	return state.ExtractRunID(root)
}

func (r *rig) packOf(run string) string {
	if p := r.store.View().PackByRun(run); p != nil {
		return p.ID
	}
	return ""
}

func countRows(v *state.View, run string) (n int) {
	for range v.RunRows(run) {
		n++
	}
	return n
}

func TestPackUnpackRoundTrip(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.workspace()
	r.session("S1", 8)
	run, other := r.finishedRun(), r.finishedRun()
	rows := r.rowsToPack(run, other)
	r.ok(r.packRequest("P1", run))
	r.ok(r.packRequest("P1", other))
	v := r.store.View()
	if v.Run(run) != nil || countRows(v, run)+countRows(v, other) != 0 || r.packOf(run) != "P1" || r.packOf(other) != "P1" || r.packOf("Rnone") != "" {
		t.Errorf("%d rows remain, packed in %q", countRows(v, run), r.packOf(run))
	}
	r.refused(CodePacked, &RerunStep{RequestID: ulidAt(r.now), Workspace: r.workspace(), Step: run + ":2"})
	r.refused(CodePacked, &Cancel{Workspace: r.workspace(), Execution: run + ":1:1"})
	r.refused(CodePacked, &RespondInput{RequestID: ulidAt(r.now), Input: run + "/i1"})
	unpack := &UnpackRuns{Runs: []UnpackedRun{{Run: run, Pack: "P1", Rows: rows[run], Digest: state.RowsDigest(rows[run])}}}
	r.ok(unpack)
	r.ok(unpack) // a duplicate request
	if diff := cmp.Diff(rows[run], r.rowsToPack(run)[run], encodedRows); diff != "" || r.packOf(run) != "" || r.packOf(other) != "P1" {
		t.Errorf("the run changed after unpacking: %s", diff)
	}
	if rerun := r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: r.workspace(), Step: run + ":2"}); rerun.ExecutionID != run+":2:2" {
		t.Errorf("the rerun has ID %s", rerun.ExecutionID)
	}
}

func TestNeededRunsAreNotPacked(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	root := r.ok(submitRun(w, r.now)).ExecutionID
	q := call("S1", root, 1)
	q.Type, q.Target = state.TypeWorkflow, "flow"
	spawned := r.ok(q).ExecutionID
	child := r.execution(spawned).Result.Link
	r.ok(reportValue("S1", child, "1"))
	r.ok(r.packRequest("P1", state.ExtractRunID(root), state.ExtractRunID(child)))
	if r.packOf(state.ExtractRunID(root)) != "" || r.packOf(state.ExtractRunID(child)) != "" {
		t.Error("an unfinished run, or the run that holds its outcome, was packed")
	}
	r.ok(reportValue("S1", root, "2"))
	earlyRequest := r.packRequest("P1", state.ExtractRunID(root), state.ExtractRunID(child))
	earlyRequest.Before = r.now - 1
	r.ok(earlyRequest)
	staleRequest := r.packRequest("P1", state.ExtractRunID(root))
	staleRequest.Runs[0].Digest++
	r.ok(staleRequest)
	if r.packOf(state.ExtractRunID(root)) != "" {
		t.Error("a run was packed too early, or in an outdated state")
	}
	rows := r.rowsToPack(state.ExtractRunID(root), state.ExtractRunID(child))
	r.ok(r.packRequest("P1", state.ExtractRunID(child), state.ExtractRunID(root)))
	if r.packOf(state.ExtractRunID(root)) != "P1" || r.packOf(state.ExtractRunID(child)) != "P1" {
		t.Error("two runs that only need each other were not packed")
	}
	unpacked := func(run string) UnpackedRun {
		return UnpackedRun{Run: run, Pack: "P1", Rows: rows[run], Digest: state.RowsDigest(rows[run])}
	}
	r.refused(CodePacked, &UnpackRuns{Runs: []UnpackedRun{unpacked(state.ExtractRunID(root))}}) // its link would dangle
	r.ok(&UnpackRuns{Runs: []UnpackedRun{unpacked(state.ExtractRunID(root)), unpacked(state.ExtractRunID(child))}})
	if r.store.View().Pack("P1") != nil {
		t.Error("an empty pack remains")
	}
}

func TestLargeRunIsErasedIncrementally(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 1000)
	root := r.ok(submitRun(w, r.now)).ExecutionID
	for i := range int64(300) {
		r.ok(reportValue("S1", r.ok(call("S1", root, i+1)).ExecutionID, "1"))
	}
	r.ok(reportValue("S1", root, "2"))
	run := state.ExtractRunID(root)
	rows := r.rowsToPack(run)[run]
	r.ok(r.packRequest("P1", run))
	if remaining := countRows(r.store.View(), run); remaining == 0 || r.store.View().Run(run) != nil || !r.last.More {
		t.Fatalf("%d of %d rows are left", remaining, len(rows))
	}
	all := UnpackedRun{Run: run, Pack: "P1", Rows: rows, Digest: state.RowsDigest(rows)}
	r.refused(CodeBusy, &UnpackRuns{Runs: []UnpackedRun{all}})
	r.drain()
	if remaining := countRows(r.store.View(), run); remaining != 0 {
		t.Fatalf("%d rows are left", remaining)
	}
	part := all
	part.Rows, part.More = rows[:100], true
	r.ok(&UnpackRuns{Runs: []UnpackedRun{part}})
	rest := all
	rest.Rows = rows[101:]
	r.refused(CodeBusy, &UnpackRuns{Runs: []UnpackedRun{rest}})
	r.ok(&EraseLeftovers{}) // a new leader takes over
	r.drain()
	if remaining := countRows(r.store.View(), run); remaining != 0 {
		t.Fatalf("%d rows of a packed run are left", remaining)
	}
	r.ok(&UnpackRuns{Runs: []UnpackedRun{part}})
	rest.Rows = rows[100:]
	r.ok(&UnpackRuns{Runs: []UnpackedRun{rest}})
	if diff := cmp.Diff(rows, r.rowsToPack(run)[run], encodedRows); diff != "" || r.store.View().Sweep(eraseSweepID(run)) != nil {
		t.Errorf("the run changed after unpacking: %s", diff)
	}
}

// If the link were restored, it would lead nowhere once the sweep has finished, and a call that
// waits for it would never start.
func TestLinkToRunBeingErasedIsNotRestored(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.workspace()
	r.session("S1", 1000)
	root := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	q := call("S1", root, 1)
	q.Type, q.Target = state.TypeWorkflow, "flow"
	child := r.execution(r.ok(q).ExecutionID).Result.Link
	for i := range int64(300) {
		r.ok(reportValue("S1", r.ok(call("S1", child, i+1)).ExecutionID, "1"))
	}
	r.ok(reportValue("S1", child, "1"))
	r.ok(reportValue("S1", root, "2"))
	run := state.ExtractRunID(root)
	rows := r.rowsToPack(run)[run]
	r.ok(r.packRequest("P1", run))
	unpack := &UnpackRuns{Runs: []UnpackedRun{{Run: run, Pack: "P1", Rows: rows, Digest: state.RowsDigest(rows)}}}
	if replies := r.step(r.packRequest("P2", state.ExtractRunID(child)), unpack); replies[1].Err == nil || replies[1].Err.Code != CodePacked {
		t.Errorf("restoring the caller returned %v, want a request for the run that it links to", replies[1].Err)
	}
}

func TestPackedValuesServeCacheHits(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	cached := state.Cache{All: true, MaxAge: age(1000)}
	source := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	q := call("S1", source, 1)
	q.Cache, q.Arguments = &cached, []state.Value{{Data: []byte("1")}}
	first := r.ok(q).ExecutionID
	r.ok(reportValue("S1", first, "7"))
	r.ok(reportValue("S1", source, "8"))
	pack, e := r.packRequest("P1", state.ExtractRunID(source)), r.execution(first)
	cachedValue := PackedCacheEntry{Workspace: e.Workspace, Key: e.CacheKey, Execution: first, CreatedAt: e.CreatedAt, CompletedAt: e.CompletedAt, Value: *e.Result.Value}
	pack.Runs[0].Kept = []PackedCacheEntry{cachedValue}
	r.ok(pack)
	r.now += 1000
	hit := r.cachedCall(root, 1, cached, "1")
	if diff := cmp.Diff([]string{"cached " + first}, r.links(hit)); diff != "" {
		t.Fatal(diff)
	}
	out := Outcome(r.store.View(), r.execution(hit).ID())
	if out == nil || out.Type != state.ResultValue || string(out.Value.Data) != "7" {
		t.Errorf("outcome of the cache hit = %+v", out)
	}
	r.now++
	if miss := r.cachedCall(root, 2, cached, "1"); r.result(miss) != "none" {
		t.Error("a value that is too old was used")
	}
	evict := &PackRuns{File: PackFile{ID: "P1", BlobKey: "key of P1"}, Workspace: r.workspace(), Evict: 3}
	r.ok(evict)
	for range r.store.View().OldestCachedValues() {
		t.Error("a value was not evicted")
	}
}

// A cached value that contains a stream is reused only while the stream's items exist.
func TestCachedStreamsRequireTheirRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root, cached := r.startRoot(), state.Cache{All: true}
	source := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	q := call("S1", source, 1)
	q.Cache, q.Arguments = &cached, []state.Value{{Data: []byte("1")}}
	first := r.ok(q).ExecutionID
	r.ok(reportValue("S1", first, `{"type": "stream", "id": "R:2_0"}`))
	r.ok(reportValue("S1", source, "8"))
	pack, e := r.packRequest("P1", state.ExtractRunID(source)), r.execution(first)
	pack.Runs[0].Kept = []PackedCacheEntry{{Workspace: e.Workspace, Key: e.CacheKey, Execution: first, CreatedAt: e.CreatedAt, CompletedAt: e.CompletedAt, Value: *e.Result.Value}}
	r.ok(pack)
	if hit := r.cachedCall(root, 1, cached, "1"); r.result(hit) != "cached" {
		t.Errorf("an archived stream was not reused: %s", r.result(hit))
	}
	r.ok(&DeletePackedRuns{Pack: "P1", Runs: []string{state.ExtractRunID(source)}})
	if miss := r.cachedCall(root, 2, cached, "1"); r.result(miss) != "none" {
		t.Errorf("a stream whose items were removed was reused: %s", r.links(miss)[0])
	}
}

func TestOnlyUsableCachedValuesAreRetained(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	cacheValue := func(name string, created, completed int64) {
		scratch := r.store.Scratch()
		if err := newBatch(scratch, Input{Now: r.now}, &Hooks{}).try(func(d *decision) error {
			d.cacheValue(&PackedCacheEntry{Workspace: w, Key: "k", Execution: name, CreatedAt: created, CompletedAt: completed})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		data, _ := scratch.Entry(r.now).Encode()
		if err := r.store.Apply(data); err != nil {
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
		for k := range r.store.View().CachedValues(w, "k") {
			names = append(names, k.Execution)
		}
		if got := strings.Join(names, " "); got != step.want {
			t.Errorf("after %d: %s, want %s", i, got, step.want)
		}
	}
}

func TestRemovedRunsAndMergedPacks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	var runs []string
	for range 4 {
		runs = append(runs, r.finishedRun())
	}
	r.ok(r.packRequest("P1", runs[0], runs[1]))
	r.ok(r.packRequest("P2", runs[2], runs[3]))
	r.ok(&DeletePackedRuns{Pack: "P1", Runs: []string{runs[0], "Rnone", runs[2]}})
	r.ok(&DeletePackedRuns{Pack: "P1", Runs: []string{runs[0]}})
	p := r.store.View().Pack("P1")
	if p.Has(runs[0]) || !p.HasRemoved(runs[0]) || !p.Has(runs[1]) || p.HasRemoved("Rnone") {
		t.Errorf("%+v", p)
	}
	r.refused(CodeNotFound, &RerunStep{RequestID: ulidAt(r.now), Workspace: w, Step: runs[0] + ":1"})
	merge := &MergePacks{File: PackFile{ID: "P3", BlobKey: "b", Size: 1}, From: []MergedPack{{"P1", []string{runs[0], runs[1]}}, {"P2", []string{runs[2]}}}}
	r.refused(CodeBadRequest, merge) // it lacks a run of P2
	merge.From[1].Runs = append(merge.From[1].Runs, runs[3])
	r.ok(merge)
	r.ok(merge)
	got := slices.Sorted(r.store.View().Pack("P3").RunIDs())
	want := slices.Sorted(slices.Values(runs[1:]))
	if diff := cmp.Diff(want, got); diff != "" || r.packOf(runs[0]) != "P3" || r.packOf(runs[3]) != "P3" {
		t.Errorf("%s; %s", diff, r.packOf(runs[0]))
	}
	r.ok(&DeletePackedRuns{Pack: "P3", Runs: runs})
	if p := r.store.View().Pack("P3"); p.BlobKey != "" || len(p.RemovedRuns()) != 4 || p.Count() != 0 {
		t.Errorf("%+v", p)
	}
}

func TestDuplicateSubmissionFindsPackedRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	q := submitRun(w, r.now)
	root := r.ok(q).ExecutionID
	r.ok(reportValue("S1", root, "1"))
	r.ok(r.packRequest("P1", state.ExtractRunID(root)))
	r.refused(CodePacked, q)
	r.ok(&DeletePackedRuns{Pack: "P1", Runs: []string{state.ExtractRunID(root)}})
	if resp := r.ok(q); resp.RunID != state.ExtractRunID(root) {
		t.Errorf("a removed run was resubmitted as %s", resp.RunID)
	}
}

// encodedRows is a cmp option for comparing encoded rows.
var encodedRows = cmpopts.IgnoreUnexported(state.Effect{}, RaiseSchema{})
