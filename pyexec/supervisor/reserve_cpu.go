package supervisor

import (
	"math"
	"runtime"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// This file keeps CPU time for the node. The kernel shares a CPU among threads, so enough of them outweigh
// any nice value. A fixed low priority would instead let other programs starve an ordinary task.

const (
	// overloadThreads is the number of runnable threads per CPU above which they lose priority, until
	// together they weigh as much as targetThreads.
	overloadThreads, targetThreads = 16, 8
	// niceFactor is the ratio between the weights of two adjacent nice values.
	niceFactor = 1.25
	maxNice    = 19
	cpuPoll    = 250 * time.Millisecond
)

// checkCPU lowers the priority of the executors' runnable threads while there are far too many. An
// ordinary user cannot undo that, so it spares main threads, which outlive the pools that they start.
func (s *server) checkCPU() (next time.Duration) {
	cpus := int64(runtime.NumCPU())
	if onMachine, _ := confine.CountThreads(); onMachine <= overloadThreads*cpus {
		return cpuPoll
	}
	var runnable []int
	for _, m := range s.busyMeters() {
		for _, pid := range m.liveTree() {
			for _, tid := range threadsOf(pid) {
				if tid != m.pid && threadState(tid) == "R" {
					runnable = append(runnable, tid)
				}
			}
		}
	}
	nice := min(s.nice+extraNiceFor(int64(len(runnable)), cpus), maxNice)
	for _, tid := range runnable {
		if raw, err := unix.Getpriority(unix.PRIO_PROCESS, tid); err == nil && 20-raw < nice {
			unix.Setpriority(unix.PRIO_PROCESS, tid, nice)
		}
	}
	return longestReservePoll
}

// extraNiceFor returns what to add to the nice value of a number of runnable threads.
func extraNiceFor(threads, cpus int64) int {
	if threads <= overloadThreads*cpus {
		return 0
	}
	return int(math.Ceil(math.Log(float64(threads)/float64(targetThreads*cpus)) / math.Log(niceFactor)))
}
