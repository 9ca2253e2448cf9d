package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// Boot returns CLOCK_BOOTTIME, which keeps running while the machine is suspended, so that leases
// expire on time.
func Boot() time.Duration { return readClock(unix.CLOCK_BOOTTIME) }

// Monotonic returns CLOCK_MONOTONIC, which stops while the machine is suspended.
func Monotonic() time.Duration { return readClock(unix.CLOCK_MONOTONIC) }

func readClock(id int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(id, &ts); err != nil {
		return time.Duration(time.Now().UnixNano()) // not on Linux
	}
	return time.Duration(ts.Nano())
}
