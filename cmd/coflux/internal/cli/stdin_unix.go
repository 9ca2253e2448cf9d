//go:build linux || darwin

package cli

import (
	"bufio"
	"os"
)

// ReadLine discards pending terminal input and returns the next line typed.
func ReadLine() (string, error) {
	_ = discardInput(int(os.Stdin.Fd())) // otherwise the next line may be stale
	return bufio.NewReader(os.Stdin).ReadString('\n')
}
