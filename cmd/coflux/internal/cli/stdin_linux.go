package cli

import (
	"bufio"
	"os"

	"golang.org/x/sys/unix"
)

// ReadLine discards pending terminal input and returns the next line typed.
func ReadLine() (string, error) {
	_ = unix.IoctlSetInt(int(os.Stdin.Fd()), unix.TCFLSH, unix.TCIFLUSH) // otherwise the next line may be stale
	return bufio.NewReader(os.Stdin).ReadString('\n')
}
