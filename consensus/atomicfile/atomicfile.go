// Package atomicfile writes files so that readers see either the old or the new content, never a
// partial write. The content goes to a temporary file in the same directory, which is then renamed.
package atomicfile

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
)

// TempPrefix is the default prefix for the names of temporary files.
const TempPrefix = ".new-"

// SyncMode selects what is flushed to disk when a file is committed.
type SyncMode int

const (
	// SyncNone flushes nothing. After a power failure, the file may be incomplete.
	SyncNone SyncMode = iota
	// SyncContent flushes the content. After a power failure, the file is complete, but may be the
	// old one.
	SyncContent
	// SyncAll flushes the content and the directory, so the new file survives a power failure.
	SyncAll
)

// Options controls how a file is written. The zero value writes a file that only its owner can
// access, and does not flush it.
type Options struct {
	Sync        SyncMode
	Perm        fs.FileMode // permissions before the umask; 0600 if zero
	IgnoreUmask bool        // set Perm exactly
	Prefix      string      // prefix of the temporary file's name; TempPrefix if empty
}

// File is a file that appears at its path only when it is committed.
type File struct {
	temp *os.File
	path string
	opts Options
}

// Create starts writing the file at path. The caller must call Discard, typically with defer.
func Create(path string, opts Options) (*File, error) {
	opts.Perm = cmp.Or(opts.Perm, 0o600)
	// Unlike os.CreateTemp, os.OpenFile accepts permissions and applies the umask to them.
	const maxAttempts = 100
	for attempt := 1; ; attempt++ {
		name := cmp.Or(opts.Prefix, TempPrefix) + strconv.FormatUint(uint64(rand.Uint32()), 10)
		temp, err := os.OpenFile(filepath.Join(filepath.Dir(path), name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, opts.Perm)
		if err == nil {
			return &File{temp: temp, path: path, opts: opts}, nil
		}
		if !errors.Is(err, fs.ErrExist) || attempt == maxAttempts {
			return nil, err
		}
	}
}

// Write implements [io.Writer].
func (f *File) Write(p []byte) (int, error) { return f.temp.Write(p) }

// ReadFrom implements [io.ReaderFrom], so that [io.Copy] can copy between files in the kernel.
func (f *File) ReadFrom(r io.Reader) (int64, error) { return f.temp.ReadFrom(r) }

// Commit moves the file to its path, replacing any existing file.
func (f *File) Commit() error { return f.commit(os.Rename) }

func (f *File) commit(publish func(temp, path string) error) error {
	var err error
	if f.opts.IgnoreUmask {
		err = f.temp.Chmod(f.opts.Perm)
	}
	if err == nil && f.opts.Sync >= SyncContent {
		err = f.temp.Sync()
	}
	if err = errors.Join(err, f.temp.Close()); err != nil {
		return err
	}
	if err := publish(f.temp.Name(), f.path); err != nil {
		return err
	}
	if f.opts.Sync == SyncAll {
		return SyncDir(filepath.Dir(f.path))
	}
	return nil
}

// Discard closes and removes the temporary file. It does not affect a committed file.
func (f *File) Discard() {
	_ = f.temp.Close()
	_ = os.Remove(f.temp.Name())
}

// Write writes data to the file at path, replacing any existing file.
func Write(path string, data []byte, opts Options) error {
	return write(path, data, opts, os.Rename)
}

// WriteNew is like Write, but fails with an error that matches [fs.ErrExist] if the file exists.
// The file system must support hard links.
func WriteNew(path string, data []byte, opts Options) error {
	return write(path, data, opts, os.Link)
}

func write(path string, data []byte, opts Options, publish func(temp, path string) error) error {
	f, err := Create(path, opts)
	if err != nil {
		return err
	}
	defer f.Discard()
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.commit(publish)
}

// SyncDir makes changes to a directory's entries durable. It does nothing on Windows, which cannot
// sync directories.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// RemoveUnfinished removes the temporary files with the default prefix that killed processes have
// left in dir. No write to dir may be in progress.
func RemoveUnfinished(dir string) {
	leftovers, _ := filepath.Glob(filepath.Join(dir, TempPrefix+"*")) // best effort
	for _, file := range leftovers {
		_ = os.Remove(file)
	}
}
