//go:build !portable

package pyexec

import (
	"os"

	"golang.org/x/sys/unix"
)

// ioctlUnread returns the number of bytes in a pipe.
const ioctlUnread = unix.TIOCINQ

// newPipe returns the blocking read and write ends of a pipe, which no program inherits.
func newPipe() (fds [2]int, err error) {
	err = unix.Pipe2(fds[:], unix.O_CLOEXEC)
	return fds, err
}

// inputGauge returns the end of the command pipe that answers ioctlUnread.
func (p *pipes) inputGauge() *os.File { return p.cmdW }
