//go:build !linux || portable

package stalls

import "time"

// readCPUWait returns 0, so no delay is attributed to the CPU.
func readCPUWait() time.Duration { return 0 }
