package output

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

func TestFailedWriteKeepsTheOldFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := WriteBytes(path, []byte("old")); err != nil {
		t.Fatal(err)
	}
	err := WriteFile(path, atomicfile.SyncNone, func(w io.Writer) error {
		fmt.Fprint(w, "half")
		return io.ErrUnexpectedEOF
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, new(*Error)) {
		t.Errorf("got %v, want the error of the source", err)
	}
	files, _ := os.ReadDir(dir)
	if content, _ := os.ReadFile(path); string(content) != "old" || len(files) != 1 {
		t.Errorf("content %q, files %v", content, files)
	}
}
