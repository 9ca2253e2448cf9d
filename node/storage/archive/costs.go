package archive

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Cost is the resource usage of the attempts of one task of a run on one node. Costs are stored in
// the directory of an archive file, so that a month's usage can be summed without reading the rows.
// Sizes are in bytes.
type Cost struct {
	Task      string `json:"t"` // module/name
	Node      string `json:"n"` // node name
	Attempts  int32  `json:"a"`
	OOMKilled int32  `json:"s,omitempty"` // OOM-killed attempts
	CPU       int64  `json:"c,omitempty"` // microseconds
	Read      int64  `json:"r,omitempty"`
	Written   int64  `json:"w,omitempty"`
	// Memory is the peak memory usage of any attempt, and Exact reports whether that value was
	// measured precisely. MemoryTime is the sum of each attempt's memory times its duration, in
	// MiB-seconds.
	Memory     int64 `json:"m,omitempty"`
	MemoryTime int64 `json:"d,omitempty"`
	Exact      bool  `json:"e,omitempty"`
	// SlowImport is that of any attempt; see state.Usage.
	SlowImport string `json:"i,omitempty"`
}

// Add adds the usage in o to c.
func (c *Cost) Add(o Cost) {
	c.Attempts, c.OOMKilled = c.Attempts+o.Attempts, c.OOMKilled+o.OOMKilled
	c.CPU, c.Read, c.Written, c.MemoryTime = c.CPU+o.CPU, c.Read+o.Read, c.Written+o.Written, c.MemoryTime+o.MemoryTime
	c.SlowImport = cmp.Or(o.SlowImport, c.SlowImport)
	if o.Memory > c.Memory {
		c.Memory, c.Exact = o.Memory, o.Exact
	}
}

// RunOwner returns the owner to whom a run's resource usage is attributed: the user or schedule
// that started it, or its first caller.
func RunOwner(v *state.View, run *state.Run) string {
	owner := Creator(v, cmp.Or(run.CreatedBy, run.OriginCreatedBy))
	if schedule := cmp.Or(run.Schedule, run.OriginSchedule); owner == "" && schedule != "" {
		return "schedule " + schedule
	}
	return owner
}

// RunCosts returns the total resource usage of a run's finished attempts, by task and node.
func RunCosts(v *state.View, run string) (costs []Cost) {
	indexByKey := map[[3]string]int{}
	for e := range v.RunExecutions(run, 0) {
		u := e.Usage
		if u == nil {
			continue
		}
		key := [3]string{e.Module, e.Target, e.Node}
		i, known := indexByKey[key]
		if !known {
			i, indexByKey[key] = len(costs), len(costs)
			costs = append(costs, Cost{Task: e.Module + "/" + e.Target, Node: v.NodeName(e.Node)})
		}
		cost := Cost{Attempts: 1, CPU: u.CPU, Read: u.Read, Written: u.Written, Memory: u.Memory, Exact: u.Exact, SlowImport: u.SlowImport, MemoryTime: u.Memory >> 20 * max(e.CompletedAt-e.AssignedAt, u.DurationMS) / 1000}
		if u.OOMKilled {
			cost.OOMKilled = 1
		}
		costs[i].Add(cost)
	}
	return costs
}
