package blob

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

// hold leases blobs on a node.
func (m *fakeMesh) hold(ctx context.Context, node string, keys []string) ([]string, error) {
	l, err := m.dial(ctx, node)
	if err != nil {
		return nil, err
	}
	return l.Hold(ctx, keys)
}

func (l *Local) countUnleased(t *testing.T) (n int) {
	t.Helper()
	for _, err := range l.Unleased() {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	return n
}

// Holding a blob leases every copy, and replicates the blob if it has too few copies.
func TestHoldLeasesAndReplicates(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	var keys []string
	for _, text := range []string{"here", "there", "everywhere"} {
		nodes := map[string][]string{"here": {"n0"}, "there": {"n2"}, "everywhere": {"n0", "n1", "n2"}}[text]
		for _, n := range nodes {
			if _, _, err := m.stores[n].Put(t.Context(), strings.NewReader(text)); err != nil {
				t.Fatal(err)
			}
		}
		keys = append(keys, KeyOf([]byte(text)))
	}
	for _, l := range m.stores {
		l.Age(Lease)
	}
	if n := m.stores["n2"].countUnleased(t); n != 2 {
		t.Fatalf("%d blobs are not leased on n2", n)
	}
	if err := m.store("n0").Hold(t.Context(), m.hold, keys); err != nil {
		t.Fatal(err)
	}
	for i, key := range keys {
		if nodes := m.nodesWith(key); len(nodes) != 3 {
			t.Errorf("blob %d is on %v", i, nodes)
		}
	}
	for name, l := range m.stores {
		if n := l.countUnleased(t); n != 0 {
			t.Errorf("%d blobs are not leased on %s", n, name)
		}
	}
}

func TestHoldFailsForMissingBlob(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	missing := KeyOf([]byte("nothing"))
	start := time.Now()
	if err := m.store("n0").Hold(t.Context(), m.hold, []string{missing}); !errors.Is(err, ErrNotFound) {
		t.Errorf("%v", err)
	}
	if time.Since(start) > fetchTimeout/2 {
		t.Error("Hold waited although all nodes reported the blob as missing")
	}
	if err := m.store("n0").Hold(t.Context(), m.hold, []string{"../x"}); !errors.Is(err, ErrBadKey) {
		t.Errorf("%v", err)
	}
	if err := m.store("n0").Hold(t.Context(), m.hold, nil); err != nil {
		t.Error(err)
	}
	m.setFault("n2", errNodeDown)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := m.store("n0").Hold(ctx, m.hold, []string{missing}); err == nil || errors.Is(err, ErrNotFound) {
		t.Errorf("with an unreachable node: got %v, want an error other than ErrNotFound", err)
	}
}
