package maintenance

import (
	"context"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/scheduler/assets"
)

// asset stores an asset's file list and files, and returns the asset's row.
func (h *gcFixture) asset(id string, files ...string) *state.Asset {
	h.t.Helper()
	l := asset.List{Name: &id, Entries: map[string]asset.Entry{}}
	for _, f := range files {
		l.Entries[f] = asset.Entry{BlobKey: h.put(f)}
	}
	encoded, err := asset.Encode(l)
	if err != nil {
		h.t.Fatal(err)
	}
	key := h.put(string(encoded))
	if h.lists == nil {
		h.lists = map[string]asset.List{}
	}
	h.lists[key] = l
	return &state.Asset{ID: id, Count: len(files), BlobKey: key}
}

// The files of an asset are kept as long as it has a row. The row is deleted when nothing else
// references the asset's list.
func TestAssetFilesAreKeptWhileRowExists(t *testing.T) {
	t.Parallel()
	h, c := newGCFixture(t)
	persisted, read, cached, packed, logged, unused := h.asset("persisted", "m1", "m2"), h.asset("read", "r1", "m1"), h.asset("cached", "g1", "g2"),
		h.asset("packed", "p1", "p2"), h.asset("logged", "l1", "l2"), h.asset("unused", "u1", "m2")
	singleFile := h.asset("single", "o1")
	singleFile.Entry = &state.AssetEntry{Path: "o1", BlobKey: h.key("o1")}
	delete(h.lists, singleFile.BlobKey) // the list of a single-file asset is never read
	h.putRows(persisted, read, cached, packed, logged, unused, singleFile,
		&state.PersistedAsset{Execution: "R:1:1", Asset: "persisted", BlobKey: persisted.BlobKey},
		&state.PersistedAsset{Execution: "R:1:1", Asset: "single", BlobKey: singleFile.BlobKey},
		&state.Dependency{Execution: "R:1:1", On: "read", BlobKey: read.BlobKey},
		&state.CachedValue{Workspace: "W", Key: "k", Value: state.Value{References: []state.Reference{cached.Reference()}}},
		&state.Pack{ID: "P", BlobKey: h.put("pack"), RefsKey: h.put("refs"), Runs: "Rx\n"})
	c.ArchiveRefs = func(context.Context, string) ([]string, error) { return []string{packed.BlobKey}, nil }
	h.logs = []string{logged.BlobKey}
	h.put("unreferenced")
	h.age()
	if n, err := c.round(t.Context()); n != 2 || err != nil {
		t.Fatalf("%d copies removed, want the 2 of the unreferenced blob: %v", n, err)
	}
	if !slices.Equal(h.deletedAssets, []string{"unused"}) {
		t.Errorf("deleted assets: %q", h.deletedAssets)
	}
	h.delete(unused)
	if n, err := c.round(t.Context()); n != 4 || err != nil {
		t.Fatalf("%d copies removed, want the 4 of the deleted asset's list and its own file: %v", n, err)
	}
	for _, file := range []string{"m1", "m2", "r1", "g1", "g2", "p1", "p2", "l1", "l2", "o1"} {
		if h.nodesWith(file) != "[a b]" {
			t.Errorf("%s is on %s", file, h.nodesWith(file))
		}
	}
	delete(h.lists, persisted.BlobKey)
	h.put("unreferenced")
	h.age()
	if n, err := c.round(t.Context()); n != 0 || err == nil {
		t.Errorf("%d removed although an asset's files are unknown", n)
	}
}

// delete removes rows.
func (h *gcFixture) delete(rows ...state.Row) {
	h.t.Helper()
	h.commit(func(tx *state.Tx) {
		for _, r := range rows {
			tx.Delete(r)
		}
	})
}

// An asset that was used in the last few minutes before the state was read is not deleted.
func TestAssetDeletionHasGracePeriod(t *testing.T) {
	t.Parallel()
	h, c := newGCFixture(t)
	h.putRows(h.asset("unused", "u1", "u2"))
	var requests []*assets.DeleteAssets
	c.deleteAssets = func(_ context.Context, r *assets.DeleteAssets) error { requests = append(requests, r); return nil }
	h.age()
	if _, err := c.round(t.Context()); err != nil || len(requests) != 1 || requests[0].Before != assets.AssetGCCutoff(h.store.View().Meta().Time) {
		t.Errorf("%+v %v", requests, err)
	}
}
