package archive

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/streams"
)

// Items are merged out of the tables until one row holds 64 × 64 of them, and all remain readable.
func TestLongStreamUsesFewRows(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	root := k.startExecution()
	id, _ := state.ParseStreamID(k.do(&streams.OpenStream{Session: "S", Execution: root}).Stream)
	const items = state.ChunksPerMerge*state.ChunksPerMerge + 2*state.ChunksPerMerge + 3
	key := func(n int64) string { return fmt.Sprintf("%064x", n) } // the blob key of an item
	for n := range int64(items) {
		item := state.Value{Data: fmt.Append(nil, n)}
		if n%1000 == 0 {
			item = state.Value{BlobKey: key(n), Size: 1}
		}
		k.do(&streams.WriteStream{Session: "S", Execution: root, First: n, Items: []state.Value{item}})
		if n%500 == 0 { // merge while writing continues
			k.merge()
		}
	}
	k.merge()
	v := k.store.View()
	chunks := slices.Collect(v.Chunks(id, 0))
	if len(chunks) != 1+2+3 || v.StreamLength(id) != items {
		t.Errorf("%d items are in %d rows", v.StreamLength(id), len(chunks))
	}
	refs, err := k.archiver.Reader.References(t.Context(), chunks[0].RefsKey)
	if want := []string{key(0), key(1000), key(2000), key(3000), key(4000)}; err != nil || !slices.Equal(refs, want) {
		t.Errorf("the items refer to %v, want %v (%v)", refs, want, err)
	}
	for from := int64(0); from < items; from += 7 {
		got, err := k.archiver.Reader.Items(t.Context(), v, id, from)
		if err != nil || len(got) == 0 {
			t.Fatalf("items starting at %d: %d, %v", from, len(got), err)
		}
		for n, item := range got {
			if index := from + int64(n); string(item.Data) != fmt.Sprint(index) && item.BlobKey != key(index) {
				t.Fatalf("item %d is %q", index, item.Data)
			}
		}
	}
	if got, err := k.archiver.Reader.Items(t.Context(), v, id, items); err != nil || len(got) != 0 {
		t.Errorf("got %d items past the end of the stream, %v", len(got), err)
	}
	k.do(&executions.ReportResult{Session: "S", Execution: root, Result: state.Result{Type: state.ResultCancelled}})
	k.archive(id.Run)
	for p := range k.store.View().Packs() {
		if all, err := k.archiver.Reader.References(t.Context(), p.RefsKey); err != nil || !slices.Contains(all, key(3000)) || !slices.Contains(all, chunks[0].BlobKey) {
			t.Errorf("an archived stream refers to %v, %v", all, err)
		}
	}
}

// A stream that cannot be merged now neither stops the leader nor blocks other streams.
func TestMergingSkipsUnmergeableStreams(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	write := func(root string, chunks int64) state.StreamID {
		id, _ := state.ParseStreamID(k.do(&streams.OpenStream{Session: "S", Execution: root}).Stream)
		for n := range chunks {
			k.do(&streams.WriteStream{Session: "S", Execution: root, First: n, Items: []state.Value{{Data: []byte("1")}}})
		}
		return id
	}
	// The first chunks of this run are missing, as happens while a run is being archived or
	// restored.
	root := k.startExecution()
	partial := write(root, state.ChunksPerMerge)
	k.do(&executions.ReportResult{Session: "S", Execution: root, Result: state.Result{Type: state.ResultCancelled}})
	rows, digest, err := state.EncodeRun(k.store.View(), partial.Run)
	if err != nil {
		t.Fatal(err)
	}
	k.archive(partial.Run)
	rows = slices.DeleteFunc(rows, func(e state.Effect) bool { return e.Table != state.TableChunks })
	k.do(&packs.UnpackRuns{Runs: []packs.UnpackedRun{{Run: partial.Run, Pack: k.store.View().PackByRun(partial.Run).ID, Rows: rows[1:], More: true, Digest: digest}}})
	// The items of this stream are in lost blobs.
	lost := write(k.startExecution(), 2*state.ChunksPerMerge)
	for n := range int64(state.ChunksPerMerge) {
		k.do(&streams.MergeChunks{Stream: lost.String(), First: 2 * n, Next: 2*n + 2, BlobKey: fmt.Sprintf("%064x", 1)})
	}
	intact := write(k.startExecution(), state.ChunksPerMerge)
	if err := k.archiver.mergeItems(t.Context()); err == nil {
		t.Error("the lost blob was not reported")
	}
	if n := len(slices.Collect(k.store.View().Chunks(intact, 0))); n != 1 {
		t.Errorf("the stream that could be merged has %d chunks", n)
	}
}

