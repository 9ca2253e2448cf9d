package pyexec

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// maxSpareDirs is the maximum number of unused working directories that are kept.
const maxSpareDirs = 64

// workDirs is a pool of working directories. Creating and removing a directory costs more than most
// executions, so an untouched one is reused. An execution changes to its directory after importing
// its module, so the import sees the node's directory, as in a fork server.
type workDirs struct {
	root string
	area area // determines which user owns them

	mu    sync.Mutex
	spare []workDir
}

// workDir is a working directory with its state at creation.
type workDir struct {
	path    string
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

// take returns a clean directory: a spare one if available, or a new one with the given name.
func (w *workDirs) take(name string) (workDir, error) {
	for {
		d, ok := w.pop()
		if !ok {
			break
		}
		// The directory was empty when it was returned to the pool, and any later modification
		// would have changed its state.
		if current, err := statDir(d.path); err == nil && current == d.initial {
			return d, nil
		}
		confine.RemoveTree(d.path)
	}
	d := workDir{path: filepath.Join(w.root, w.area.unguessableName(name))}
	if err := w.area.user.Do(func() error { return os.Mkdir(d.path, 0o700) }); err != nil {
		return workDir{}, fmt.Errorf("failed to create temp dir: %w", err)
	}
	var err error
	if d.initial, err = statDir(d.path); err != nil {
		return workDir{}, fmt.Errorf("failed to create temp dir: %w", err)
	}
	return d, nil
}

// put returns a directory that is no longer in use to the pool.
func (w *workDirs) put(d workDir) {
	now := time.Now()
	clean := d.isCleanSince(d.emptyAt)
	if d.emptyAt = now; !clean || !w.push(d) {
		confine.RemoveTree(d.path)
	}
}

func (w *workDirs) pop() (workDir, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.spare)
	if n == 0 {
		return workDir{}, false
	}
	d := w.spare[n-1]
	w.spare = w.spare[:n-1]
	return d, true
}

func (w *workDirs) push(d workDir) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.spare) >= maxSpareDirs {
		return false
	}
	w.spare = append(w.spare, d)
	return true
}

// drop removes the spare directories.
func (w *workDirs) drop() {
	for {
		d, ok := w.pop()
		if !ok {
			return
		}
		confine.RemoveTree(d.path)
	}
}

// Upper bounds on the granularity of file timestamps: the kernel's, and that of file systems that
// store no fractions of a second.
const (
	kernelTick = 50 * time.Millisecond
	coarseTick = 2*time.Second + kernelTick
)

// isCleanSince is like isClean, for a directory that was empty at the given time. It is three times
// as fast if that time was well after the directory was created, because any later modification
// would have changed its timestamps.
func (d workDir) isCleanSince(emptyAt time.Time) bool {
	tick := kernelTick
	if d.initial.ctim.Nsec == 0 {
		tick = coarseTick
	}
	if emptyAt.Sub(time.Unix(d.initial.ctim.Unix())) < tick {
		return d.isClean()
	}
	current, err := statDir(d.path)
	return err == nil && current == d.initial
}

// isClean reports whether the directory was never modified. File timestamps have a granularity of a
// few milliseconds, so an unchanged state alone does not prove that it is empty.
func (d workDir) isClean() bool {
	current, err := statDir(d.path)
	return err == nil && current == d.initial && confine.AsOwner(d.path, func() error { return checkEmpty(d.path) }) == nil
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

func statDir(path string) (dirState, error) {
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		return dirState{}, err
	}
	return dirState{
		dev: uint64(st.Dev), ino: st.Ino, mode: uint32(st.Mode), uid: st.Uid, ctim: st.Ctim, mtim: st.Mtim,
	}, nil
}
