package blob

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func (m *fakeMesh) Missing(ctx context.Context, node string, keys []string) ([]string, error) {
	l, err := m.dial(ctx, node)
	if err != nil {
		return nil, err
	}
	return l.Missing(ctx, keys)
}

// holders returns the live nodes that should hold key.
func (m *fakeMesh) holders(key string) []string {
	live := Rank(key, m.Live())
	out := live[:min(3, len(live))]
	slices.Sort(out)
	return out
}

func TestRepairRestoresCopies(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 4)
	var keys []string
	for i := range 60 {
		key, _, err := m.store("n0").Put(t.Context(), bytes.NewReader(fmt.Append(nil, "value ", i)))
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	m.setFault("n1", errNodeDead)
	m.stores["n4"] = newTestLocal(t) // replaces n1
	m.setFault("n3", errNodeDown)    // does not respond
	first, err := m.store("n0").Repair(t.Context(), m.Missing, nil)
	if err != nil || first.Examined == 0 || first.Failed == 0 {
		t.Fatalf("%+v %v", first, err)
	}
	m.setFault("n3", nil)
	copies := first.Copied
	for _, n := range []string{"n0", "n2", "n3", "n4"} {
		r, err := m.store(n).Repair(t.Context(), m.Missing, nil)
		if err != nil || r.Failed > 0 {
			t.Fatalf("%+v %v", r, err)
		}
		copies += r.Copied
	}
	for _, key := range keys {
		nodes := m.nodesWith(key)
		for _, want := range m.holders(key) {
			if !slices.Contains(nodes, want) {
				t.Errorf("%s is on %v, not on %s", key, nodes, want)
			}
		}
	}
	if copies == 0 {
		t.Error("nothing was copied")
	}
	for _, n := range []string{"n0", "n2", "n3", "n4"} {
		if r, _ := m.store(n).Repair(t.Context(), m.Missing, nil); r.Copied != 0 {
			t.Errorf("%s copied %d blobs on the second pass, want 0", n, r.Copied)
		}
	}
}

func TestOnlyOneHolderRepairs(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	key, _, err := m.store("n0").Put(t.Context(), bytes.NewReader([]byte("value")))
	if err != nil {
		t.Fatal(err)
	}
	m.stores["n3"] = newTestLocal(t)
	m.setFault("n1", errNodeDead)
	copies := 0
	for _, n := range []string{"n0", "n2"} { // both nodes see that n3 lacks the blob
		missing := map[string]bool{"n3": true}
		var r RepairResult
		m.store(n).repairOne(t.Context(), key, Rank(key, []string{"n0", "n2", "n3"}), func(node string) (bool, bool) { return missing[node], true }, &r)
		copies += r.Copied
	}
	if copies != 1 {
		t.Errorf("%d copies were made", copies)
	}
}

func TestScrubReplacesDamagedBlobs(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	var keys []string
	for i := range 3 {
		key, _, err := m.store("n0").Put(t.Context(), bytes.NewReader(fmt.Append(nil, "value ", i)))
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	corrupt := func(node, key string) {
		_, file := blobPath(key)
		blobFile := filepath.Join(m.stores[node].dir, file)
		if err := os.Chmod(blobFile, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(blobFile, []byte("corrupt"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	corrupt("n0", keys[1])
	damaged, lost, err := m.store("n0").Scrub(t.Context())
	if damaged != 1 || lost != 0 || err != nil {
		t.Errorf("%d damaged, %d lost, %v", damaged, lost, err)
	}
	if diff := cmp.Diff([]string{"n0", "n1", "n2"}, m.nodesWith(keys[1])); diff != "" {
		t.Error(diff)
	}
	n := 0
	for key, err := range m.stores["n0"].Keys() {
		if err != nil || !slices.Contains(keys, key) {
			t.Errorf("%q %v", key, err)
		}
		n++
	}
	if n != len(keys) {
		t.Errorf("%d keys", n)
	}
}

// fakeExternal is an external store that maps keys to contents.
type fakeExternal map[string]string

func (f fakeExternal) Get(_ context.Context, key string) (io.ReadCloser, error) {
	text, ok := f[key]
	if !ok {
		return nil, notFound(key)
	}
	return io.NopCloser(strings.NewReader(text)), nil
}

func (f fakeExternal) Retains(_ context.Context, key string) (bool, error) {
	_, ok := f[key]
	return ok, nil
}

// A blob that is in an external store needs no copies on the nodes, unless it is leased.
func TestExternallyStoredBlobIsNotReplicated(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	for i := range 3 {
		m.stores[fmt.Sprint("n", i)] = newTestLocal(t)
	}
	n0 := m.store("n0")
	externalKey, localOnlyKey := KeyOf([]byte("external")), KeyOf([]byte("local only"))
	n0.External = fakeExternal{externalKey: "external"}
	for _, text := range []string{"external", "local only"} {
		must(t, m.stores["n0"].PutKey(t.Context(), KeyOf([]byte(text)), strings.NewReader(text)))
	}
	m.stores["n0"].Age(Lease)
	if r, err := n0.Repair(t.Context(), m.Missing, nil); err != nil || r.Copied != 2 {
		t.Errorf("%+v %v", r, err)
	}
	if got := len(m.nodesWith(externalKey)); got != 1 {
		t.Errorf("the external blob is on %d nodes, want 1", got)
	}
	if got := len(m.nodesWith(localOnlyKey)); got != 3 {
		t.Errorf("the local-only blob is on %d nodes, want 3", got)
	}
	r, _, err := n0.Open(t.Context(), externalKey) // leases the blob
	must(t, err)
	must(t, r.Close())
	if r, err := n0.Repair(t.Context(), m.Missing, nil); err != nil || r.Copied != 2 {
		t.Errorf("%+v %v", r, err)
	}
}
