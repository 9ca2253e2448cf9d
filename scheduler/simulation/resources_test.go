package simulation

import (
	"cmp"
	"hash/crc32"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// simNeeds are the resources that simTargets need: half a GPU, or a whole GPU plus memory.
var simNeeds = map[string]state.Amounts{
	"a": {"gpu": state.AmountUnit / 2},
	"b": {"gpu": state.AmountUnit, "memory": 3 * gib * state.AmountUnit},
}

// assignResources gives a new session up to two GPUs, or plenty of every resource if it must be
// able to run everything.
func (a *simAgent) assignResources() {
	a.resources = state.Amounts{"gpu": int64(a.sessionCount%3) * state.AmountUnit, "memory": 4 * gib * state.AmountUnit}
	if a.runsEverything {
		a.resources = state.Amounts{"gpu": 1000 * state.AmountUnit, "memory": 10_000 * gib * state.AmountUnit}
	}
}

const gib = 1 << 30

// reportedUsage returns the usage that an execution reports. In every third history it is high:
// half of a small machine or more, and occasionally more than the largest machine has.
func (s *sim) reportedUsage(id string, result state.Result) *state.Usage {
	if s.seed%3 != 0 {
		return nil
	}
	hash := crc32.ChecksumIEEE([]byte(id))
	return &state.Usage{Memory: []int64{1, 2, 2, 3, 3, 6000, 6000, 20_000}[hash%8] * gib, OOMKilled: result.Error != nil && hash%3 == 0}
}

// memoryReport returns an agent's memory report. In half of the histories with high usage, agents
// run a version that is too old to send one.
func (a *simAgent) memoryReport() map[string]query.MemoryUsage {
	if a.seed%6 != 0 {
		return nil
	}
	report := map[string]query.MemoryUsage{}
	for id, process := range a.procs {
		report[id] = query.MemoryUsage{Bytes: int64(crc32.ChecksumIEEE([]byte(id))%3) * gib, Waiting: process.blocked}
	}
	return report
}

// hasResources reports whether a session has the resources that an execution needs when none are in
// use.
func hasResources(s *state.Session, e *state.Execution) bool {
	for name, n := range requiredResources(e) {
		if s.Resources[name] < n {
			return false
		}
	}
	return true
}

func requiredResources(e *state.Execution) state.Amounts {
	if e.Type != state.TypeTask {
		return nil
	}
	return simNeeds[e.Target]
}

// hasCapacity reports whether a session has capacity for an execution in addition to the executions
// that already hold resources.
func hasCapacity(v *state.View, s *state.Session, e *state.Execution) bool {
	memory, expected, gpus := int64(0), int64(0), map[int]int64{}
	for h := range v.Holds() {
		if h.Session == s.ID {
			expected += h.ExpectedMemory * state.AmountUnit
			memory += h.Resources["memory"]
			for _, gpu := range h.GPUs {
				gpus[gpu] += h.Resources["gpu"]
			}
		}
	}
	needs := requiredResources(e)
	if memory+needs["memory"] > s.Resources["memory"] {
		return false
	}
	required := cmp.Or(needs["memory"], max(e.ExpectedMemory, query.ExpectedMemory(v.TargetHistory(e.Workspace, e.Module, e.Target)))*state.AmountUnit)
	if estimated := expected > 0 || needs["memory"] == 0; required > 0 && estimated && memory+expected+required > s.Resources["memory"]/10*9 {
		return false // it may still start, and must if it would otherwise wait forever
	}
	if required > 0 && needs["memory"] == 0 && memory+expected > 0 && overdue(v, e.Workspace) {
		return false
	}
	for gpu := range int(s.Resources["gpu"] / state.AmountUnit) {
		if gpus[gpu]+needs["gpu"] <= state.AmountUnit {
			return true
		}
	}
	return needs["gpu"] == 0
}

// overdue reports whether an execution has been queued for so long that memory may be reserved for
// it.
func overdue(v *state.View, workspace string) bool {
	for e := range v.Unfinished(workspace) {
		if e.Queued() && v.Time()-max(e.CreatedAt, e.ExecuteAfter) >= 10*60*1000 {
			return true
		}
	}
	return false
}

// checkResources fails if an agent was assigned an execution that needs more resources than remain
// after subtracting the resources held by executions that may still be running on that agent.
func (s *sim) checkResources(t *turn) {
	v := s.view()
	for h := range v.Holds() {
		s.gpus[h.Execution] = h.GPUs
	}
	for _, ev := range t.out.Events {
		if ev.Kind != core.EventAssigned {
			continue
		}
		alive := map[string]bool{}
		for e := range v.Assigned(ev.Session) {
			alive[e.ID().String()] = true
		}
		for _, a := range s.agents {
			if a.session == ev.Session {
				for id := range a.procs {
					alive[id] = true
				}
			}
		}
		memory, gpus := int64(0), map[int]int64{}
		for id := range alive {
			e := execution(v, id)
			if e == nil {
				continue // archived
			}
			needs := requiredResources(e)
			memory += needs["memory"]
			if len(s.gpus[id]) != int((needs["gpu"]+state.AmountUnit-1)/state.AmountUnit) {
				s.failf("%s needs %v and has GPUs %v", id, needs, s.gpus[id])
			}
			for _, gpu := range s.gpus[id] {
				gpus[gpu] += needs["gpu"]
			}
		}
		capacity := v.Session(ev.Session).Resources
		if memory > capacity["memory"] {
			s.failf("after assigning %s, executions %v use %d units of memory on %s, whose capacity is %v", ev.Execution, alive, memory, ev.Session, capacity)
		}
		for gpu, used := range gpus {
			if used > state.AmountUnit || int64(gpu) >= capacity["gpu"]/state.AmountUnit {
				s.failf("after assigning %s, executions %v use %d units of GPU %d on %s, whose capacity is %v", ev.Execution, alive, used, gpu, ev.Session, capacity)
			}
		}
	}
}
