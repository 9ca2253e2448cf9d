package scheduler

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// followUpPercent is the share of the memory quota up to which running tasks may enqueue jobs. It is
	// higher so that accepted work, such as a Celery chain, can finish.
	followUpPercent = 150
	// minBacklog is the number of executions that a mesh always accepts, even if other rows use up
	// the quota.
	minBacklog = 1000
)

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
		limit := m.MemoryLimit * maxStateMemoryPercent / 100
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

// decideWithBackpressure decides a request, but refuses it if it adds work to a full mesh. The
// duplicate of an accepted request adds nothing, so it gets its response.
func (d *decision) decideWithBackpressure(r Request) (Response, error) {
	before := d.RowCount(state.TableExecutions)
	response, err := r.decide(d)
	if err != nil || before < minBacklog || d.RowCount(state.TableExecutions) <= before {
		return response, err
	}
	percent := int64(100)
	if _, ok := unwrapRequest(r).(*StartRun); ok {
		percent = followUpPercent
	} else if !StartsNewWork(r) {
		return response, nil
	}
	memory := StateMemoryOf(&d.View)
	if !memory.Exceeds(percent) {
		return response, nil
	}
	return Response{}, &Error{Code: CodeOverloaded, Hint: "retry later; 'coflux doctor' names the largest backlog, and how to free memory",
		Message: fmt.Sprintf("the mesh is full: its state, with %d runs, has reached the quota of %d MiB of memory on node %s",
			d.RowCount(state.TableRuns), memory.Limit>>20, memory.Node)}
}

// maxStateMemoryPercent is the share of a node's memory limit up to which clients may add work.
// A node that installs a snapshot holds the state twice.
const maxStateMemoryPercent = 50
