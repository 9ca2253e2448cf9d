package confine

import (
	"fmt"
	"path/filepath"
)

// ParseReserve parses the amount of memory that executions must leave available. "" is none.
func ParseReserve(text string) (int64, error) {
	if text == "" || text == "0" {
		return 0, nil
	}
	n, err := parseBytes(text)
	if half := Memory() / 2; n > half {
		return 0, fmt.Errorf("must be at most %dM, which is half of the memory", half>>20)
	}
	return n, err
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
