// Package output writes the results of commands to files and to standard output. It records write
// errors, so that they are neither lost nor mistaken for errors of the data's source.
package output

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

// Error is a failed write on this machine.
type Error struct {
	Name string // the destination, as the user knows it
	Err  error
}

func (e *Error) Error() string {
	cause := e.Err
	if errno, ok := errors.AsType[syscall.Errno](cause); ok {
		cause = errno // omits the name of a temporary file
	}
	return fmt.Sprintf("cannot write to %s: %v", e.Name, cause)
}

func (e *Error) Unwrap() error { return e.Err }

// wrap returns err as an *Error, or nil if err is nil.
func wrap(name string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{name, err}
}

// Writer is an io.Writer that records its first error.
type Writer struct {
	// OnError, if set before the first write, is called with the first error.
	OnError func(error)

	name string
	dest io.Writer
	err  atomic.Pointer[Error]
}

// Stdout returns a Writer for a program's standard output.
func Stdout(dest io.Writer) *Writer { return &Writer{name: "standard output", dest: dest} }

// Write implements [io.Writer]. Its errors are of type *Error.
func (w *Writer) Write(p []byte) (int, error) {
	n, err := w.dest.Write(p)
	if err == nil || len(p) == 0 { // a full device also rejects empty writes
		return n, nil
	}
	if w.err.CompareAndSwap(nil, &Error{w.name, err}) && w.OnError != nil {
		w.OnError(w.Err())
	}
	return n, w.Err()
}

// Err returns the first write error, or nil.
func (w *Writer) Err() error {
	if err := w.err.Load(); err != nil {
		return err
	}
	return nil
}

// Unwrap returns the destination of w if it is a *Writer, and otherwise w itself.
func Unwrap(w io.Writer) io.Writer {
	if recorder, ok := w.(*Writer); ok {
		return recorder.dest
	}
	return w
}

// WriteFile calls produce to write the file at path, which appears only once it is complete. A write
// error takes precedence over the error that it causes in produce. Devices and pipes are written in
// place, because a rename would replace them.
func WriteFile(path string, sync atomicfile.SyncMode, produce func(io.Writer) error) error {
	w := &Writer{name: path}
	var commit func() error
	if isSpecial(path) {
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return wrap(path, err)
		}
		defer file.Close()
		w.dest, commit = file, file.Close
	} else {
		file, err := atomicfile.Create(path, atomicfile.Options{Sync: sync, Prefix: "." + filepath.Base(path) + "."})
		if err != nil {
			return wrap(path, err)
		}
		defer file.Discard()
		w.dest, commit = file, file.Commit
	}
	err := produce(w)
	if err = cmp.Or(w.Err(), err); err != nil {
		return err
	}
	return wrap(path, commit())
}

// WriteBytes is like WriteFile for content in memory, and does not flush it to disk.
func WriteBytes(path string, content []byte) error {
	return WriteFile(path, atomicfile.SyncNone, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// isSpecial reports whether path names an open descriptor, or anything but a regular file.
func isSpecial(path string) bool {
	info, err := os.Stat(path)
	return err == nil && (!info.Mode().IsRegular() || path == "/dev/stdout" || path == "/dev/stderr" || strings.HasPrefix(path, "/dev/fd/"))
}
