package confine

import (
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Memory returns the number of bytes of memory available to this process and its descendants: the
// machine's memory, or less if a cgroup limits it.
func Memory() int64 {
	available := int64(math.MaxInt64)
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) == nil {
		available = int64(info.Totalram) * int64(info.Unit)
	}
	mount, _, _ := groupMount()
	dir, err := ownGroup()
	for ; err == nil && strings.HasPrefix(dir, mount); dir = filepath.Dir(dir) {
		if limit := readFields(filepath.Join(dir, "memory.max")); len(limit) == 1 {
			if n, err := strconv.ParseInt(limit[0], 10, 64); err == nil { // otherwise it is "max"
				available = min(available, n)
			}
		}
	}
	return available
}
