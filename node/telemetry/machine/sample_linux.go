//go:build !portable

package machine

import (
	"time"

	"github.com/prometheus/procfs"
)

// readCPU returns a sample without the memory.
func readCPU() (m sample, err error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return m, err
	}
	stat, err := fs.Stat()
	if err != nil {
		return m, err
	}
	c := stat.CPUTotal
	idle := c.Idle + c.Iowait
	m = sample{at: time.Now(), cpuBusy: c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal}
	m.cpuTotal = m.cpuBusy + idle
	return m, nil
}

func readSample() (sample, error) {
	m, err := readCPU()
	if err != nil {
		return m, err
	}
	fs, _ := procfs.NewDefaultFS() // readCPU has opened it
	memory, err := fs.Meminfo()
	if err != nil {
		return sample{}, err
	}
	if memory.MemTotal != nil && memory.MemAvailable != nil {
		m.memTotal = int64(*memory.MemTotal) << 10
		m.memUsed = m.memTotal - int64(*memory.MemAvailable)<<10
	}
	return m, nil
}
