package workdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// MaxSpareDirs is the maximum number of unused working directories that are kept.
const MaxSpareDirs = 64

// Pool is a pool of working directories. Creating and removing a directory costs more than most
// executions, so an untouched one is reused. An execution changes to its directory after importing
// its module, so the import sees the node's directory, as in a fork server.
type Pool struct {
	Root string
	Area Area // determines which user owns them

	mu    sync.Mutex
	spare []Dir
}

// Dir is a working directory with its state at creation.
type Dir struct {
	Path    string
	initial dirState
	emptyAt time.Time // when it was last returned to the pool; zero if it is new
}

// dirState changes with any modification of a directory: added or removed entries, mode, owner,
// attributes, or replacement of the directory itself.
type dirState struct {
	dev, ino   uint64
	mode, uid  uint32
	ctim, mtim unix.Timespec
}

// Take returns a clean directory: a spare one if available, or a new one with the given name.
func (w *Pool) Take(name string) (Dir, error) {
	for {
		d, ok := w.pop()
		if !ok {
			break
		}
		// The directory was empty when it was returned to the pool, and any later modification
		// would have changed its state.
		if current, err := statDir(d.Path); err == nil && current == d.initial {
			return d, nil
		}
		confine.RemoveTree(d.Path)
	}
	d := Dir{Path: filepath.Join(w.Root, w.Area.UnguessableName(name))}
	if err := w.Area.User.Do(func() error { return os.Mkdir(d.Path, 0o700) }); err != nil {
		return Dir{}, fmt.Errorf("failed to create temp dir: %w", err)
	}
	var err error
	if d.initial, err = statDir(d.Path); err != nil {
		return Dir{}, fmt.Errorf("failed to create temp dir: %w", err)
	}
	return d, nil
}

// Put returns a directory that is no longer in use to the pool.
func (w *Pool) Put(d Dir) {
	now := time.Now()
	clean := d.IsCleanSince(d.emptyAt)
	if d.emptyAt = now; !clean || !w.push(d) {
		confine.RemoveTree(d.Path)
	}
}

func (w *Pool) pop() (Dir, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.spare)
	if n == 0 {
		return Dir{}, false
	}
	d := w.spare[n-1]
	w.spare = w.spare[:n-1]
	return d, true
}

func (w *Pool) push(d Dir) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.spare) >= MaxSpareDirs {
		return false
	}
	w.spare = append(w.spare, d)
	return true
}

// Drop removes the spare directories.
func (w *Pool) Drop() {
	for {
		d, ok := w.pop()
		if !ok {
			return
		}
		confine.RemoveTree(d.Path)
	}
}

// Upper bounds on the granularity of file timestamps: the kernel's, and that of file systems that
// store no fractions of a second.
const (
	kernelTick = 50 * time.Millisecond
	coarseTick = 2*time.Second + kernelTick
)

// IsCleanSince is like isClean, for a directory that was empty at the given time. It is three times
// as fast if that time was well after the directory was created, because any later modification
// would have changed its timestamps.
func (d Dir) IsCleanSince(emptyAt time.Time) bool {
	tick := kernelTick
	if d.initial.ctim.Nsec == 0 {
		tick = coarseTick
	}
	if emptyAt.Sub(time.Unix(d.initial.ctim.Unix())) < tick {
		return d.isClean()
	}
	current, err := statDir(d.Path)
	return err == nil && current == d.initial
}

// isClean reports whether the directory was never modified. File timestamps have a granularity of a
// few milliseconds, so an unchanged state alone does not prove that it is empty.
func (d Dir) isClean() bool {
	current, err := statDir(d.Path)
	return err == nil && current == d.initial && confine.AsOwner(d.Path, func() error { return checkEmpty(d.Path) }) == nil
}

// checkEmpty returns an error unless a directory is known to be empty. It takes three system calls;
// os.ReadDir takes ten.
func checkEmpty(dir string) error {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var buf [1024]byte
	n, err := unix.ReadDirent(fd, buf[:])
	_, _, names := unix.ParseDirent(buf[:max(0, n)], 1, nil) // without . and ..
	if err == nil && len(names) > 0 {
		err = unix.ENOTEMPTY
	}
	return err
}

// MayExist reports whether a directory exists, or that is unknown.
func MayExist(path string) bool {
	_, err := statDir(path)
	return !errors.Is(err, os.ErrNotExist)
}

func statDir(path string) (dirState, error) {
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		return dirState{}, err
	}
	return dirState{
		dev: uint64(st.Dev), ino: st.Ino, mode: uint32(st.Mode), uid: st.Uid, ctim: st.Ctim, mtim: st.Mtim,
	}, nil
}