// Streams that are written as fast as they are merged do not starve the archiver's other work.
func TestMergingTerminates(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	root, next := k.startExecution(), int64(0)
	k.do(&streams.OpenStream{Session: "S", Execution: root})
	write := func() {
		for range state.ChunksPerMerge {
			k.do(&streams.WriteStream{Session: "S", Execution: root, First: next, Items: []state.Value{{Data: []byte("1")}}})
			next++
		}
	}
	write()
	now, merged := time.Duration(0), 0
	k.archiver.Clock = func() time.Duration { return now }
	k.archiver.Do = func(ctx context.Context, r core.Request) (core.Reply, error) {
		if now, merged = now+time.Second, merged+1; merged < 30 {
			write()
		}
		return k.decide(ctx, r)
	}
	if k.merge(); merged == 0 || merged >= 30 {
		t.Errorf("got %d merges, want 1 to 29", merged)
	}
}

// Reading a corrupt item file returns an error, whatever the file contains.
func TestCorruptItemFile(t *testing.T) {
	t.Parallel()
	w, err := newItemWriter("R:1_0", 0)
	if err == nil {
		err = w.add(slices.Repeat([]state.Value{{Data: []byte("1")}}, 2*blockItems))
	}
	if err != nil {
		t.Fatal(err)
	}
	file, err := w.close()
	if err != nil {
		t.Fatal(err)
	}
	id, _ := state.ParseStreamID("R:1_0")
	for n := range file.Len() {
		for _, bad := range [][]byte{file.Bytes()[:n], append(slices.Clone(file.Bytes()[:n]), slices.Repeat([]byte{0xff}, file.Len()-n)...)} {
			if items, err := readItems(bytes.NewReader(bad), int64(len(bad)), id, blockItems+3); err == nil && len(items) != blockItems-3 {
				t.Fatalf("corrupt starting at byte %d: got %d items", n, len(items))
			}
		}
	}
}

// While a run is being archived, its first items are already gone from the tables, so they are read
// from the archive, which has all of them.
func TestItemsOfRunBeingArchived(t *testing.T) {
	t.Parallel()
	rows := func(from int64) (rows []state.Effect) {
		for first := from; first < 6; first += 2 {
			row, err := state.EncodeRow(&state.Chunk{Stream: "R:1_0", First: first, Items: []state.Value{{Data: fmt.Append(nil, first)}, {Data: fmt.Append(nil, first+1)}}})
			if err != nil {
				t.Fatal(err)
			}
			rows = append(rows, row)
		}
		return rows
	}
	remaining, err := state.NewView(rows(4))
	if err != nil {
		t.Fatal(err)
	}
	archived, err := state.NewView(rows(0))
	if err != nil {
		t.Fatal(err)
	}
	id, _ := state.ParseStreamID("R:1_0")
	for item := range int64(6) {
		got, err := (&Reader{}).Items(t.Context(), remaining.WithFallback(archived), id, item)
		if err != nil || len(got) == 0 || string(got[0].Data) != fmt.Sprint(item) {
			t.Errorf("item %d is %v, %v", item, got, err)
		}
	}
}
