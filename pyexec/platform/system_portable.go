//go:build darwin || (linux && portable)

package platform

import (
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// bootClock continues during sleep on macOS. sdk/coflux/_base/_platform.py reads the same clock.
const bootClock = unix.CLOCK_MONOTONIC

// SetProcessName does nothing, because macOS cannot rename a process.
func SetProcessName(string) {}

// Executable returns the path of this program.
func Executable() (string, error) { return executable() }

var executable = sync.OnceValues(func() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
})

// Process is a row of the kernel's process table.
type Process struct {
	PID, Parent, Group int
	// Started tells apart the processes that have had the same PID since the machine started.
	Started             int64
	IsZombie, IsStopped bool
	// Caught and Ignored are sets of signals. The lowest bit is signal 1.
	Caught, Ignored uint32
}
