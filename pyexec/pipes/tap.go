package pipes

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// ReadSize is the size of one read. Read buffers are pooled, and a tap holds one only while it
// reads.
const ReadSize = 64 << 10

var readBuffers = sync.Pool{New: func() any { b := make([]byte, ReadSize); return &b }}

// Tap reads a pipe and passes complete lines, without the newline, to OnLine on whichever goroutine
// reads. mu makes reading and handling atomic, so that Drain can be called from anywhere and
// returns once everything that was in the pipe has been handled.
type Tap struct {
	f             *os.File
	raw           syscall.RawConn
	OnLine        func(line []byte)
	limit         int  // longest line kept
	splitLong     bool // split longer lines instead of treating them as an error
	OnLineTooLong func()

	BeforeRead func()       // called by Pump before it reads available data
	onBytes    func([]byte) // if set, receives raw data instead of OnLine

	mu      sync.Mutex
	partial []byte // the start of an unfinished line
}

// NewTap returns a Tap for lines of up to limit bytes. If splitLong is set, a longer line is split.
// Otherwise it is dropped, and OnLineTooLong is called.
func NewTap(f *os.File, limit int, splitLong bool) (*Tap, error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("cannot use an executor pipe: %w", err)
	}
	return &Tap{f: f, raw: raw, limit: limit, splitLong: splitLong}, nil
}

// Pump reads until EOF or until the pipe is closed.
func (t *Tap) Pump() {
	for {
		n := 0
		err := t.raw.Read(func(fd uintptr) bool {
			var err error
			if t.BeforeRead != nil {
				if available, err := unix.IoctlGetInt(int(fd), IoctlUnread); err == nil && available > 0 {
					t.BeforeRead()
				}
			}
			n, err = t.readOnce(int(fd), ReadSize)
			return !errors.Is(err, unix.EAGAIN)
		})
		if err != nil || n <= 0 {
			return
		}
	}
}

// Drain handles only what is currently in the pipe, because a subprocess may keep writing forever.
// Afterwards, no output that was written before a result can arrive after the result.
func (t *Tap) Drain() {
	// Also wait for data that Pump has read but is still handling.
	defer func() { t.mu.Lock(); t.mu.Unlock() }() //lint:ignore SA2001 the empty critical section is used as a barrier
	t.raw.Control(func(fd uintptr) {
		remaining, err := unix.IoctlGetInt(int(fd), IoctlUnread)
		for err == nil && remaining > 0 {
			var n int
			if n, err = t.readOnce(int(fd), remaining); n <= 0 {
				return
			}
			remaining -= n
		}
	})
}

// Finish handles the data left in the pipe, flushes any unfinished line, and closes the pipe.
func (t *Tap) Finish() {
	t.Drain()
	t.Flush()
	t.f.Close()
}

// Flush passes on an unfinished line of output. An unfinished protocol line is discarded.
func (t *Tap) Flush() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.splitLong && len(t.partial) > 0 {
		t.OnLine(t.partial)
	}
	t.partial = nil
}

// readOnce reads once without blocking. n <= 0 means there is no more data (EOF or EAGAIN).
func (t *Tap) readOnce(fd, maxBytes int) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := readBuffers.Get().(*[]byte)
	defer readBuffers.Put(b)
	for {
		n, err := unix.Read(fd, (*b)[:min(maxBytes, ReadSize)])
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

func (t *Tap) split(b []byte) {
	for len(b) > 0 {
		i := bytes.IndexByte(b, '\n')
		if i < 0 {
			t.appendPartial(b)
			return
		}
		if len(t.partial) == 0 && i <= t.limit {
			t.OnLine(b[:i])
		} else if t.appendPartial(b[:i]); len(t.partial) > 0 {
			line := t.partial
			t.partial = nil // do not retain a long line's memory
			t.OnLine(line)
		}
		b = b[i+1:]
	}
}

func (t *Tap) appendPartial(b []byte) {
	if len(t.partial)+len(b) <= t.limit {
		t.partial = append(t.partial, b...)
		return
	}
	if !t.splitLong {
		t.partial = nil
		t.OnLineTooLong()
		return
	}
	t.partial = append(t.partial, b...)
	for len(t.partial) > t.limit {
		end := runeBoundary(t.partial, t.limit)
		t.OnLine(t.partial[:end])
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

// VisibleLine returns the part of a line that a terminal would show. A progress bar may overwrite a
// line after a carriage return.
func VisibleLine(line []byte) []byte {
	line = bytes.TrimRight(line, "\r")
	i := bytes.LastIndexByte(line, '\r')
	if i >= 0 && len(bytes.TrimSpace(line[i:])) == 0 {
		return nil // the line was erased
	}
	return line[i+1:]
}
