//go:build !portable

package confine

import (
	"sync"
	"time"
)

// gaugeLifetime is how long the limits of a gauge are used. A container can be resized.
const gaugeLifetime = 10 * time.Second

// Gauges measures memory and processes against their current limits. The zero value is ready to use.
type Gauges struct {
	mu        sync.Mutex // guards the fields below
	readAt    time.Time
	memory    MemoryGauge
	processes ProcessGauge
}

// Get returns the gauges.
func (g *Gauges) Get() (MemoryGauge, ProcessGauge) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.readAt) >= gaugeLifetime {
		g.readAt, g.memory, g.processes = time.Now(), NewMemoryGauge(), NewProcessGauge()
	}
	return g.memory, g.processes
}

// Shortage returns the resource, memory or processes, that has almost run down to its reserve, or "".
func (r Reserves) Shortage(g *Gauges) Resource {
	if !r.Enabled {
		return ""
	}
	memory, processes := g.Get()
	if r.Memory > 0 && r.SpareMemory(memory) < min(r.Memory, defaultMemoryReserve)/2 {
		return ResourceMemory
	}
	if room := processes.Room(); room.Free < 2*room.Reserve() {
		return ResourceProcesses
	}
	return ""
}
