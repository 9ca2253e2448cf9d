package scheduler

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
)

const (
	// followUpPercent is the share of the memory quota up to which running tasks may enqueue jobs. It is
	// higher so that accepted work, such as a Celery chain, can finish.
	followUpPercent = 150
	// minBacklog is the number of executions that a mesh always accepts, even if other rows use up
	// the quota.
	minBacklog = 1000
)

// decideWithBackpressure decides a request, but refuses it if it adds work to a full mesh. The
// duplicate of an accepted request adds nothing, so it gets its response.
func decideWithBackpressure(d *core.Decision, r core.Request) (core.Response, error) {
	before := d.RowCount(state.TableExecutions)
	response, err := r.Decide(d)
	if err != nil || before < minBacklog || d.RowCount(state.TableExecutions) <= before {
		return response, err
	}
	percent := int64(100)
	if _, ok := unwrapRequest(r).(*calls.StartRun); ok {
		percent = followUpPercent
	} else if !StartsNewWork(r) {
		return response, nil
	}
	memory := quotas.StateMemoryOf(&d.View)
	if !memory.Exceeds(percent) {
		return response, nil
	}
	return core.Response{}, &core.Error{Code: core.CodeOverloaded, Hint: "retry later; 'coflux doctor' names the largest backlog, and how to free memory",
		Message: fmt.Sprintf("the mesh is full: its state, with %d runs, has reached the quota of %d MiB of memory on node %s",
			d.RowCount(state.TableRuns), memory.Limit>>20, memory.Node)}
}
