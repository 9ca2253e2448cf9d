package pyexec

import (
	"strings"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// While the kernel allows no more processes, starts are retried every processRetryDelay, for up to
// processRetryTimeout.
const processRetryDelay, processRetryTimeout = 100 * time.Millisecond, 30 * time.Second

// Shortage returns the resource, memory or processes, that has almost run down to its reserve, or "".
func (p *Pool) Shortage() confine.Resource { return p.cfg.Reserves.Shortage(&p.gauges) }

// waitsForProcesses reports whether a failed start is retried, because another task has probably used
// up the processes. p.mu must be held.
func (p *Pool) waitsForProcesses(err error) bool {
	if !p.cfg.Reserves.Enabled || !strings.Contains(err.Error(), syscall.EAGAIN.Error()) {
		return false
	}
	if p.startsFailingSince.IsZero() {
		p.startsFailingSince = time.Now()
	}
	return time.Since(p.startsFailingSince) < processRetryTimeout
}

// Heaviest returns the run that is using the most of a resource, or "" if none uses a notable amount.
func (p *Pool) Heaviest(resource confine.Resource) (run string) {
	most, amount := int64(0), func(supervisor.Activity) int64 { return 0 }
	switch resource {
	case confine.ResourceCPU:
		most, amount = 10, func(a supervisor.Activity) int64 { return a.CPUPercent }
	case confine.ResourceMemory:
		most, amount = confine.Memory()/10, func(a supervisor.Activity) int64 { return a.Memory }
	case confine.ResourceDisk:
		amount = func(a supervisor.Activity) int64 { return a.WriteRate }
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	byRun, counted := map[string]int64{}, map[*executor]bool{}
	for x, e := range p.running {
		if activity, ok := e.owner().proc.Activity(); ok && !counted[e.owner()] {
			counted[e.owner()] = true
			if byRun[x.job.Run] += amount(activity); byRun[x.job.Run] > most {
				run, most = x.job.Run, byRun[x.job.Run]
			}
		}
	}
	return run
}
