package cli

import "golang.org/x/sys/unix"

// discardInput is tcflush(fd, TCIFLUSH).
func discardInput(fd int) error {
	const readQueue = 1 // FREAD in <sys/fcntl.h>
	return unix.IoctlSetPointerInt(fd, unix.TIOCFLUSH, readQueue)
}
