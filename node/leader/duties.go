package leader

import (
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// duty is a job that a leader does at intervals, beside its decisions.
type duty struct {
	every func() time.Duration
	run   func()
}

func every(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

// duties gives the duties of this leader. Some tests have no disks and no receivers of alerts.
func (l *leader) duties() []duty {
	all := []duty{{l.nextLeaseCheck, l.checkLeases}, {every(clockEvery), l.checkClocks}, {l.looks.nextTick, l.looks.tick}}
	if l.Disks != nil {
		all = append(all, duty{every(DiskEvery), new(diskWatch{leader: l}).check})
	}
	if l.Tell != nil {
		tries := map[string]*attempt{}
		all = append(all, duty{every(alertsEvery), func() { l.lookForAlerts(tries) }})
	}
	return all
}

// repeat does a duty until the leadership ends.
func (l *leader) repeat(d duty) {
	for clock.Pause(l.ctx, d.every()) {
		d.run()
	}
}
