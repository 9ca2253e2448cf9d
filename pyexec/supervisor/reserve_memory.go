package supervisor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// This file kills executors before the kernel runs out of memory. With memory.oom.group, which
// Kubernetes sets, the kernel would kill the node with them. A container cannot create cgroups, and
// RLIMIT_DATA limits only single processes, so the supervisor has to poll.

const (
	// fastestAllocation is the assumed growth of memory usage, in bytes per millisecond. The next
	// poll comes before that would reach the reserve.
	fastestAllocation = 16 << 20
	// victimTimeout limits how long the other processes wait for a killed executor to exit.
	victimTimeout = 5 * time.Second
	// memoryShare is the inverse of the share of the memory that the executors must use before the default
	// reserve kills one. Otherwise another program is the cause.
	memoryShare = 4
	// memorySteps is the number of parts of the default reserve. The executors are measured as each is lost.
	memorySteps = 16
	// smallIdleExecutor is the size, in bytes, below which an executor without a job is not killed.
	smallIdleExecutor = 16 << 20
)

// memoryGuard attributes a shortage of memory to executors. Sizes are in bytes.
type memoryGuard struct {
	*server
	last *memorySample // nil while the reserve is intact
}

type memorySample struct{ spare, resident int64 }

// check kills the largest executor if less than the reserve is available.
func (g *memoryGuard) check() (next time.Duration) {
	gauge, _ := g.gauges.Get()
	spare := g.Reserves.SpareMemory(gauge)
	if spare >= 0 {
		g.last = nil
		return time.Duration(min(spare/fastestAllocation, longestReservePoll.Milliseconds())) * time.Millisecond
	}
	deficit := -spare
	if g.Reserves.IsDefaultMemory {
		deficit = max(deficit, confine.Memory()/memoryShare)
		if !g.executorsAreGrowing(spare, g.residentMemory) || g.last.resident < deficit {
			return 2 * shortestReservePoll
		}
	}
	if !g.freeMemory(deficit) {
		return noVictimPause
	}
	return 0
}

// executorsAreGrowing reports whether another part of the reserve has been lost, mostly to executors.
func (g *memoryGuard) executorsAreGrowing(spare int64, resident func() int64) bool {
	before := g.last
	if before != nil && spare > before.spare-g.Reserves.Memory/memorySteps {
		before.spare = max(before.spare, spare)
		return false
	}
	g.last = &memorySample{spare, resident()}
	return before != nil && 2*(g.last.resident-before.resident) >= before.spare-spare
}

// residentMemory returns an upper bound on the memory of the processes that have a job. It is cheap
// enough to be measured without pausing them.
func (s *server) residentMemory() (bytes int64) {
	for _, m := range s.busyMeters() {
		for _, pid := range m.liveTree() {
			status := confine.ReadStats(procDir(pid) + "status")
			bytes += max(status["RssAnon"]+status["RssShmem"]+status["VmSwap"]-m.base, 0)
		}
	}
	return bytes
}

// freeMemory kills one executor and waits for its exit. It returns false if there is none. All
// processes are paused meanwhile, because many of them allocate faster than they can be measured.
func (s *server) freeMemory(deficit int64) bool {
	resume := s.pauseDescendants()
	defer resume()
	victim, ok := s.killLargest(deficit)
	for deadline := time.Now().Add(victimTimeout); ok && s.meterOf(victim) != nil && time.Now().Before(deadline); {
		time.Sleep(shortestReservePoll)
	}
	return ok
}

// pauseDescendants stops every process below the supervisor, parents first.
func (s *server) pauseDescendants() (resume func()) {
	var paused []int
	pause := func(pids []int) {
		for _, pid := range pids {
			unix.Kill(pid, unix.SIGSTOP)
		}
		paused = append(paused, pids...)
	}
	s.mu.Lock() // a child that is stopped before its exec would block the thread that holds mu
	pause(ownChildren())
	s.mu.Unlock()
	for i := 0; i < len(paused); i++ {
		pause(childrenIn(procDir(paused[i])))
	}
	return func() {
		for _, pid := range slices.Backward(paused) { // so that no parent finds its child stopped
			unix.Kill(pid, unix.SIGCONT)
		}
	}
}

// killLargest kills the executor that uses the most memory together with its descendants. It kills
// none if all of them together could not free the deficit, because then every new task would die too.
func (s *server) killLargest(deficit int64) (victim uint64, ok bool) {
	s.mu.Lock()
	meters := maps.Clone(s.meters)
	s.mu.Unlock()
	largest, busy := int64(-1), s.busyMeters()
	for id, m := range meters {
		size := m.killableMemory()
		if deficit -= max(size, 0); size > largest && (busy[id] != nil || size >= smallIdleExecutor) {
			victim, largest = id, size
		}
	}
	if largest < 0 || deficit > 0 {
		return 0, false
	}
	text := fmt.Sprintf("out of memory: less than --memory-reserve was available, and this execution was using the most (%d MiB, with a reserve of %d MiB)", largest>>20, s.Reserves.Memory>>20)
	s.killFor(victim, meters[victim], Shortage{confine.ResourceMemory, text})
	return victim, true
}

// killableMemory returns the current memory usage, or -1 if the executor has exited or is about to.
func (m *meter) killableMemory() int64 {
	m.sample()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reaped || m.shortage != nil {
		return -1
	}
	return m.current.Memory
}
