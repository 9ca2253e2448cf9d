package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// socket is the part of a channel that both backends have.
type socket struct {
	conn         *net.UnixConn
	buf, oob     []byte
	readDeadline time.Time // conn's current deadline; zero if none
}

// newChannel converts f to a channel and closes f.
func newChannel(f *os.File) (*channel, error) {
	conn, err := controlConn(f)
	if err != nil {
		return nil, err
	}
	return &channel{socket: socket{conn: conn, buf: make([]byte, maxPacket), oob: make([]byte, unix.CmsgSpace(4*maxFiles))}}, nil
}

// controlConn converts f to a connection and closes f.
func controlConn(f *os.File) (*net.UnixConn, error) {
	c, err := net.FileConn(f)
	if err != nil {
		return nil, fmt.Errorf("cannot use the supervisor control socket: %w", err)
	}
	f.Close()
	u, ok := c.(*net.UnixConn)
	if !ok {
		return nil, fmt.Errorf("the supervisor control socket is a %T, not a unix socket", c)
	}
	u.SetWriteBuffer(1 << 20)
	return u, nil
}

func (c *socket) close() { c.conn.Close() }

// send writes one packet. It gives up after timeout, because the peer may be stopped.
func (c *channel) send(m message, files []*os.File, timeout time.Duration) error {
	b, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode a message to the supervisor: %w", err)
	}
	if len(b) > maxPacket {
		return fmt.Errorf("%w: %d KiB, the maximum is %d", errTooLong, len(b)>>10, maxPacket>>10)
	}
	fds := make([]int, len(files))
	for i, f := range files {
		raw, err := f.SyscallConn()
		if err != nil {
			return fmt.Errorf("descriptor %d of a new process: %w", i, err)
		}
		if err := raw.Control(func(fd uintptr) { fds[i] = int(fd) }); err != nil {
			return fmt.Errorf("descriptor %d of a new process: %w", i, err)
		}
	}
	if err := c.writePacket(b, fds, timeout); err != nil {
		return fmt.Errorf("write to the control socket: %w", err)
	}
	return nil
}

// read makes one call of recvmsg, waiting no longer than deadline. It keeps an earlier deadline
// that is already set, because setting one costs more than handling most messages.
func (c *socket) read(buf []byte, deadline time.Time) (int, []int, error) {
	raw, err := c.conn.SyscallConn()
	if err != nil {
		return 0, nil, err
	}
	if !deadline.IsZero() && (c.readDeadline.IsZero() || deadline.Before(c.readDeadline)) {
		c.readDeadline = deadline
		c.conn.SetReadDeadline(deadline)
	}
	n, oobn := 0, 0
	var rerr error
	recv := func(fd uintptr) {
		n, oobn, _, _, rerr = unix.Recvmsg(int(fd), buf, c.oob, receiveFlags)
	}
	err = raw.Read(func(fd uintptr) bool {
		recv(fd)
		return rerr != unix.EAGAIN && rerr != unix.EINTR
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		// A packet may be pending anyway.
		c.readDeadline = time.Time{}
		c.conn.SetReadDeadline(time.Time{})
		if err = raw.Control(recv); err == nil && (rerr == unix.EAGAIN || rerr == unix.EINTR) {
			err = os.ErrDeadlineExceeded
		}
	}
	if err != nil {
		return 0, nil, err
	}
	if rerr != nil {
		return 0, nil, rerr
	}
	if n == 0 && oobn == 0 {
		return 0, nil, net.ErrClosed // the peer has exited
	}
	return n, parseRights(c.oob[:oobn]), nil
}

// rights encodes descriptors as ancillary data.
func rights(fds []int) []byte {
	if len(fds) == 0 {
		return nil
	}
	return unix.UnixRights(fds...)
}

// parseRights returns the descriptors in ancillary data.
func parseRights(oob []byte) (fds []int) {
	scms, _ := unix.ParseSocketControlMessage(oob) // the kernel has written it
	for i := range scms {
		if received, err := unix.ParseUnixRights(&scms[i]); err == nil {
			fds = append(fds, received...)
		}
	}
	return fds
}
