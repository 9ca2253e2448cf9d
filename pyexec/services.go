package pyexec

import (
	"sync"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// services is what executors and executions use of their pool.
type services struct {
	*common
	table       *executionTable
	supervision *supervision
	dirs        *directories
	cgroups     *cgroups
	dispatcher  processEvents

	// buffering has as its keys the live executors that have had spans, or belong to a process group.
	buffering sync.Map
}

// processEvents receives the changes of executors and executions. Only addIdle needs the pool's mu.
type processEvents interface {
	requeue(x *execution, r protocol.Result)
	removeExecution(x *execution)
	putIdle(e *executor, x *execution)
	addIdle(e *executor, batchesOnly bool)
	markPaused(e *executor)
	onExit(e *executor, s supervisor.ExitStatus)
}
