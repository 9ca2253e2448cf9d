package machine

import (
	"sync"
	"time"
)

const (
	// saturationInterval is the minimum time between two samples. The kernel counts CPU time in
	// units of 10 ms.
	saturationInterval = 100 * time.Millisecond
	// saturatedPercent is the CPU utilization from which a machine is saturated.
	saturatedPercent = 90
)

// Saturation detects when the machine's CPUs are saturated. The zero value is ready to use.
type Saturation struct {
	mu        sync.Mutex // guards the fields below
	last      sample
	saturated bool
}

// Saturated reports whether the CPUs were almost fully used between the last two samples. It takes
// a new sample if saturationInterval has elapsed, and returns false if the utilization is unknown.
func (s *Saturation) Saturated() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); now.Sub(s.last.at) >= saturationInterval {
		current, _ := readCPU() // zero after an error
		current.at = now
		s.record(current)
	}
	return s.saturated
}

func (s *Saturation) record(current sample) {
	s.saturated = percent(current.cpuBusy-s.last.cpuBusy, current.cpuTotal-s.last.cpuTotal) >= saturatedPercent
	s.last = current
}
