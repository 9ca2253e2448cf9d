package e2e

import (
	"path/filepath"
	"sync"
)

// root is the top of the source tree. Tests run in the packages one level below this one.
var root = sync.OnceValue(func() string {
	dir, err := filepath.Abs(filepath.Join("..", "..", "..", "..", ".."))
	if err != nil {
		panic(err)
	}
	return dir
})

// Source returns the absolute path of a file in the source tree, or of the tree itself.
func Source(path ...string) string { return filepath.Join(root(), filepath.Join(path...)) }

// Testdata returns the absolute path of a file in the testdata directory of this package, which
// holds the data of released versions and the modules that several packages serve.
func Testdata(path ...string) string {
	return Source("cmd/internal/dev/e2e/testdata", filepath.Join(path...))
}
