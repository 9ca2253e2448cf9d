package pyexec

import (
	"bytes"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// capture keeps the first bytes of a process's output and discards the rest. It owns both ends of
// the pipe.
type capture struct {
	w     *os.File
	t     *tap
	limit int
	buf   bytes.Buffer
}

func newCapture(limit int) (*capture, error) {
	fds, err := newPipe()
	if err != nil {
		return nil, fmt.Errorf("cannot create a pipe: %w", err)
	}
	unix.SetNonblock(fds[0], true)
	c := &capture{w: os.NewFile(uintptr(fds[1]), "|w"), limit: limit}
	t, err := newTap(os.NewFile(uintptr(fds[0]), "|r"), maxOutputLine, true)
	if err != nil {
		c.w.Close()
		return nil, err
	}
	t.onBytes = func(b []byte) {
		c.buf.Write(b[:min(len(b), max(0, c.limit-c.buf.Len()))])
	}
	c.t = t
	return c, nil
}

func (c *capture) start() {
	c.w.Close()
	go c.t.pump()
}

// bytes returns the captured output. It must be called after the process has exited.
func (c *capture) bytes() []byte {
	c.t.finish()
	c.t.mu.Lock()
	defer c.t.mu.Unlock()
	return c.buf.Bytes()
}

func (c *capture) close() {
	c.w.Close()
	c.t.f.Close()
}
