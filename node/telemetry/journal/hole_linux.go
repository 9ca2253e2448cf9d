//go:build !portable

package journal

import (
	"os"

	"golang.org/x/sys/unix"
)

// punchHole zeroes a range of a file and frees its blocks. It reports whether that is supported.
func punchHole(f *os.File, offset, size int64) bool {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, size) == nil
}
