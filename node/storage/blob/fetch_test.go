package blob

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// If a holder does not start responding, other holders are tried too.
func TestFetchDoesNotWaitForSlowHolder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t, 4)
		key := KeyOf([]byte("content"))
		var others []string
		for _, node := range Rank(key, m.Live()) {
			if node == "n0" {
				continue
			}
			others = append(others, node)
			if _, _, err := m.stores[node].Put(t.Context(), strings.NewReader("content")); err != nil {
				t.Fatal(err)
			}
		}
		m.setFault(others[0], errHang)
		m.setFault(others[1], errHang)
		start := time.Now()
		r, size, err := m.store("n0").Open(t.Context(), key)
		if err != nil || size != int64(len("content")) {
			t.Fatal(size, err)
		}
		_ = r.Close()
		if elapsed := time.Since(start); elapsed > peerTimeout/2 || elapsed < 2*fetchHedgeDelay {
			t.Errorf("the fetch took %s, with two holders that do not respond for %s each", elapsed, fetchHedgeDelay)
		}
		has, err := m.stores["n0"].Has(t.Context(), key)
		if !has || err != nil {
			t.Errorf("the fetched blob was not stored: %v", err)
		}
	})
}

// A holder starts sending a large blob without verifying it first, which could outlast the reader's
// timeout. The reader detects corruption and tries the next holder.
func TestLargeBlobIsVerifiedByReader(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	content := strings.Repeat("x", maxPeerVerifySize+1)
	key := KeyOf([]byte(content))
	order := Rank(key, m.Live())
	for _, node := range order[:2] {
		if _, _, err := m.stores[node].Put(t.Context(), strings.NewReader(content)); err != nil {
			t.Fatal(err)
		}
	}
	path, err := m.stores[order[0]].Path(t.Context(), key)
	if err := errors.Join(err, os.Remove(path), os.WriteFile(path, []byte("y"+content[1:]), 0o600)); err != nil {
		t.Fatal(err)
	}
	peerReader, size, err := m.stores[order[0]].OpenForPeer(t.Context(), key)
	if err != nil || size != int64(len(content)) {
		t.Fatal(size, err)
	}
	_ = peerReader.Close()
	if got, err := ReadAll(t.Context(), m.store(order[2]), key, size); err != nil || string(got) != content {
		t.Errorf("%.10q, %v", got, err)
	}
}

// A blob that is streamed from another node is not stored locally, and corruption in transit is
// detected at the end of the stream.
func TestOpenRemoteStreamsWithoutStoring(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	key, _, err := m.store("n1").Put(t.Context(), strings.NewReader("content"))
	must(t, err)
	reader := ""
	for n, l := range m.stores {
		if has, err := l.Has(t.Context(), key); err != nil {
			t.Fatal(err)
		} else if n != "n1" && has {
			must(t, os.Remove(filepath.Join(l.dir, blobFile(key))))
			reader = n
		}
	}
	r, err := m.store(reader).OpenRemote(t.Context(), key)
	must(t, err)
	got, err := io.ReadAll(NewVerifyingReader(key, r))
	if must(t, errors.Join(err, r.Close())); string(got) != "content" {
		t.Errorf("%q", got)
	}
	if has, err := m.stores[reader].Has(t.Context(), key); has || err != nil {
		t.Errorf("the blob was stored: %t %v", has, err)
	}
	if _, err := io.ReadAll(NewVerifyingReader(key, strings.NewReader("Content"))); !errors.Is(err, ErrHashMismatch) {
		t.Error(err)
	}
	if _, err := m.store(reader).OpenRemote(t.Context(), KeyOf([]byte("none"))); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	m.setFault("n1", errNodeDown)
	if _, err := m.store(reader).OpenRemote(t.Context(), key); errors.Is(err, ErrNotFound) || err == nil {
		t.Errorf("an unreachable node is treated as not having the blob: %v", err)
	}
}

func blobFile(key string) string {
	_, file := blobPath(key)
	return file
}
