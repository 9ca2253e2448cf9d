//go:build !portable

package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const receiveFlags = unix.MSG_DONTWAIT | unix.MSG_CMSG_CLOEXEC

// channel is one end of the control socket, a SOCK_SEQPACKET pair. Any goroutine may send, and one
// receives.
type channel struct{ socket }

// controlPair creates the two ends of a control socket, both close-on-exec.
func controlPair() (node, supervisor *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot create the supervisor control socket: %w", err)
	}
	return os.NewFile(uintptr(fds[0]), "supervisor-control"), os.NewFile(uintptr(fds[1]), "supervisor-control"), nil
}

func (c *channel) writePacket(b []byte, fds []int, timeout time.Duration) error {
	oob := rights(fds)
	err := sendNow(c.conn, b, oob)
	if err != nil {
		c.conn.SetWriteDeadline(time.Now().Add(timeout))
		_, _, err = c.conn.WriteMsgUnix(b, oob, nil)
	}
	if errors.Is(err, syscall.EMSGSIZE) {
		return fmt.Errorf("%w: %d KiB does not fit in the socket buffer", errTooLong, len(b)>>10)
	}
	return err
}

// trySend sends a message if it can do so without blocking.
func (c *channel) trySend(m message) bool {
	b, err := json.Marshal(m)
	return err == nil && len(b) <= maxPacket && sendNow(c.conn, b, nil) == nil
}

// sendNow writes one packet if it can do so without blocking. Most packets are sent this way,
// because setting a deadline costs more than sending the packet.
func sendNow(c *net.UnixConn, b, oob []byte) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var serr error
	if err := raw.Control(func(fd uintptr) { serr = unix.Sendmsg(int(fd), b, oob, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL) }); err != nil {
		return err
	}
	return serr
}

// receive returns the next message, waiting no longer than deadline.
func (c *channel) receive(deadline time.Time) (message, []int, error) {
	n, fds, err := c.read(c.buf, deadline)
	if err != nil {
		return message{}, nil, err
	}
	return parsePacket(c.buf[:n], fds)
}
