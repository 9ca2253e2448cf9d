package agent

import (
	"cmp"
	"time"

	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// How long a wait keeps its process under the release-waiting setting, unless memory is short.
const (
	longWait    = 10 * time.Second
	crowdedWait = time.Second
)

// crowdPerSlot is the number of waiting workflows per slot from which crowdedWait applies. They thus
// make room before they keep new runs from starting.
const crowdPerSlot = query.RootsPerSlot / 2

var _ protocol.ReleaseHost = (*execution)(nil)

// ReleasePolicy replies with the conditions under which a waiting workflow releases its process.
func (e *execution) ReleasePolicy(reply func(protocol.ReleasePolicy)) {
	e.do(func() { reply(e.releasePolicy()) })
}

func (e *execution) releasePolicy() protocol.ReleasePolicy {
	a := e.a
	lowMemory := a.LowMemory != nil && a.LowMemory()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !e.mayRelease && !e.ended {
		e.mayRelease = true
		a.releaseCandidates++
	}
	policy := protocol.ReleasePolicy{After: longWait.Seconds(), Obstacle: e.releaseObstacleLocked()}
	if lowMemory {
		policy.After = 0
	} else if a.releaseCandidates >= crowdPerSlot*a.Open.Slots {
		policy.After = crowdedWait.Seconds()
	}
	return policy
}

// releaseObstacleLocked returns why the execution must keep its process, or "". The caller must hold
// a.mu.
func (e *execution) releaseObstacleLocked() string {
	switch {
	case !e.assign.StepDurable || e.history == nil:
		return "it is not durable"
	case !e.assign.CanRelease:
		return "it is not the first step of its run"
	case len(e.sameNode) > 0:
		return "it has made a call with same_node=True"
	case e.history.attempt.HasDiverged():
		return "it has not replayed its earlier calls and questions, so another replay could repeat them"
	case e.timeout() > 0 && e.timeout()-(e.a.Clock()-e.acceptedAt) < longWait:
		return "its timeout is about to expire"
	}
	return ""
}

// timeout returns the time limit of this attempt, or 0 if it has none.
func (e *execution) timeout() time.Duration {
	return wire.Millis(cmp.Or(e.assign.TimeoutLeftMS, e.assign.TimeoutMS))
}
