package pyexec

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

func TestSharedFileOutlivesAResultThatPointsToIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	e := &executor{pool: newServices(Config{}, workdir.Area{Dir: dir})}
	stored := filepath.Join(dir, "stored")
	if err := os.WriteFile(stored, nil, 0o400); err != nil {
		t.Fatal(err)
	}
	first, firstErr := e.shareFile(stored)
	release := e.hold(nil)
	e.removeShared()
	next, nextErr := e.shareFile(stored) // for the next call in the same process
	if _, err := os.Stat(first); errors.Join(firstErr, nextErr, err) != nil {
		t.Fatal(firstErr, nextErr, err)
	}
	release()
	if _, err := os.Stat(first); err == nil {
		t.Error("the file remains after the result was released")
	}
	if _, err := os.Stat(next); err != nil {
		t.Error(err)
	}
}

func TestRemovingAValuesDirectoryLeavesStoredFilesUnchanged(t *testing.T) {
	t.Parallel()
	stored, values := filepath.Join(t.TempDir(), "stored"), t.TempDir()
	err := errors.Join(os.WriteFile(stored, nil, 0o400), os.Link(stored, filepath.Join(values, "a.blob")),
		os.Symlink(stored, filepath.Join(values, "b")), os.Chmod(values, 0), confine.RemoveTree(values))
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(stored); err != nil || info.Mode() != 0o400 {
		t.Error(info, err)
	}
}
