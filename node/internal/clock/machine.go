package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// Boot is CLOCK_BOOTTIME: it goes on while the machine sleeps, so that a lease ends in time.
func Boot() time.Duration { return readClock(unix.CLOCK_BOOTTIME) }

// Awake is CLOCK_MONOTONIC: it stands still while the machine sleeps.
func Awake() time.Duration { return readClock(unix.CLOCK_MONOTONIC) }

func readClock(id int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(id, &ts); err != nil {
		return time.Duration(time.Now().UnixNano()) // not on Linux
	}
	return time.Duration(ts.Nano())
}
