package workdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// TempDir is a directory owned by this process in the system's temporary directory. It is not in
// the data directory because a socket path is limited to 107 characters, and libraries such as
// multiprocessing create sockets in it. Its lock signals that the process is alive, including to
// programs that clean up old temporary files (systemd-tmpfiles).
type TempDir struct {
	Path string
	lock *os.File
}

// unlockedTempPrefix is the name prefix of directories that are not locked yet.
const unlockedTempPrefix = "coflux-new-"

// NewTempDir creates a directory coflux-KIND-NUMBER and removes directories of the same kind left
// behind by dead processes.
func NewTempDir(kind string) (*TempDir, error) {
	tmp, err := filepath.Abs(tempRoot())
	if err != nil {
		return nil, fmt.Errorf("cannot use the temporary directory: %w", err)
	}
	prefix := "coflux-" + kind + "-"
	stale, _ := filepath.Glob(filepath.Join(tmp, prefix+"*")) // the patterns are valid
	unlocked, _ := filepath.Glob(filepath.Join(tmp, unlockedTempPrefix+"*"))
	for _, d := range unlocked {
		if info, err := os.Stat(d); err == nil && time.Since(info.ModTime()) > time.Minute { // a newer directory may be about to be locked
			stale = append(stale, d)
		}
	}
	for _, d := range stale {
		if lock, err := lockDir(d); err == nil { // otherwise its process is alive, or it belongs to another user
			confine.RemoveTree(d)
			lock.Close()
		}
	}
	// Use a different name until the directory is locked, or a process starting now would mistake
	// it for a dead process's directory.
	unlockedDir, err := os.MkdirTemp(tmp, unlockedTempPrefix)
	if err != nil {
		return nil, fmt.Errorf("cannot create a temporary directory: %w; set TMPDIR to a writable directory", err)
	}
	d := &TempDir{Path: filepath.Join(tmp, prefix+strings.TrimPrefix(filepath.Base(unlockedDir), unlockedTempPrefix))}
	if d.lock, err = lockDir(unlockedDir); err == nil {
		err = os.Rename(unlockedDir, d.Path)
	}
	if err != nil {
		os.RemoveAll(unlockedDir)
		if d.lock != nil {
			d.lock.Close()
		}
		return nil, fmt.Errorf("cannot use temporary directory %s: %w; set TMPDIR to another directory", unlockedDir, err)
	}
	return d, nil
}

// Remove removes the directory. Whatever cannot be removed now is removed by the next process of
// the same kind.
func (d *TempDir) Remove() {
	confine.RemoveTree(d.Path)
	d.lock.Close()
}

func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.IsDir() {
		err = errors.New("not a directory")
	}
	if err == nil {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
