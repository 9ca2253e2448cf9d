package pyexec

import (
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// Shortage returns the resource, memory or processes, that has almost run down to its reserve, or "".
func (p *Pool) Shortage() confine.Resource { return p.cfg.Reserves.Shortage(&p.gauges) }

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
	for x, e := range p.table.running {
		if activity, ok := e.owner().proc.Activity(); ok && !counted[e.owner()] {
			counted[e.owner()] = true
			if byRun[x.job.Run] += amount(activity); byRun[x.job.Run] > most {
				run, most = x.job.Run, byRun[x.job.Run]
			}
		}
	}
	return run
}
