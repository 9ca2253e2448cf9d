package main

import (
	"bufio"
	"os"

	"golang.org/x/sys/unix"
)

// readLine gives the next line that is typed, without what was typed before it was asked for.
func readLine() (string, error) {
	_ = unix.IoctlSetInt(int(os.Stdin.Fd()), unix.TCFLSH, unix.TCIFLUSH) // else the next line may be an older one
	return bufio.NewReader(os.Stdin).ReadString('\n')
}
