// Package machine measures how busy the machine of a node is, with all that runs on it.
package machine

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

const (
	// every is the time between two marks, and kept how many there are at most: those of an hour.
	every = time.Minute
	kept  = 60
	// least is how long after a mark the use since then says something.
	least = 5 * time.Second
)

// Machine remembers the last hour.
type Machine struct {
	dir  string
	read func() (mark, error)
	mu   sync.Mutex // guards the rest
	past []mark
	last *apitype.MachineUse // what Use has said when it was seen
	seen time.Time
}

// mark is what the kernel has counted until a moment.
type mark struct {
	at          time.Time
	busy, all   float64 // seconds of all processors
	used, total int64   // memory
}

// New measures this machine, and the disk of a directory.
func New(dir string) *Machine { return &Machine{dir: dir, read: look} }

func look() (m mark, err error) {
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
	m = mark{at: time.Now(), busy: c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal}
	m.all = m.busy + idle
	if memory.MemTotal != nil && memory.MemAvailable != nil {
		m.total = int64(*memory.MemTotal) << 10
		m.used = m.total - int64(*memory.MemAvailable)<<10
	}
	return m, nil
}

// Watch makes the marks until ctx ends.
func (m *Machine) Watch(ctx context.Context) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if now, err := m.read(); err == nil { // otherwise this system has no such figures
			m.mu.Lock()
			if m.past = append(m.past, now); len(m.past) > kept {
				m.past = m.past[1:]
			}
			m.mu.Unlock()
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Use is the last hour until now; nil if nothing is known. Other nodes ask all the time, so an answer is good for a second.
func (m *Machine) Use() *apitype.MachineUse {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.seen) >= time.Second {
		m.last, m.seen = m.use(), time.Now()
	}
	return m.last
}

func (m *Machine) use() *apitype.MachineUse {
	now, err := m.read()
	if err != nil || len(m.past) == 0 {
		return nil
	}
	marks := slices.Clone(m.past)
	if now.at.Sub(marks[len(marks)-1].at) >= least {
		marks = append(marks, now)
	}
	u := &apitype.MachineUse{CPU: []int{}, Memory: []int{}, MemoryUsed: now.used, MemoryTotal: now.total}
	for i := 1; i < len(marks); i++ {
		before, after := marks[i-1], marks[i]
		u.CPU, u.Memory = append(u.CPU, percent(after.busy-before.busy, after.all-before.all)), append(u.Memory, percent(float64(after.used), float64(after.total)))
	}
	var disk unix.Statfs_t
	if unix.Statfs(m.dir, &disk) == nil {
		free := int64(disk.Bavail) * disk.Bsize
		u.DiskUsed = int64(disk.Blocks-disk.Bfree) * disk.Bsize
		u.DiskTotal = u.DiskUsed + free // without what is kept for root
	}
	return u
}

func percent(part, all float64) int {
	if all <= 0 {
		return 0
	}
	return int(min(max(100*part/all, 0), 100) + 0.5)
}
