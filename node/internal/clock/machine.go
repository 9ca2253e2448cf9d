package clock

import (
	"time"

	"github.com/coflux-mesh/coflux/pyexec/platform"
)

// Boot returns a clock that keeps running while the machine is suspended (CLOCK_BOOTTIME on Linux),
// so that leases expire on time.
func Boot() time.Duration { return platform.Boottime() }

// Monotonic returns a clock that stops while the machine is suspended (CLOCK_MONOTONIC on Linux).
func Monotonic() time.Duration { return platform.AwakeTime() }
