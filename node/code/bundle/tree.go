package bundle

import (
	"errors"
	"io/fs"
	"os"
	"path"
)

// tree is like os.Root, but keeps the last directory open. An os.Root opens every parent of a file for
// each call, which costs more than reading a typical module.
type tree struct {
	root    *os.Root
	dir     *os.Root // nil until the first call
	dirName string
}

func openTree(dir string) (*tree, error) {
	root, err := os.OpenRoot(dir)
	return &tree{root: root}, err
}

func (t *tree) Close() error { return errors.Join(t.closeDir(), t.root.Close()) }

func (t *tree) closeDir() error {
	if t.dir == nil {
		return nil
	}
	return t.dir.Close()
}

func (t *tree) Lstat(name string) (fs.FileInfo, error) { return inParent(t, name, (*os.Root).Lstat) }
func (t *tree) ReadFile(name string) ([]byte, error)   { return inParent(t, name, (*os.Root).ReadFile) }
func (t *tree) Readlink(name string) (string, error)   { return t.root.Readlink(name) }

// inParent applies an operation to a file in its own directory. If that fails, it applies it in the
// root, so that an error has the whole name.
func inParent[T any](t *tree, name string, operation func(*os.Root, string) (T, error)) (T, error) {
	if dirName := path.Dir(name); dirName != t.dirName {
		dir, err := t.root.OpenRoot(dirName)
		if err != nil {
			return operation(t.root, name)
		}
		_ = t.closeDir() // it was only read
		t.dir = dir
		t.dirName = dirName
	}
	if result, err := operation(t.dir, path.Base(name)); err == nil {
		return result, nil
	}
	return operation(t.root, name)
}
