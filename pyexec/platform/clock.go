//go:build linux || darwin

package platform

import (
	"time"

	"golang.org/x/sys/unix"
)

// Boottime reads a clock that all processes share, and that continues while the machine sleeps.
func Boottime() time.Duration { return readClock(bootClock) }

// AwakeTime reads a clock that stops while the machine sleeps.
func AwakeTime() time.Duration { return readClock(awakeClock) }

func readClock(id int32) time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(id, &now) // it fails only for an unknown clock
	return time.Duration(now.Nano())
}
