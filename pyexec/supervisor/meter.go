package supervisor

import (
	"sync"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

const (
	// sampleInterval is how often the supervisor samples busy executors. Sampling of idle executors
	// backs off to maxSampleInterval.
	sampleInterval, maxSampleInterval = time.Second, 8 * time.Second
	// samplePauseFactor keeps sampling cheap: the pause after a sample is at least this multiple of
	// the time the sample took.
	samplePauseFactor = 100
)

// meter collects the resource usage of one executor.
type meter struct {
	pid  int
	base int64 // resident memory that the process inherited at start

	// The server's mu guards these. hasJob means that it has a lease, or is an import or a command.
	hasJob, isKilled bool

	mu       sync.Mutex // guards the fields below
	group    *confine.Group
	usage    Usage
	shortage *Shortage // why it was killed to keep a reserve, or nil
	reaped   bool      // the pid may have been reused
	pause    time.Duration
	next     time.Time
	// current is the activity at the last sample, which was taken at sampledAt, and reported is the value
	// last sent to the node.
	current, reported Activity
	sampledAt         time.Time
	exitedFaults      int64 // see readTree
	// childExited reports that a descendant has exited since the last round of sampleAll.
	childExited bool
}

func newMeter(pid int, base int64) *meter {
	return &meter{pid: pid, base: base, usage: Usage{Shared: base}, reported: Activity{Memory: -1}, sampledAt: time.Now()}
}

// sample measures the processes and returns the accumulated usage.
func (m *meter) sample() Usage {
	m.mu.Lock()
	group, reaped := m.group, m.reaped
	m.mu.Unlock()
	start, measured, exitedFaults := time.Now(), Usage{}, int64(0)
	if !reaped {
		measured, exitedFaults = readTree(m.pid, m.base, group == nil)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reaped {
		return m.usage
	}
	prev := m.usage
	m.usage, m.current.Memory = m.usage.Merge(measured), measured.Sampled
	m.childExited, m.exitedFaults = m.childExited || exitedFaults > m.exitedFaults, exitedFaults
	m.readCgroup()
	if elapsed := start.Sub(m.sampledAt); elapsed >= sampleInterval/2 {
		m.current.addRates(m.usage.CPU-prev.CPU, m.usage.Written-prev.Written, elapsed)
		m.sampledAt = start
	}
	if m.pause = min(2*m.pause+sampleInterval, maxSampleInterval); m.usage.CPU > prev.CPU {
		m.pause = 0
	}
	m.next = start.Add(max(m.pause, samplePauseFactor*time.Since(start)))
	return m.usage
}

// readCgroup merges the usage of the cgroup, if any. The caller must hold mu.
func (m *meter) readCgroup() {
	if m.group != nil {
		g := m.group.Usage()
		m.current.Memory = g.Unreclaimable
		m.usage = m.usage.Merge(Usage{CPU: g.CPU, Sampled: g.Unreclaimable, Charged: g.Peak, Cached: g.Cached, OOMKilled: g.OOMKilled && !g.LimitExceeded, LimitExceeded: g.LimitExceeded})
	}
}

// finish records the usage that the kernel reports when the process is reaped. It is called before
// the cgroup is removed.
func (m *meter) finish(r *syscall.Rusage) (Usage, *Shortage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reaped = true
	m.usage = m.usage.Merge(Usage{CPU: (r.Utime.Nano() + r.Stime.Nano()) / 1000, Resident: int64(r.Maxrss) << 10})
	m.readCgroup()
	return m.usage, m.shortage
}

func (m *meter) due(now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !now.Before(m.next)
}

// takeChanges returns the current activity, whether it must be reported to the node, and
// whether a descendant may have been OOM-killed since the last call.
func (m *meter) takeChanges() (activity Activity, changed, childExited bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	activity = m.current.rounded()
	changed, m.reported = activity != m.reported, activity
	childExited, m.childExited = m.childExited, false
	if m.group != nil { // the cgroup records OOM kills
		childExited = m.usage.OOMKilled
	}
	return activity, changed, childExited && !m.reaped
}

// sampleAll samples the executors that have received a job, and reports changes in their
// activity and OOM kills of their descendants. It never returns. Short executions finish before their
// first sample and cost nothing.
func (s *server) sampleAll() {
	for now := range time.Tick(sampleInterval) {
		busy := map[uint64]*meter{}
		s.mu.Lock()
		for id := range s.leases {
			if m := s.meters[id]; m != nil {
				busy[id] = m
			}
		}
		s.mu.Unlock()
		if len(busy) == 0 {
			continue
		}
		s.oomWatcher.sampleTmpfs()
		oom := s.oomWatcher.recent()
		for id, m := range busy {
			if oom || m.due(now) {
				m.sample()
			}
			activity, changed, childExited := m.takeChanges()
			if changed {
				s.out.put(message{Op: "activity", ID: id, Activity: activity})
			}
			if oom && childExited {
				s.out.put(message{Op: "childOOM", ID: id, Memory: s.oomWatcher.tmpfsUsageIfLarge()})
			}
		}
	}
}

// resample makes the next round of sampleAll sample an executor, even if it has been idle.
func (s *server) resample(id uint64) {
	if m := s.meterOf(id); m != nil {
		go func() { // the meter is locked while a cgroup is set up
			m.mu.Lock()
			defer m.mu.Unlock()
			m.next = time.Time{}
		}()
	}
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
	return int64(r.Maxrss) << 10
}
