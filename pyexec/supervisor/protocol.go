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

// The control socket is a SOCK_SEQPACKET pair. Each packet is one JSON message, with descriptors as
// SCM_RIGHTS. When one side exits, its peer reads everything that was already sent, then EOF.
//
//	node -> supervisor  spawn (+fds) | fork (+fds, from a fork server) | forkServer (start one)
//	                    kill | end, interrupt (with a grace period) | lease (start or update) | confine
//	                    expire | resume | sync | exportSpans | exportDiverged
//	                    measure | resample | endStrays | killall | alive | peers | quit
//	supervisor -> node  started | failed | notForked | exited | fenced | activity | childOOM | paused | synced
//	                    done (reply to confine, measure and endStrays)
//	                    forkServerReady | forkServerRefused | forkServerEnded
//
// Both sides are the same program, so the messages may change with each version.

// maxPacket is the maximum packet size. The kernel refuses to send more than the socket buffer
// holds (about 200 KiB).
const maxPacket = 180 << 10

// maxFiles is the maximum number of descriptors in a packet.
const maxFiles = 8

// message is a control message in either direction. Most fields apply only to some operations.
type message struct {
	Op    string        `json:"op"`
	ID    uint64        `json:"id,omitempty"`
	Argv  []string      `json:"argv,omitempty"`
	Env   []string      `json:"env,omitempty"`
	Dir   string        `json:"dir,omitempty"`
	Until int64         `json:"until,omitempty"`
	Lease Lease         `json:"lease,omitzero"`
	Peers []DeathReport `json:"peers,omitempty"`

	ForkServerID uint64   `json:"forkServerId,omitempty"` // for fork
	Memory       int64    `json:"memory,omitempty"`       // bytes: a limit, Process.Base or a measurement
	CPUs         float64  `json:"cpus,omitempty"`
	Activity     Activity `json:"activity,omitzero"`
	HasJob       bool     `json:"hasJob,omitempty"`
	Unlimited    bool     `json:"unlimited,omitempty"`
	Usage        Usage    `json:"usage,omitzero"`

	Pid    int         `json:"pid,omitempty"`
	Status *ExitStatus `json:"status,omitempty"`
	Text   string      `json:"text,omitempty"`
}

// controlPair creates the two ends of a control socket, both close-on-exec.
func controlPair() (node, supervisor *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot create the supervisor control socket: %w", err)
	}
	return os.NewFile(uintptr(fds[0]), "supervisor-control"), os.NewFile(uintptr(fds[1]), "supervisor-control"), nil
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

// sendMessage writes one packet. It gives up after timeout, because the peer may be stopped.
func sendMessage(c *net.UnixConn, m message, files []*os.File, timeout time.Duration) error {
	b, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode a message to the supervisor: %w", err)
	}
	if len(b) > maxPacket {
		return fmt.Errorf("%w: %d KiB, the maximum is %d", errTooLong, len(b)>>10, maxPacket>>10)
	}
	var oob []byte
	if len(files) > 0 {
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
		oob = unix.UnixRights(fds...)
	}
	if err = sendNow(c, b, oob); err != nil {
		c.SetWriteDeadline(time.Now().Add(timeout))
		_, _, err = c.WriteMsgUnix(b, oob, nil)
	}
	if errors.Is(err, syscall.EMSGSIZE) {
		return fmt.Errorf("%w: %d KiB does not fit in the socket buffer", errTooLong, len(b)>>10)
	} else if err != nil {
		return fmt.Errorf("write to the control socket: %w", err)
	}
	return nil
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

// errTooLong means that a message was too large to send. The supervisor is still healthy.
var errTooLong = errors.New("a message to the supervisor is too long")

// errBadMessage means that a packet could not be parsed. Its descriptors have been closed.
var errBadMessage = errors.New("not a control message")

// parsePacket decodes a packet and extracts its descriptors.
func parsePacket(b, oob []byte) (message, []int, error) {
	var fds []int
	scms, err := unix.ParseSocketControlMessage(oob)
	if err == nil {
		for i := range scms {
			rights, err := unix.ParseUnixRights(&scms[i])
			if err == nil {
				fds = append(fds, rights...)
			}
		}
	}
	var m message
	if err := json.Unmarshal(b, &m); err != nil {
		closeAll(fds)
		return message{}, nil, fmt.Errorf("%w: %w", errBadMessage, err)
	}
	return m, fds, nil
}

func closeAll(fds []int) {
	for _, fd := range fds {
		syscall.Close(fd)
	}
}

// Boottime returns CLOCK_BOOTTIME in nanoseconds. That clock keeps running while the machine is
// suspended.
func Boottime() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		return 0
	}
	return ts.Nano()
}
