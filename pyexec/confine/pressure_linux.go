//go:build !portable

package confine

import (
	"path/filepath"
	"sync"
	"time"
)

// pressureInterval is how long a MemoryPressure reuses its sample.
const pressureInterval = 250 * time.Millisecond

// MemoryPressure samples the memory of the machine and of this process's cgroup. The zero value is
// ready to use.
type MemoryPressure struct {
	mu        sync.Mutex
	sampledAt time.Time
	low       bool
}

// LowMemory reports whether less than a quarter of either is available.
func (p *MemoryPressure) LowMemory() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.sampledAt) >= pressureInterval {
		var group map[string]int64
		dir, limit := memoryLimit("/proc/self")
		if dir != "" {
			group = ReadStats(filepath.Join(dir, "memory.stat"))
		}
		p.sampledAt, p.low = time.Now(), isMemoryLow(ReadStats("/proc/meminfo"), group, limit)
	}
	return p.low
}

// isMemoryLow implements LowMemory, given meminfo and the memory.stat of a cgroup with a limit.
func isMemoryLow(machine, group map[string]int64, limit int64) bool {
	used := max(group["anon"]+group["shmem"]+group["kernel"], group["total_rss"]+group["total_shmem"]) // v2 and v1
	return machine["MemAvailable"] < machine["MemTotal"]/4 || limit-used < limit/4
}
