package pyexec

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// readSize is the size of one read. Read buffers are pooled, and a tap holds one only while it
// reads.
const readSize = 64 << 10

var readBuffers = sync.Pool{New: func() any { b := make([]byte, readSize); return &b }}

// tap reads a pipe and passes complete lines, without the newline, to onLine on whichever goroutine
// reads. mu makes reading and handling atomic, so that drain can be called from anywhere and
// returns once everything that was in the pipe has been handled.
type tap struct {
	f             *os.File
	raw           syscall.RawConn
	onLine        func(line []byte)
	limit         int  // longest line kept
	splitLong     bool // split longer lines instead of treating them as an error
	onLineTooLong func()

	beforeRead func()       // called by pump before it reads available data
	onBytes    func([]byte) // if set, receives raw data instead of onLine

	mu      sync.Mutex
	partial []byte // the start of an unfinished line
}

func newTap(f *os.File, limit int, splitLong bool) (*tap, error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("cannot use an executor pipe: %w", err)
	}
	return &tap{f: f, raw: raw, limit: limit, splitLong: splitLong}, nil
}

// pump reads until EOF or until the pipe is closed.
func (t *tap) pump() {
	for {
		n := 0
		err := t.raw.Read(func(fd uintptr) bool {
			var err error
			if t.beforeRead != nil {
				if available, err := unix.IoctlGetInt(int(fd), ioctlUnread); err == nil && available > 0 {
					t.beforeRead()
				}
			}
			n, err = t.readOnce(int(fd), readSize)
			return !errors.Is(err, unix.EAGAIN)
		})
		if err != nil || n <= 0 {
			return
		}
	}
}

// drain handles only what is currently in the pipe, because a subprocess may keep writing forever.
// Afterwards, no output that was written before a result can arrive after the result.
func (t *tap) drain() {
	// Also wait for data that pump has read but is still handling.
	defer func() { t.mu.Lock(); t.mu.Unlock() }() //lint:ignore SA2001 the empty critical section is used as a barrier
	t.raw.Control(func(fd uintptr) {
		remaining, err := unix.IoctlGetInt(int(fd), ioctlUnread)
		for err == nil && remaining > 0 {
			var n int
			if n, err = t.readOnce(int(fd), remaining); n <= 0 {
				return
			}
			remaining -= n
		}
	})
}

// finish handles the data left in the pipe, flushes any unfinished line, and closes the pipe.
func (t *tap) finish() {
	t.drain()
	t.flush()
	t.f.Close()
}

// flush passes on an unfinished line of output. An unfinished protocol line is discarded.
func (t *tap) flush() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.splitLong && len(t.partial) > 0 {
		t.onLine(t.partial)
	}
	t.partial = nil
}

// readOnce reads once without blocking. n <= 0 means there is no more data (EOF or EAGAIN).
func (t *tap) readOnce(fd, maxBytes int) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := readBuffers.Get().(*[]byte)
	defer readBuffers.Put(b)
	for {
		n, err := unix.Read(fd, (*b)[:min(maxBytes, readSize)])
		if err == unix.EINTR {
			continue
		}
		if n > 0 && t.onBytes != nil {
			t.onBytes((*b)[:n])
		} else if n > 0 {
			t.split((*b)[:n])
		}
		return n, err
	}
}

func (t *tap) split(b []byte) {
	for len(b) > 0 {
		i := bytes.IndexByte(b, '\n')
		if i < 0 {
			t.appendPartial(b)
			return
		}
		if len(t.partial) == 0 && i <= t.limit {
			t.onLine(b[:i])
		} else if t.appendPartial(b[:i]); len(t.partial) > 0 {
			line := t.partial
			t.partial = nil // do not retain a long line's memory
			t.onLine(line)
		}
		b = b[i+1:]
	}
}

func (t *tap) appendPartial(b []byte) {
	if len(t.partial)+len(b) <= t.limit {
		t.partial = append(t.partial, b...)
		return
	}
	if !t.splitLong {
		t.partial = nil
		t.onLineTooLong()
		return
	}
	t.partial = append(t.partial, b...)
	for len(t.partial) > t.limit {
		end := runeBoundary(t.partial, t.limit)
		t.onLine(t.partial[:end])
		t.partial = append([]byte(nil), t.partial[end:]...)
	}
}

// runeBoundary returns n, or slightly less if n would split a UTF-8 character.
func runeBoundary(b []byte, n int) int {
	for i := n; i > n-4 && i > 0; i-- {
		if b[i]&0xC0 != 0x80 {
			return i
		}
	}
	return n
}

// visibleLine returns the part of a line that a terminal would show. A progress bar may overwrite a
// line after a carriage return.
func visibleLine(line []byte) []byte {
	line = bytes.TrimRight(line, "\r")
	i := bytes.LastIndexByte(line, '\r')
	if i >= 0 && len(bytes.TrimSpace(line[i:])) == 0 {
		return nil // the line was erased
	}
	return line[i+1:]
}
