//go:build !portable

package machine

import (
	"time"

	"github.com/prometheus/procfs"
)

func readSample() (m sample, err error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return m, err
	}
	stat, err := fs.Stat()
	if err != nil {
		return m, err
	}
	memory, err := fs.Meminfo()
	if err != nil {
		return m, err
	}
	c := stat.CPUTotal
	idle := c.Idle + c.Iowait
	m = sample{at: time.Now(), cpuBusy: c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal}
	m.cpuTotal = m.cpuBusy + idle
	if memory.MemTotal != nil && memory.MemAvailable != nil {
		m.memTotal = int64(*memory.MemTotal) << 10
		m.memUsed = m.memTotal - int64(*memory.MemAvailable)<<10
	}
	return m, nil
}
