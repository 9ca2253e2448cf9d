//go:build !portable

package supervisor

import (
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

const (
	// supervisorThreads is the number of threads that the supervisor starts in advance.
	supervisorThreads = 8
	// fastestSpawning is the assumed growth of the number of threads, per millisecond.
	fastestSpawning = 10
	// processShare is the inverse of the share of a limit that an executor must use to be killed.
	processShare = 4
)

// checkProcesses kills the executor with the most threads when no other could start.
func (s *server) checkProcesses() (next time.Duration) {
	_, gauge := s.gauges.Get()
	room := gauge.Room()
	if spare := room.Free - room.Reserve(); spare >= 0 {
		return time.Duration(spare/fastestSpawning) * time.Millisecond
	}
	var victim uint64
	most, meters := int64(0), s.busyMeters()
	for id, m := range meters {
		threads := int64(0)
		for _, pid := range m.liveTree() {
			threads += confine.ReadStats(procDir(pid) + "status")["Threads"]
		}
		if threads > most {
			victim, most = id, threads
		}
	}
	if most > room.Limit/processShare {
		text := fmt.Sprintf("too many processes: it had %d processes and threads, and the node may have only %d in all. Use a smaller pool, or raise the limit (TasksMax, or --pids-limit)", most, room.Limit)
		s.killFor(victim, meters[victim], Shortage{confine.ResourceProcesses, text})
	}
	return noVictimPause
}
