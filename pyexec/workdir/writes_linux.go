//go:build !portable

package workdir

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxWatchedDirs  = 2000 // per deployed directory, because the user's inotify watches are limited
	maxRecentWrites = 64   // per deployed directory
)

// WriteWatcher finds the files that are written in the directories of deployed code. The next
// deploy does not have them, and neither do other nodes.
//
// It uses inotify, which also sees subprocesses and native libraries. Events are read when an
// execution ends, so that none of its writes are missed, and a call that writes nothing costs one
// system call. They do not identify the writer, so each execution that was running is told. The
// zero value is ready for use.
type WriteWatcher struct {
	mu     sync.Mutex
	fd     int                     // valid if dirs is not nil
	dirs   map[int]watchedDir      // by watch descriptor
	trees  map[string]*watchedTree // by root
	closed bool
}

type watchedDir struct {
	tree *watchedTree
	path string
}

// watchedTree is the directory of one version of deployed code.
type watchedTree struct {
	root    string
	numDirs int
	recent  []fileWrite // oldest first
}

type fileWrite struct {
	path   string
	seenAt time.Time
	run    string // the last run whose log has reported it
}

// Watch starts watching a directory and its subdirectories.
func (w *WriteWatcher) Watch(root string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return nil
	}
	if w.dirs == nil {
		fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
		if err != nil {
			return fmt.Errorf("cannot create an inotify instance: %w", err)
		}
		w.fd, w.dirs, w.trees = fd, map[int]watchedDir{}, map[string]*watchedTree{}
	}
	w.trees[root] = &watchedTree{root: root}
	return w.add(w.trees[root], root, func(string) {})
}

// add watches dir and its subdirectories, and calls onFile for their files. w.mu must be held.
func (w *WriteWatcher) add(tree *watchedTree, dir string, onFile func(path string)) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		ignored := err != nil || path != dir && ignoredFiles.MatchString(e.Name())
		switch {
		case ignored && e != nil && e.IsDir():
			return filepath.SkipDir
		case ignored:
		case !e.IsDir():
			onFile(path)
		case tree.numDirs >= maxWatchedDirs:
			return fmt.Errorf("%s has more than %d directories", tree.root, maxWatchedDirs)
		default:
			wd, err := unix.InotifyAddWatch(w.fd, path, unix.IN_CREATE|unix.IN_MODIFY|unix.IN_MOVED_TO|unix.IN_ONLYDIR|unix.IN_DONT_FOLLOW)
			if err != nil {
				return fmt.Errorf("cannot watch %s: %w", path, err)
			}
			if _, known := w.dirs[wd]; !known {
				tree.numDirs++
			}
			w.dirs[wd] = watchedDir{tree, path}
		}
		return nil
	})
}

// Forget stops watching a directory.
func (w *WriteWatcher) Forget(root string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for wd, dir := range w.dirs {
		if dir.tree.root == root {
			_, _ = unix.InotifyRmWatch(w.fd, uint32(wd)) // fails if the directory has been removed
			delete(w.dirs, wd)
		}
	}
	delete(w.trees, root)
}

// NumWatched returns the number of directories that are being watched.
func (w *WriteWatcher) NumWatched() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.dirs)
}

// Close stops watching all directories, for good.
func (w *WriteWatcher) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dirs != nil {
		unix.Close(w.fd)
	}
	w.dirs, w.trees, w.closed = nil, nil, true
}

// readEvents records the pending events. w.mu must be held.
func (w *WriteWatcher) readEvents() {
	size, err := unix.IoctlGetInt(w.fd, unix.TIOCINQ) // FIONREAD
	if err != nil || size == 0 {
		return
	}
	buf := make([]byte, size)
	n, _ := unix.Read(w.fd, buf)
	for buf = buf[:max(n, 0)]; len(buf) >= unix.SizeofInotifyEvent; {
		wd, mask := int(int32(binary.NativeEndian.Uint32(buf))), binary.NativeEndian.Uint32(buf[4:])
		end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(buf[12:]))
		name := string(bytes.TrimRight(buf[unix.SizeofInotifyEvent:end], "\x00"))
		buf = buf[end:]
		switch dir, known := w.dirs[wd]; {
		case !known:
		case mask&unix.IN_IGNORED != 0:
			dir.tree.numDirs--
			delete(w.dirs, wd)
		case name == "" || ignoredFiles.MatchString(name):
		case mask&unix.IN_ISDIR != 0:
			_ = w.add(dir.tree, filepath.Join(dir.path, name), dir.tree.record) // as many files as possible are reported
		default:
			dir.tree.record(filepath.Join(dir.path, name))
		}
	}
}

func (t *watchedTree) record(path string) {
	write := fileWrite{path: path, seenAt: time.Now()}
	if i := slices.IndexFunc(t.recent, func(f fileWrite) bool { return f.path == path }); i >= 0 {
		write.run = t.recent[i].run
		t.recent = slices.Delete(t.recent, i, i+1)
	}
	t.recent = append(t.recent[max(0, len(t.recent)-maxRecentWrites+1):], write)
}

// WrittenSince returns the relative paths of the files that were written after start and still
// exist, unless they were just returned for the same run.
func (w *WriteWatcher) WrittenSince(root string, start time.Time, run string) (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	tree := w.trees[root]
	if tree == nil {
		return nil
	}
	w.readEvents()
	for i := len(tree.recent) - 1; i >= 0 && tree.recent[i].seenAt.After(start); i-- {
		if write := &tree.recent[i]; run == "" || write.run != run {
			if _, err := os.Lstat(write.path); err == nil {
				name, _ := filepath.Rel(root, write.path) // path is inside root
				write.run, names = run, append(names, strings.ToValidUTF8(name, "\uFFFD"))
			}
		}
	}
	slices.Sort(names)
	return names
}
