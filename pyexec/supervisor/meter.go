package supervisor

import (
	"sync"
	"syscall"

	"github.com/coflux-mesh/coflux/pyexec/platform"
)

// meter collects the resource usage of one executor.
type meter struct {
	pid  int
	base int64 // resident memory that the process inherited at start

	// The server's mu guards these. hasJob means that it has a lease, or is an import or a command.
	hasJob, isKilled bool

	mu       sync.Mutex // guards the fields below
	usage    Usage
	shortage *Shortage // why it was killed to keep a reserve, or nil
	reaped   bool      // the pid may have been reused
	sampling
}

func newMeter(pid int, base int64) *meter {
	return &meter{pid: pid, base: base, usage: Usage{Shared: base}, sampling: newSampling()}
}

// finish records the usage that the kernel reports when the process is reaped. It is called before
// the cgroup is removed.
func (m *meter) finish(r *syscall.Rusage) (Usage, *Shortage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reaped = true
	m.usage = m.usage.Merge(Usage{CPU: (r.Utime.Nano() + r.Stime.Nano()) / 1000, Resident: int64(r.Maxrss) * platform.MaxrssUnit})
	m.readCgroup()
	return m.usage, m.shortage
}

// measure replies with an executor's usage so far. If its exit has already been reported, that
// report serves as the reply.
func (s *server) measure(id uint64) {
	if m := s.meterOf(id); m != nil {
		go func() { s.out.put(message{Op: "done", ID: id, Usage: m.sample()}) }()
	}
}

func (s *server) meterOf(id uint64) *meter {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.meters[id]
}

// ownPeak returns the supervisor's peak resident memory. The kernel also counts it toward each
// process that the supervisor starts.
func ownPeak() int64 {
	var r syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return int64(r.Maxrss) * platform.MaxrssUnit
}
