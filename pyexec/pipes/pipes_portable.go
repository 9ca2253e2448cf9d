//go:build !linux || portable

package pipes

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// newPipe returns the blocking read and write ends of a pipe, which no program inherits.
func newPipe() (fds [2]int, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := unix.Pipe(fds[:]); err != nil {
		return fds, err
	}
	unix.CloseOnExec(fds[0])
	unix.CloseOnExec(fds[1])
	return fds, nil
}

// InputGauge returns the end of the command pipe that answers IoctlUnread. On macOS the buffer
// belongs to the read end, so that end stays open in this process too.
func (p *Set) InputGauge() *os.File { return p.CmdR }
