package archive

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Cost is what the attempts of one task of a run have used on one node. The directory of an archive file has these, so that the costs of a month are added
// up without the rows. Sizes are bytes.
type Cost struct {
	Task     string `json:"t"` // module/name
	Node     string `json:"n"` // its name
	Attempts int32  `json:"a"`
	Starved  int32  `json:"s,omitempty"` // attempts that ran out of memory
	CPU      int64  `json:"c,omitempty"` // microseconds
	Read     int64  `json:"r,omitempty"`
	Written  int64  `json:"w,omitempty"`
	// Memory is the most that one of them had, and Exact is said of that one. MemoryTime is the sum of their memories times their durations, in MiB seconds.
	Memory     int64 `json:"m,omitempty"`
	MemoryTime int64 `json:"d,omitempty"`
	Exact      bool  `json:"e,omitempty"`
}

// Add counts other attempts in.
func (c *Cost) Add(o Cost) {
	c.Attempts, c.Starved = c.Attempts+o.Attempts, c.Starved+o.Starved
	c.CPU, c.Read, c.Written, c.MemoryTime = c.CPU+o.CPU, c.Read+o.Read, c.Written+o.Written, c.MemoryTime+o.MemoryTime
	if o.Memory > c.Memory {
		c.Memory, c.Exact = o.Memory, o.Exact
	}
}

// PersonOf is for whom a run has used the machines: the person or schedule that has started it, or its first caller.
func PersonOf(v *state.View, run *state.Run) string {
	by := Creator(v, cmp.Or(run.CreatedBy, run.FirstBy))
	if schedule := cmp.Or(run.Schedule, run.FirstSchedule); by == "" && schedule != "" {
		return "schedule " + schedule
	}
	return by
}

// CostsOf adds up what the finished attempts of a run have used, by task and node.
func CostsOf(v *state.View, run string) (costs []Cost) {
	place := map[[3]string]int{}
	for e := range v.RunExecutions(run, 0) {
		u := e.Used
		if u == nil {
			continue
		}
		key := [3]string{e.Module, e.Target, e.Node}
		i, known := place[key]
		if !known {
			i, place[key] = len(costs), len(costs)
			costs = append(costs, Cost{Task: e.Module + "/" + e.Target, Node: v.NodeName(e.Node)})
		}
		one := Cost{Attempts: 1, CPU: u.CPU, Read: u.Read, Written: u.Written, Memory: u.Memory, Exact: u.Exact, MemoryTime: u.Memory >> 20 * max(e.CompletedAt-e.AssignedAt, u.Took) / 1000}
		if u.Starved {
			one.Starved = 1
		}
		costs[i].Add(one)
	}
	return costs
}
