//go:build !linux || portable

package pyexec

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/platform"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

const pausedState = "T"

// The kernel continues a stopped group that becomes orphaned, shortly before its guard kills it.
const pauseOutlastsSupervisor = false

// descendants returns the processes that work for the execution, with their states.
func (b beating) descendants() map[int]string {
	processes, _ := platform.Processes() // the caller retries
	states := map[int]string{}
	for _, p := range processes {
		if p.Group != b.pid(b.pool) {
			continue
		}
		switch arguments := platform.Arguments(p.PID); {
		case p.IsZombie:
			states[p.PID] = "Z"
		case p.IsStopped:
			states[p.PID] = pausedState
		case slices.Contains(arguments, launcher): // not the shell that guards the group
			states[p.PID] = "R"
		}
	}
	return states
}

func TestPauseAndResume(t *testing.T) {
	t.Parallel()
	e := newPausingEngine(t, func(*Config) {})
	b := e.startBeating(t, t.TempDir())
	e.pool.AliveUntil(supervisor.Boottime())
	_, written := b.awaitPause()
	b.expectSilence(written)
	b.resume(written)
	b.expectCompletion()
}
