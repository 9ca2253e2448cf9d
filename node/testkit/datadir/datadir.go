// Package datadir spares the nodes in tests most of the CPU time of a first start, which goes
// into unpacking and compiling the embedded Python package.
package datadir

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/pyexec"
)

// Seed creates a data directory that contains the compiled package. The node verifies it like the
// files of an earlier start.
func Seed(t testing.TB, dataDir string) {
	t.Helper()
	dir, err := consensus.OpenDir(dataDir) // a node refuses other files in a directory without an identity
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	scratch := filepath.Join(dataDir, "scratch")
	files, err := compiled()
	if err == nil {
		err = os.Mkdir(scratch, 0o700)
	}
	if err == nil {
		err = os.CopyFS(scratch, files)
	}
	if err != nil {
		t.Fatalf("cannot seed %s: %v", scratch, err)
	}
}

// compiled returns what a new pool writes to its scratch directory.
var compiled = sync.OnceValues(func() (fs.FS, error) {
	dir, err := os.MkdirTemp("", "coflux-test-scratch-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if _, err := pyexec.New(pyexec.Config{Scratch: dir}); err != nil {
		return nil, err
	}
	source, files := os.DirFS(dir), fstest.MapFS{}
	return files, fs.WalkDir(source, ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[path] = &fstest.MapFile{}
			files[path].Data, err = fs.ReadFile(source, path)
		}
		return err
	})
})
