package agent

import (
	"time"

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

// releaser decides when a waiting workflow releases its process.
type releaser struct {
	*assignment
	status     *status
	history    *history
	effects    *effects
	submitter  *submitter
	candidates *int // Agent.releaseCandidates; guarded by mu

	// mayRelease reports that the execution has requested a release policy. mu guards it.
	mayRelease bool
}

// ReleasePolicy replies with the conditions under which a waiting workflow releases its process.
func (rl *releaser) ReleasePolicy(reply func(protocol.ReleasePolicy)) {
	rl.effects.do(func() { reply(rl.releasePolicy()) })
}

func (rl *releaser) releasePolicy() protocol.ReleasePolicy {
	lowMemory := rl.cfg.LowMemory != nil && rl.cfg.LowMemory()
	rl.mu.Lock()
	defer rl.mu.Unlock()
	if !rl.mayRelease && !rl.status.ended {
		rl.mayRelease = true
		*rl.candidates++
	}
	policy := protocol.ReleasePolicy{After: longWait.Seconds(), Obstacle: rl.releaseObstacleLocked()}
	if lowMemory {
		policy.After = 0
	} else if *rl.candidates >= crowdPerSlot*rl.cfg.Open.Slots {
		policy.After = crowdedWait.Seconds()
	}
	return policy
}

// releaseObstacleLocked returns why the execution must keep its process, or "". The caller must hold
// mu.
func (rl *releaser) releaseObstacleLocked() string {
	switch {
	case !rl.assign.StepDurable || rl.history == nil:
		return "it is not durable"
	case !rl.assign.CanRelease:
		return "it is not the first step of its run"
	case len(rl.submitter.sameNode) > 0:
		return "it has made a call with same_node=True"
	case rl.history.attempt.HasDiverged():
		return "it has not replayed its earlier calls and questions, so another replay could repeat them"
	case rl.timeout() > 0 && rl.timeout()-(rl.cfg.Clock()-rl.acceptedAt) < longWait:
		return "its timeout is about to expire"
	}
	return ""
}

// endLocked stops counting an execution whose process has exited.
func (rl *releaser) endLocked() {
	if rl.mayRelease {
		rl.mayRelease = false
		*rl.candidates--
	}
}
