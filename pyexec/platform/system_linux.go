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

// SetProcessName sets the name that ps and pgrep use for this process, if it can.
func SetProcessName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) }

// BootID returns a value that differs after each start of the machine.
func BootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id)), err
}
