//go:build !linux || portable

package supervisor

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const receiveFlags = unix.MSG_DONTWAIT

// headerSize is the size of a frame's header: the lengths of its packet and of its list of
// descriptors, as 32 bits each. The descriptors arrive with the header.
const headerSize = 8

// channel is one end of the control socket. Any goroutine may send, and one receives. It divides a
// stream into frames, because macOS has no SOCK_SEQPACKET.
type channel struct {
	socket
	writing sync.Mutex // held for a whole frame

	// The frame that is arriving. A peer that stops halfway through it must not block the receiver.
	frame []byte
	fds   []int
}

// controlPair creates the two ends of a control socket, both close-on-exec.
func controlPair() (node, supervisor *os.File, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot create the supervisor control socket: %w", err)
	}
	unix.CloseOnExec(fds[0])
	unix.CloseOnExec(fds[1])
	return os.NewFile(uintptr(fds[0]), "supervisor-control"), os.NewFile(uintptr(fds[1]), "supervisor-control"), nil
}

func (c *channel) writePacket(b []byte, fds []int, timeout time.Duration) error {
	frame := binary.BigEndian.AppendUint32(nil, uint32(len(b)))
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(fds)))
	frame = append(frame, b...)
	c.writing.Lock()
	defer c.writing.Unlock()
	c.conn.SetWriteDeadline(time.Now().Add(timeout))
	n, _, err := c.conn.WriteMsgUnix(frame, rights(fds), nil)
	for errors.Is(err, syscall.EMSGSIZE) { // macOS does not wait for room for descriptors
		time.Sleep(time.Millisecond)
		n, _, err = c.conn.WriteMsgUnix(frame, rights(fds), nil)
	}
	if err == nil && n < len(frame) {
		_, err = c.conn.Write(frame[n:])
	}
	return err
}

// trySend sends nothing, because any write to a stream may block halfway through a frame.
func (c *channel) trySend(message) bool { return false }

// receive returns the next message, waiting no longer than deadline.
func (c *channel) receive(deadline time.Time) (message, []int, error) {
	if err := c.fill(headerSize, deadline); err != nil {
		return message{}, nil, err
	}
	size, count := int(binary.BigEndian.Uint32(c.frame)), int(binary.BigEndian.Uint32(c.frame[4:]))
	if size > maxPacket || count != len(c.fds) {
		return message{}, nil, fmt.Errorf("a frame of %d bytes arrived with %d of its %d descriptors", size, len(c.fds), count)
	}
	if err := c.fill(headerSize+size, deadline); err != nil {
		return message{}, nil, err
	}
	packet, fds := c.frame[headerSize:], c.fds
	c.frame, c.fds = c.frame[:0], nil
	return parsePacket(packet, fds)
}

// fill reads until the frame has size bytes. It reads no further, so that all descriptors belong to
// this frame.
func (c *channel) fill(size int, deadline time.Time) error {
	for len(c.frame) < size {
		n, fds, err := c.read(c.buf[:size-len(c.frame)], deadline)
		if err != nil {
			return err
		}
		for _, fd := range fds {
			unix.CloseOnExec(fd) // no process starts meanwhile: only the receiver asks for one
		}
		c.frame, c.fds = append(c.frame, c.buf[:n]...), append(c.fds, fds...)
	}
	return nil
}
