package leader

import (
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// duty is a periodic job that a leader runs in addition to its decisions.
type duty struct {
	interval func() time.Duration
	run      func()
}

func every(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

// duties returns this leader's periodic jobs. Some tests have no disks and no alert receivers.
func (l *leader) duties() []duty {
	all := []duty{{l.nextLeaseCheck, l.checkLeases}, {every(clockCheckInterval), l.checkClocks}, {l.poller.nextTick, l.poller.tick}}
	if l.Disks != nil {
		all = append(all, duty{every(DiskCheckInterval), new(diskWatch{leader: l}).check})
	}
	if l.Notify != nil {
		deliveries := map[string]*delivery{}
		all = append(all, duty{every(alertInterval), func() { l.evaluateAlerts(deliveries) }})
	}
	return all
}

// repeat runs a duty until the leadership ends.
func (l *leader) repeat(d duty) {
	for clock.Pause(l.ctx, d.interval()) {
		d.run()
	}
}
