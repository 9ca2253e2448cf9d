package pyexec

import (
	"os"
	"sync/atomic"

	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// The states of a pool.
const (
	stateNew = iota
	stateRunning
	stateFenced
	stateStopped
)

// supervision holds the pool's supervisor, and says whether and how processes may start.
type supervision struct {
	*common
	table *executionTable

	null       *os.File      // set by Start
	aliveUntil atomic.Int64  // see Pool.AliveUntil
	hashSeed   atomic.Uint32 // see Pool.SetHashSeed; written with mu held

	// mu guards these fields.
	state      int
	supervisor *supervisor.Client
	peers      []supervisor.DeathReport
}

// fenceLocked fences the pool if its supervisor has exited on its own, and returns the executions
// that never started. mu must be held.
func (sv *supervision) fenceLocked(sup *supervisor.Client) []*execution {
	if sv.supervisor != sup || sv.state == stateStopped {
		return nil
	}
	if sv.state == stateRunning {
		sv.state = stateFenced
		sv.log.Warn("the supervisor exited, which ended all executions")
	}
	return sv.table.dropWaiting()
}

// activeSupervisor returns the supervisor, or nil if the pool is not running.
func (sv *supervision) activeSupervisor() *supervisor.Client {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if sv.state != stateRunning {
		return nil
	}
	return sv.supervisor
}
