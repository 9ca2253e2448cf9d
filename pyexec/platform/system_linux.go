//go:build !portable

package platform

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

const bootClock, awakeClock = unix.CLOCK_BOOTTIME, unix.CLOCK_MONOTONIC

// Executable returns a path that starts this program, even if its file has been replaced.
func Executable() (string, error) { return "/proc/self/exe", nil }

// BootID returns a value that differs after each start of the machine.
func BootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id)), err
}
