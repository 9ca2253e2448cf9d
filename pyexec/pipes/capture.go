package pipes

import (
	"bytes"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Capture keeps the first bytes of a process's output and discards the rest. It owns both ends of
// the pipe.
type Capture struct {
	Writer *os.File
	t      *Tap
	limit  int
	buf    bytes.Buffer
}

// NewCapture returns a Capture that keeps up to limit bytes.
func NewCapture(limit int) (*Capture, error) {
	fds, err := newPipe()
	if err != nil {
		return nil, fmt.Errorf("cannot create a pipe: %w", err)
	}
	unix.SetNonblock(fds[0], true)
	c := &Capture{Writer: os.NewFile(uintptr(fds[1]), "|w"), limit: limit}
	t, err := NewTap(os.NewFile(uintptr(fds[0]), "|r"), ReadSize, true)
	if err != nil {
		c.Writer.Close()
		return nil, err
	}
	t.onBytes = func(b []byte) {
		c.buf.Write(b[:min(len(b), max(0, c.limit-c.buf.Len()))])
	}
	c.t = t
	return c, nil
}

// Start begins to read, once the process has inherited Writer.
func (c *Capture) Start() {
	c.Writer.Close()
	go c.t.Pump()
}

// Bytes returns the captured output. It must be called after the process has exited.
func (c *Capture) Bytes() []byte {
	c.t.Finish()
	c.t.mu.Lock()
	defer c.t.mu.Unlock()
	return c.buf.Bytes()
}

// Close closes both ends of the pipe.
func (c *Capture) Close() {
	c.Writer.Close()
	c.t.f.Close()
}
