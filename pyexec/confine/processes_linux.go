//go:build !portable

package confine

import (
	"math"
	"runtime"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// processReserve is the number of processes and threads that are kept for starting other tasks.
const processReserve = 32

// ProcessGauge measures how many more processes and threads the kernel allows.
type ProcessGauge struct {
	machineLimit int64
	groupLimits  map[string]int64 // by the directory of a cgroup
}

// NewProcessGauge returns a gauge for the current limits.
func NewProcessGauge() ProcessGauge {
	g := ProcessGauge{machineLimit: math.MaxInt32, groupLimits: map[string]int64{}}
	for _, file := range []string{"pid_max", "threads-max"} {
		if limit, ok := readNumber("/proc/sys/kernel", file); ok {
			g.machineLimit = min(g.machineLimit, limit)
		}
	}
	for dir := range enclosingGroups("/proc/self", "pids") {
		if limit, ok := readNumber(dir, "pids.max"); ok {
			g.groupLimits[dir] = limit
		}
	}
	return g
}

// ProcessRoom describes the limit that is closest to being reached.
type ProcessRoom struct{ Free, Limit int64 }

// Reserve returns how many of the processes tasks must leave free.
func (r ProcessRoom) Reserve() int64 { return min(processReserve, r.Limit/16) }

// Room measures the room that is left.
func (g ProcessGauge) Room() ProcessRoom {
	_, threads := CountThreads()
	room := ProcessRoom{g.machineLimit - threads, g.machineLimit}
	for dir, limit := range g.groupLimits {
		if used, ok := readNumber(dir, "pids.current"); ok && limit-used < room.Free {
			room = ProcessRoom{limit - used, limit}
		}
	}
	return room
}

// CountThreads returns the number of the machine's threads that want a CPU, and of all its threads.
func CountThreads() (runnable, total int64) {
	if fields := readFields("/proc/loadavg"); len(fields) > 3 {
		first, second, _ := strings.Cut(fields[3], "/")
		runnable, _ = strconv.ParseInt(first, 10, 64)
		total, _ = strconv.ParseInt(second, 10, 64)
	}
	return runnable, total
}

// ReserveThreads starts up to n threads for Go's scheduler, which keeps them. A Go program crashes if
// it needs another thread while tasks have used up the limit.
func ReserveThreads(n int) {
	room := NewProcessGauge().Room()
	var started, finished sync.WaitGroup
	n = int(max(min(int64(n), room.Free/8), 0))
	started.Add(n)
	for range n {
		finished.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			started.Done()
			started.Wait()
		})
	}
	finished.Wait()
}

// LeaveProcesses lowers the limit on the user's processes (ulimit -u) for one process and its
// descendants, so that they reach it before this program does.
func LeaveProcesses(pid int) {
	if limit := ownProcessLimit(); limit.Cur < math.MaxInt32 {
		limit.Cur -= min(2*processReserve, limit.Cur/8)
		unix.Prlimit(pid, unix.RLIMIT_NPROC, &limit, nil) // lowering a limit is always allowed
	}
}

var ownProcessLimit = sync.OnceValue(func() (limit unix.Rlimit) {
	unix.Getrlimit(unix.RLIMIT_NPROC, &limit)
	return limit
})
