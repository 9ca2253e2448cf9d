package blob

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestUploadIsReplicatedWhileItArrives(t *testing.T) {
	t.Parallel()
	content := largeContent(0)
	key := KeyOf(content)
	for _, want := range []error{nil, ErrHashMismatch, io.ErrUnexpectedEOF} {
		nodes := newMesh(t, 2)
		partial := filepath.Join(nodes.stores["n1"].dir, tmpDir, "*")
		synctest.Test(t, func(t *testing.T) {
			r, w := io.Pipe()
			done := make(chan error)
			go func() { done <- nodes.store("n0").PutKey(t.Context(), key, r) }()
			w.Write(content[:largeSize])
			time.Sleep(time.Hour) // a slow client
			if files, _ := filepath.Glob(partial); len(files) != 1 || stat(t, files[0]).Size() != largeSize {
				t.Errorf("the peer has not received the first part: %v", files)
			}
			copies := 0
			switch want {
			case nil:
				w.Write(content[largeSize:])
				copies = 2
			case io.ErrUnexpectedEOF:
				w.CloseWithError(want)
			}
			w.Close()
			err := <-done
			synctest.Wait()
			files, _ := filepath.Glob(partial)
			if !errors.Is(err, want) || len(nodes.nodesWith(key)) != copies || len(files) > 0 || nodes.puts.Load() != 1 {
				t.Errorf("PutKey: %v, want %v; copies on %v; left %v; %d transfers", err, want, nodes.nodesWith(key), files, nodes.puts.Load())
			}
		})
	}
}

func TestPutReplacesOnlyCorruptCopiesOfALargeBlob(t *testing.T) {
	t.Parallel()
	nodes, content := newMesh(t, 3), largeContent(0)
	m, key := nodes.store("n0"), KeyOf(content)
	must(t, m.PutKey(t.Context(), key, bytes.NewReader(content)))
	path, err := nodes.stores["n1"].Path(t.Context(), key)
	must(t, errors.Join(err, os.Chmod(path, 0o600), os.Truncate(path, largeSize)))
	must(t, m.PutKey(t.Context(), key, bytes.NewReader(content)))
	if puts := nodes.puts.Load(); puts != 3 || len(nodes.nodesWith(key)) != 3 {
		t.Errorf("%d transfers, copies on %v", puts, nodes.nodesWith(key))
	}
	if err := m.PutKey(t.Context(), key, bytes.NewReader(content[1:])); !errors.Is(err, ErrHashMismatch) {
		t.Errorf("PutKey with other content: %v", err)
	}
}
