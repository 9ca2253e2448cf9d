package quotas

import "github.com/coflux-mesh/coflux/consensus/state"

// StateMemory is the memory that the tables use on every node, in bytes.
type StateMemory struct {
	// Limit is 0 if no node has reported its memory.
	Used, Limit int64
	// Node is the name of the node that determines Limit.
	Node string
}

// StateMemoryOf returns the usage and the quota of the smallest node. An offline node counts, because
// it has to load the state when it returns.
func StateMemoryOf(v *state.View) StateMemory {
	usage := StateMemory{Used: v.MemoryBytes()}
	for m := range v.Members() {
		limit := m.MemoryLimit * MaxStateMemoryPercent / 100
		if !m.Removed && limit > 0 && (usage.Limit == 0 || limit < usage.Limit) {
			usage.Limit, usage.Node = limit, m.Name
		}
	}
	return usage
}

// Exceeds reports whether the usage is above a percentage of the quota.
func (m StateMemory) Exceeds(percent int64) bool { return m.Limit > 0 && m.Used > m.Limit*percent/100 }

const stateMemoryRemedy = "let the backlog drain, cancel it with 'coflux runs cancel --status backlog --workflow NAME', " +
	"or raise the smallest node's memory (and its GOMEMLIMIT, if set)"

// largestBacklog returns the workflow whose runs have the most steps in the tables.
func largestBacklog(v *state.View, _ Quota) Consumer {
	usage := map[string]int{}
	for w := range v.WorkspacesOfAllProjects() {
		steps := map[[2]string]int{}
		for run := range v.RunsByWorkspace(w.ID, 0, "") {
			steps[[2]string{run.Module, run.Target}] += run.Steps
		}
		for target, n := range steps {
			usage[target[0]+"/"+target[1]+" in workspace "+w.Name] += n
		}
	}
	largest := largestConsumer(usage)
	largest.Unit = "steps"
	return largest
}

// MaxStateMemoryPercent is the share of a node's memory limit up to which clients may add work.
// A node that installs a snapshot holds the state twice.
const MaxStateMemoryPercent = 50
