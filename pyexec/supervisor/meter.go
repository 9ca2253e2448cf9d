package supervisor

import (
	"sync"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

const (
	// sampleEvery is how often the supervisor looks at executors that work. Those that only wait are looked at less and less, down to every sampleRarely.
	sampleEvery, sampleRarely = time.Second, 8 * time.Second
	// sampleShare keeps looking cheap: the pause after a look is at least so many times as long as the look.
	sampleShare = 100
)

// meter gathers what one executor uses.
type meter struct {
	pid  int
	base int64 // resident memory that the process had at its start, and that is not its own

	mu     sync.Mutex // guards the rest
	group  *confine.Group
	used   Usage
	reaped bool // the pid may be that of another process now
	pause  time.Duration
	next   time.Time
}

func newMeter(pid int, base int64) *meter {
	return &meter{pid: pid, base: base, used: Usage{Shared: base}}
}

// sample looks at the processes now, and gives all that is known.
func (m *meter) sample() Usage {
	m.mu.Lock()
	group, reaped := m.group, m.reaped
	m.mu.Unlock()
	began, seen := time.Now(), Usage{}
	if !reaped {
		seen = readTree(m.pid, m.base, group == nil)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reaped {
		return m.used
	}
	before := m.used.CPU
	m.used = m.used.Merge(seen)
	m.readGroup()
	if m.pause = min(2*m.pause+sampleEvery, sampleRarely); m.used.CPU > before {
		m.pause = 0
	}
	m.next = began.Add(max(m.pause, sampleShare*time.Since(began)))
	return m.used
}

// readGroup is called with mu held.
func (m *meter) readGroup() {
	if m.group != nil {
		g := m.group.Usage()
		m.used = m.used.Merge(Usage{CPU: g.CPU, Sampled: g.Own, Charged: g.Peak, Cached: g.Cached, Starved: g.Killed && !g.Exceeded, Exceeded: g.Exceeded})
	}
}

// end takes what the kernel tells of the process when it is reaped. It is called before the control group is removed.
func (m *meter) end(r *syscall.Rusage) Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reaped = true
	m.used = m.used.Merge(Usage{CPU: (r.Utime.Nano() + r.Stime.Nano()) / 1000, Resident: int64(r.Maxrss) << 10})
	m.readGroup()
	return m.used
}

func (m *meter) due(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !now.Before(m.next)
}

// sampleAll looks at the executors that have had a job, for ever. Short ones are over before they are looked at, and cost nothing.
func (s *server) sampleAll() {
	for now := range time.Tick(sampleEvery) {
		var busy []*meter
		s.mu.Lock()
		for id := range s.leases {
			if m := s.meters[id]; m != nil {
				busy = append(busy, m)
			}
		}
		s.mu.Unlock()
		for _, m := range busy {
			if m.due(now) {
				m.sample()
			}
		}
	}
}

// measure answers with what an executor has used so far. If its end is reported already, that report is the answer.
func (s *server) measure(id uint64) {
	if m := s.meterOf(id); m != nil {
		go func() { s.out.put(message{Op: "done", ID: id, Used: m.sample()}) }()
	}
}

func (s *server) meterOf(id uint64) *meter {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.meters[id]
}

// ownPeak is the highest resident memory of the supervisor. The kernel counts it for a process that the supervisor starts, too.
func ownPeak() int64 {
	var r syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return int64(r.Maxrss) << 10
}
