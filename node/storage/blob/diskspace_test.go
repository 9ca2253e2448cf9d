package blob

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestFullDiskRefusesWrites(t *testing.T) {
	t.Parallel()
	l := newTestLocal(t)
	errNoSpace := fmt.Errorf("%w: simulated", ErrFull)
	checks, space := 0, 1<<30
	l.checkSpace = func(isLocal bool) error {
		checks++
		if space <= 0 && !isLocal {
			return errNoSpace
		}
		return nil
	}
	existingKey, _, err := l.Put(t.Context(), strings.NewReader("kept"))
	if err != nil || checks != 1 {
		t.Fatal(err, checks)
	}
	space = 0
	if err := l.PutKey(t.Context(), KeyOf([]byte("new")), strings.NewReader("new")); !errors.Is(err, ErrFull) {
		t.Errorf("%v", err)
	}
	if _, _, err := l.Put(t.Context(), strings.NewReader("own")); err != nil {
		t.Errorf("a write by the local node: %v", err)
	}
	if r, _, err := l.Open(t.Context(), existingKey); err != nil {
		t.Errorf("an existing blob cannot be read: %v", err)
	} else {
		_ = r.Close()
	}

	// The disk fills up during the write, and no partial data remains.
	space = 2
	l.checkSpace = func(bool) error {
		if space--; space < 0 {
			return errNoSpace
		}
		return nil
	}
	large := bytes.Repeat([]byte("v"), 5*spaceCheckBytes)
	if _, _, err := l.Put(t.Context(), bytes.NewReader(large)); !errors.Is(err, ErrFull) {
		t.Errorf("%v", err)
	}
	for key, err := range l.Keys() {
		if key == KeyOf(large) || err != nil {
			t.Errorf("%s %v", key, err)
		}
	}
}

// A node with a full disk is treated as unavailable: the copies go to the next-ranked nodes.
func TestCopiesSkipFullNode(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	m.voters = 2
	fillDisk := func(node string) {
		m.stores[node].checkSpace = func(bool) error { return fmt.Errorf("%w: %s", ErrFull, node) }
	}
	fillDisk("n1")
	key, _, err := m.store("n0").Put(t.Context(), strings.NewReader("one"))
	if nodes := m.nodesWith(key); err != nil || fmt.Sprint(nodes) != "[n0 n2]" {
		t.Errorf("the blob is on %v: %v", nodes, err)
	}
	fillDisk("n2")
	start := time.Now()
	if _, _, err := m.store("n0").Put(t.Context(), strings.NewReader("two")); !errors.Is(err, ErrFull) || !errors.Is(err, ErrUnderReplicated) {
		t.Errorf("%v", err)
	}
	if time.Since(start) > peerTimeout {
		t.Error("Put waited for disk space")
	}
}

// A write waits for a node that is briefly down if that node is needed to reach the required number
// of copies.
func TestPutWaitsForDownNodeWhenAnotherIsFull(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	m.voters = 2
	m.stores["n1"].checkSpace = func(bool) error { return ErrFull }
	m.setFault("n2", errNodeDown)
	recovery := time.AfterFunc(300*time.Millisecond, func() { m.setFault("n2", nil) })
	defer recovery.Stop()
	key, _, err := m.store("n0").Put(t.Context(), strings.NewReader("one"))
	if nodes := m.nodesWith(key); err != nil || fmt.Sprint(nodes) != "[n0 n2]" {
		t.Errorf("the blob is on %v: %v", nodes, err)
	}
}
