//go:build !portable

package pipes

import (
	"os"

	"golang.org/x/sys/unix"
)

// IoctlUnread returns the number of bytes in a pipe.
const IoctlUnread = unix.TIOCINQ

// newPipe returns the blocking read and write ends of a pipe, which no program inherits.
func newPipe() (fds [2]int, err error) {
	err = unix.Pipe2(fds[:], unix.O_CLOEXEC)
	return fds, err
}

// InputGauge returns the end of the command pipe that answers IoctlUnread.
func (p *Set) InputGauge() *os.File { return p.CmdW }
