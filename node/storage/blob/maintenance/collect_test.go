package maintenance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/assets"
)

// gcFixture is a mesh of blob directories that share one state. A node can be given a lagging
// replica of that state.
type gcFixture struct {
	t        *testing.T
	store    *state.Store
	locals   map[string]*blob.Local
	replicas map[string]*state.Store // per-node replicas that differ from store
	logs     []string
	lists    map[string]asset.List // asset lists, by blob key
	// deletedAssets lists the assets whose deletion was requested.
	deletedAssets []string
	// afterLeaseCheck is called after all leases have been checked.
	afterLeaseCheck func()
}

func newGCFixture(t *testing.T) (*gcFixture, *collector) {
	h := &gcFixture{t: t, store: state.New(), locals: map[string]*blob.Local{}, replicas: map[string]*state.Store{}, afterLeaseCheck: func() {}}
	for _, node := range []string{"a", "b"} {
		local, err := blob.Open(t.TempDir(), nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = local.Close() })
		h.locals[node] = local
	}
	return h, &collector{
		References: References{
			ArchiveRefs: func(context.Context, string) ([]string, error) { return []string{h.key("packed run value")}, nil },
			Assets:      h.list, LogRefs: h.logRefs,
		},
		members: func() []string { return []string{"a", "b"} },
		read:    func(context.Context) (*state.View, error) { h.afterLeaseCheck(); return h.store.View(), nil },
		deleteAssets: func(_ context.Context, r *assets.DeleteAssets) error {
			h.deletedAssets = append(h.deletedAssets, r.Assets...)
			return nil
		},
		peers: h,
	}
}

func (h *gcFixture) list(_ context.Context, key string) (asset.List, error) {
	list, ok := h.lists[key]
	if !ok {
		return list, errors.New("no such list")
	}
	return list, nil
}

func (h *gcFixture) unleased(_ context.Context, node string) ([]string, error) {
	return unleased(h.locals[node])
}

func (h *gcFixture) logRefs(context.Context, string) ([]string, error) { return h.logs, nil }

func (h *gcFixture) collect(ctx context.Context, node string, c CollectRequest) (int, error) {
	store := h.store
	if h.replicas[node] != nil {
		store = h.replicas[node]
	}
	return remove(ctx, h.locals[node], store, c)
}

func (h *gcFixture) key(text string) string { return blob.KeyOf([]byte(text)) }

// put stores a string on both nodes.
func (h *gcFixture) put(text string) string {
	h.t.Helper()
	for _, local := range h.locals {
		if _, _, err := local.Put(h.t.Context(), bytes.NewReader([]byte(text))); err != nil {
			h.t.Fatal(err)
		}
	}
	return h.key(text)
}

func (h *gcFixture) age() {
	for _, local := range h.locals {
		local.Age(blob.Lease)
	}
}

func (h *gcFixture) putRows(rows ...state.Row) {
	h.t.Helper()
	h.commit(func(tx *state.Tx) {
		for _, r := range rows {
			tx.Put(r)
		}
	})
}

// commit applies the changes that fn makes as one entry.
func (h *gcFixture) commit(fn func(tx *state.Tx)) {
	h.t.Helper()
	scratch := h.store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error {
		fn(tx)
		return nil
	}); err != nil {
		h.t.Fatal(err)
	}
	data, err := scratch.Entry(1).Encode()
	if err == nil {
		err = h.store.Apply(data)
	}
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *gcFixture) nodesWith(text string) string {
	var nodes []string
	for _, node := range []string{"a", "b"} {
		if has, _ := h.locals[node].Has(h.t.Context(), h.key(text)); has {
			nodes = append(nodes, node)
		}
	}
	return fmt.Sprint(nodes)
}

func TestOnlyUnreferencedBlobsAreRemoved(t *testing.T) {
	t.Parallel()
	h, c := newGCFixture(t)
	used := []string{"argument", "result", "fragment", "pack", "refs", "packed run value", "stream items", "item refs", "item value", "log value"}
	for _, text := range append(used, "unreferenced") {
		h.put(text)
	}
	c.ArchiveRefs = func(_ context.Context, list string) ([]string, error) {
		return map[string][]string{h.key("refs"): {h.key("packed run value")}, h.key("item refs"): {h.key("item value")}}[list], nil
	}
	value := state.Value{BlobKey: h.key("result")}
	h.putRows(&state.Step{Run: "R", Number: 1, Arguments: []state.Value{{BlobKey: h.key("argument")}}},
		&state.Execution{Run: "R", Step: 1, Attempt: 1, Result: &state.Result{Type: state.ResultValue, Value: &value}},
		&state.CachedValue{Workspace: "W", Key: "k", Value: state.Value{References: []state.Reference{{Kind: "fragment", BlobKey: h.key("fragment")}}}},
		&state.Pack{ID: "P", BlobKey: h.key("pack"), RefsKey: h.key("refs"), Runs: "Rx\n"},
		&state.Chunk{Stream: "R:1_0", Count: 2, BlobKey: h.key("stream items"), RefsKey: h.key("item refs")})
	h.logs = []string{h.key("log value")}
	if n, err := c.round(t.Context()); n != 0 || err != nil {
		t.Fatalf("%d copies removed before the lease expired: %v", n, err)
	}
	h.age()
	if n, err := c.round(t.Context()); n != 2 || err != nil {
		t.Fatalf("%d copies removed, want 2: %v", n, err)
	}
	for _, text := range used {
		if h.nodesWith(text) != "[a b]" {
			t.Errorf("%s is on %s", text, h.nodesWith(text))
		}
	}
	if h.nodesWith("unreferenced") != "[]" {
		t.Errorf("the unreferenced blob is on %s", h.nodesWith("unreferenced"))
	}
	c.ArchiveRefs = func(context.Context, string) ([]string, error) { return nil, errors.New("unreadable") }
	h.put("unreferenced")
	h.age()
	if n, err := c.round(t.Context()); n != 0 || err == nil {
		t.Errorf("%d removed although a pack's references are unknown", n)
	}
	c.IsLost = func(context.Context, *state.View, string) bool { return true }
	c.RebuildRefs = func(context.Context, *state.View, state.Row) ([]string, error) {
		return []string{h.key("packed run value"), h.key("item value")}, nil
	}
	if n, err := c.round(t.Context()); n != 2 || err != nil {
		t.Errorf("%d copies removed after the lost lists were rebuilt, want 2: %v", n, err)
	}
}

// A writer rewrites an old blob, which changes nothing, and then proposes a row that references it.
// The blob is kept, even if the holders have just reported that its lease had expired.
func TestConcurrentlyRewrittenBlobIsKept(t *testing.T) {
	t.Parallel()
	h, c := newGCFixture(t)
	h.put("old")
	h.age()
	h.afterLeaseCheck = func() { h.put("old") } // its row is committed after the state was read
	if n, err := c.round(t.Context()); n != 0 || err != nil {
		t.Errorf("%d removed: %v", n, err)
	}
	if h.nodesWith("old") != "[a b]" {
		t.Errorf("a blob that is about to be referenced is on %s", h.nodesWith("old"))
	}
}

// A lagging holder removes nothing until it has caught up with the leader's state.
func TestLaggingHolderWaitsForState(t *testing.T) {
	t.Parallel()
	h, c := newGCFixture(t)
	h.put("unreferenced")
	h.age()
	h.putRows(&state.Setting{Name: "voters", Value: 3})
	h.replicas["b"] = state.New()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := c.round(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
	if got := h.nodesWith("unreferenced"); !slices.Contains([]string{"[b]", "[a b]"}, got) {
		t.Errorf("the blob is on %s", got)
	}
}
