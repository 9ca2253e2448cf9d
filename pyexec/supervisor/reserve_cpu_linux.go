//go:build !portable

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
	longSlice  = 100 * time.Millisecond
	cpuPoll    = 250 * time.Millisecond
)

// checkCPU lowers the priority of the executors' pools while far too many threads are runnable. An
// ordinary user cannot undo that, so it spares main threads, which outlive the pools that they start.
func (s *server) checkCPU() (next time.Duration) {
	cpus := int64(runtime.NumCPU())
	threshold := overloadThreads * cpus
	if onMachine, _ := confine.CountThreads(); onMachine <= threshold {
		return cpuPoll
	}
	counts, runnable := map[int]int64{}, int64(0)
	for _, m := range s.busyMeters() {
		if n := countRunnable(m.pid, threshold+1); n > 0 {
			counts[m.pid], runnable = n, runnable+n
			m.noteRunnable(min(n, cpus))
		}
	}
	if runnable <= threshold {
		return 2 * cpuPoll
	}
	s.demote(findCulprits(counts, runnable), cpus)
	return longestReservePoll
}

// countRunnable counts the runnable threads of a process and its descendants, except for its main thread.
// It stops at limit, because the supervisor is short of CPU time too.
func countRunnable(root int, limit int64) (n int64) {
	for pid := range treeOf(root) {
		for _, tid := range threadsOf(pid) {
			if tid != root && threadState(tid) == "R" {
				n++
			}
			if n == limit {
				return n
			}
		}
	}
	return n
}

// demote raises the nice value of all subprocesses of executors, because the sleeping ones are usually
// about to get work, and of their runnable threads. It acts on what it has found whenever that doubles.
func (s *server) demote(executors []int, cpus int64) {
	var found []int
	demoted := 0
	apply := func() {
		if extra := extraNiceFor(int64(len(found)), cpus); extra > 0 {
			for _, tid := range found {
				lowerPriority(tid, int32(min(s.nice+extra, maxNice)))
			}
		}
		demoted = len(found)
	}
	for queue, i := executors, 0; i < min(len(queue), maxTreeSize); i++ {
		children := childrenIn(procDir(queue[i]))
		queue, found = append(queue, children...), append(found, children...)
		for _, tid := range threadsOf(queue[i]) {
			if tid != queue[i] && threadState(tid) == "R" {
				found = append(found, tid)
			}
		}
		if len(found) > 2*demoted {
			apply()
		}
	}
	apply()
}

// lowerPriority raises the nice value of a thread, and lengthens its time slice. Since Linux 6.12, that
// lets the node run before hundreds of such threads, instead of taking turns with them.
func lowerPriority(tid int, nice int32) {
	if attr, err := unix.SchedGetAttr(tid, 0); err == nil && attr.Nice < nice {
		attr.Nice, attr.Runtime = nice, uint64(longSlice)
		unix.SchedSetAttr(tid, attr, 0)
	}
}

// extraNiceFor returns what to add to the nice value of a number of runnable threads.
func extraNiceFor(threads, cpus int64) int {
	if threads <= overloadThreads*cpus {
		return 0
	}
	return int(math.Ceil(math.Log(float64(threads)/float64(targetThreads*cpus)) / math.Log(niceFactor)))
}
