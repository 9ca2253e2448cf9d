//go:build !portable

package supervisor

import (
	"cmp"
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

type memorySample struct {
	spare    int64
	resident map[uint64]int64 // by executor
}

func (s *memorySample) total() (bytes int64) {
	for _, n := range s.resident {
		bytes += n
	}
	return bytes
}

// check kills an executor if less than the reserve is available.
func (g *memoryGuard) check() (next time.Duration) {
	gauge, _ := g.gauges.Get()
	spare := g.Reserves.SpareMemory(gauge)
	if spare >= 0 {
		g.last = nil
		return time.Duration(min(spare/fastestAllocation, longestReservePoll.Milliseconds())) * time.Millisecond
	}
	deficit := -spare
	var growing []uint64
	if g.Reserves.IsDefaultMemory {
		deficit = max(deficit, confine.Memory()/memoryShare)
		if growing = g.findGrowing(spare, g.residentMemory); growing == nil || g.last.total() < deficit {
			return 2 * shortestReservePoll
		}
	}
	if !g.freeMemory(deficit, growing) {
		return noVictimPause
	}
	return 0
}

// findGrowing returns nil unless another part of the reserve has been lost, mostly to executors. It then
// returns those that have grown by at least half the average.
func (g *memoryGuard) findGrowing(spare int64, resident func() map[uint64]int64) []uint64 {
	before := g.last
	if before != nil && spare > before.spare-g.Reserves.Memory/memorySteps {
		before.spare = max(before.spare, spare)
		return nil
	}
	g.last = &memorySample{spare, resident()}
	if before == nil {
		return nil
	}
	growth, total := map[uint64]int64{}, int64(0)
	for id, size := range g.last.resident {
		if added := size - before.resident[id]; added > 0 {
			growth[id], total = added, total+added
		}
	}
	if 2*total < before.spare-spare {
		return nil
	}
	return findCulprits(growth, total)
}

// residentMemory returns an upper bound on the memory of each process that has a job. It is cheap
// enough to be measured without pausing them.
func (s *server) residentMemory() map[uint64]int64 {
	bytes := map[uint64]int64{}
	for id, m := range s.busyMeters() {
		for _, pid := range m.liveTree() {
			status := confine.ReadStats(procDir(pid) + "status")
			bytes[id] += max(status["RssAnon"]+status["RssShmem"]+status["VmSwap"]-m.base, 0)
		}
	}
	return bytes
}

// freeMemory kills one executor and waits for its exit. It returns false if there is none. All
// processes are paused meanwhile, because many of them allocate faster than they can be measured.
func (s *server) freeMemory(deficit int64, growing []uint64) bool {
	resume := s.pauseDescendants()
	defer resume()
	victim, ok := s.killLargest(deficit, growing)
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

// killLargest kills the executor that uses the most memory together with its descendants. It prefers a
// growing one, unless that is smaller than the reserve. It kills none if all of them together could not
// free the deficit, because then every new task would die too.
func (s *server) killLargest(deficit int64, growing []uint64) (victim uint64, ok bool) {
	s.mu.Lock()
	meters := maps.Clone(s.meters)
	s.mu.Unlock()
	sizes, total, busy := map[uint64]int64{}, int64(0), s.busyMeters()
	for id, m := range meters {
		size := m.killableMemory()
		if total += max(size, 0); size >= smallIdleExecutor || size >= 0 && busy[id] != nil {
			sizes[id] = size
		}
	}
	if len(sizes) == 0 || total < deficit {
		return 0, false
	}
	candidates, reason := slices.DeleteFunc(growing, func(id uint64) bool { return sizes[id] < s.Reserves.Memory }), "still growing"
	if len(candidates) == 0 {
		candidates, reason = slices.Collect(maps.Keys(sizes)), "using the most"
	}
	victim = slices.MaxFunc(candidates, func(a, b uint64) int { return cmp.Compare(sizes[a], sizes[b]) })
	text := fmt.Sprintf("out of memory: less than --memory-reserve was available, and this execution was %s (%d MiB, with a reserve of %d MiB)", reason, sizes[victim]>>20, s.Reserves.Memory>>20)
	if 2*total < confine.Memory() {
		text += fmt.Sprintf("; all tasks had only %d MiB, so see what else is using the memory", total>>20)
	}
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
