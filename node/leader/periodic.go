package leader

import (
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// periodicJob is a job that a leader runs at intervals, in addition to its decisions.
type periodicJob struct {
	interval func() time.Duration
	run      func()
}

func every(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

// periodicJobs returns this leader's periodic jobs. Some tests have no disks and no alert
// receivers.
func (l *leader) periodicJobs() []periodicJob {
	jobs := []periodicJob{{l.nextLeaseCheck, l.checkLeases}, {every(clockCheckInterval), l.checkClocks}, {l.poller.nextTick, l.poller.tick}}
	if l.Disks != nil {
		jobs = append(jobs, periodicJob{every(DiskCheckInterval), new(diskMonitor{leader: l}).check})
	}
	if l.Notify != nil {
		deliveries := map[string]*delivery{}
		jobs = append(jobs, periodicJob{every(alertInterval), func() { l.evaluateAlerts(deliveries) }})
	}
	return jobs
}

// repeat runs a periodic job until the leadership ends.
func (l *leader) repeat(job periodicJob) {
	for clock.Sleep(l.ctx, job.interval()) {
		job.run()
	}
}
