package stalls

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

const (
	// minFaults is the number of pages that the node must have read back from the disk during a delay for
	// memory to be its cause.
	minFaults = 20
	// baselineAge is how often the time spent waiting for a CPU is read while nothing is delayed.
	baselineAge = 10 * time.Second
)

// diagnosis finds the cause of a delay in the kernel's counters for this process.
type diagnosis struct {
	faults    int64
	cpuWait   time.Duration
	cpuReadAt time.Time
}

// cause must be called at each observation. It returns "" for a delay that it cannot explain.
func (d *diagnosis) cause(delay time.Duration) confine.Resource {
	var usage unix.Rusage
	unix.Getrusage(unix.RUSAGE_SELF, &usage)
	before := *d
	d.faults = int64(usage.Majflt)
	if delay >= minDelay || time.Since(d.cpuReadAt) >= baselineAge {
		d.cpuWait, d.cpuReadAt = readCPUWait(), time.Now()
	}
	switch {
	case d.faults-before.faults >= minFaults:
		return confine.ResourceMemory
	case d.cpuWait-before.cpuWait >= delay/2:
		return confine.ResourceCPU
	}
	return ""
}

func stallCause(resource confine.Resource) string {
	switch resource {
	case confine.ResourceCPU:
		return "CPU overload"
	case confine.ResourceMemory:
		return "memory pressure"
	case confine.ResourceDisk:
		return "its disk did not respond"
	}
	return "its process or its virtual machine was not running"
}

func stopCause(resource confine.Resource) string {
	switch resource {
	case confine.ResourceMemory:
		return "low memory"
	case confine.ResourceDisk:
		return "low disk space"
	}
	return "too many processes"
}
