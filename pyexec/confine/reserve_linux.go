//go:build !portable

package confine

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// defaultMemoryReserve keeps a node's program and state in the page cache.
const defaultMemoryReserve = 128 << 20

// ParseReserves returns the reserves for the settings --memory-reserve and --no-task-reserves.
func ParseReserves(memory string, disabled bool) (Reserves, error) {
	r := Reserves{Enabled: !disabled}
	if memory == "" && r.Enabled {
		r.Memory, r.IsDefaultMemory = min(defaultMemoryReserve, Memory()/10), true
	}
	if memory == "" || memory == "0" {
		return r, nil
	}
	var err error
	r.Memory, err = parseBytes(memory)
	if half := Memory() / 2; r.Memory > half {
		return Reserves{}, fmt.Errorf("must be at most %dM, which is half of the memory", half>>20)
	}
	return r, err
}

// SpareMemory returns the available bytes beyond the reserve, which may be negative. Only the default
// reserve counts free swap and the cache of ZFS, because a task that fits in those has never been stopped.
func (r Reserves) SpareMemory(g MemoryGauge) int64 {
	spare := g.Available() - r.Memory
	if r.IsDefaultMemory && spare < r.Memory {
		spare += g.freeSwap() + g.shrinkableCache("/proc/spl/kstat/zfs/arcstats")
	}
	return spare
}

// MemoryGauge measures the memory of the machine, and of the cgroup that limits this process.
type MemoryGauge struct {
	dir   string // "" without a limit
	limit int64
}

// NewMemoryGauge returns a gauge for the current limit.
func NewMemoryGauge() MemoryGauge {
	dir, limit := memoryLimit("/proc/self")
	return MemoryGauge{dir, limit}
}

// Available returns the number of bytes that are free, or hold caches that the kernel can reclaim.
func (g MemoryGauge) Available() int64 {
	available := g.limit
	if g.dir != "" {
		s := ReadStats(filepath.Join(g.dir, "memory.stat"))
		kernel := s["slab_unreclaimable"] + s["kernel_stack"] + s["pagetables"] + s["sock"]
		available -= max(s["anon"]+s["shmem"]+kernel, s["total_rss"]+s["total_shmem"]) // v2 and v1
	}
	if machine, ok := ReadStats("/proc/meminfo")["MemAvailable"]; ok {
		return min(available, machine)
	}
	return available
}

// freeSwap returns the bytes of swap that this process and its descendants may still use.
func (g MemoryGauge) freeSwap() int64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	free := int64(info.Freeswap) * int64(info.Unit)
	if free == 0 || g.dir == "" {
		return free
	}
	if limit, ok := readNumber(g.dir, "memory.swap.max"); ok {
		used, _ := readNumber(g.dir, "memory.swap.current")
		free = min(free, limit-used)
	}
	if total, ok := readNumber(g.dir, "memory.memsw.limit_in_bytes"); ok { // v1
		free = min(free, total-g.limit-ReadStats(filepath.Join(g.dir, "memory.stat"))["total_swap"])
	}
	return max(free, 0)
}

// shrinkableCache returns the bytes that ZFS would give up, which the kernel does not count as available.
// They are of no use to a cgroup at its limit.
func (g MemoryGauge) shrinkableCache(arcstats string) (bytes int64) {
	if g.dir != "" {
		return 0
	}
	text, _ := os.ReadFile(arcstats) // missing without ZFS
	for line := range strings.Lines(string(text)) {
		var name string
		var kind, value int64
		if _, err := fmt.Sscan(line, &name, &kind, &value); err != nil {
			continue
		}
		switch name {
		case "size":
			bytes += value
		case "c_min":
			bytes -= value
		}
	}
	return max(bytes, 0)
}

// readNumber reads a kernel file that holds one number. ok is false if it holds "max" or is missing.
func readNumber(dir, file string) (n int64, ok bool) {
	fields := readFields(filepath.Join(dir, file))
	if len(fields) != 1 {
		return 0, false
	}
	n, err := strconv.ParseInt(fields[0], 10, 64)
	return n, err == nil
}
