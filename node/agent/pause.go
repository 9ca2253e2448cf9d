package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// confirmation asks the leader whether paused attempts are still current (node/RULES.md 17). The
// agent's mu guards it.
type confirmation struct {
	// until is when the lease that was valid at the start expires. The leader abandons nothing before.
	until   time.Duration
	pending int
	current []*execution
}

// confirmPaused starts a confirmation if executions are paused and contact has been restored.
func (a *Agent) confirmPaused() {
	paused := a.Runner.Paused()
	if len(paused) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	c := &confirmation{until: a.lease.lastContact + fenceAfter(a.lease.short)}
	if a.lease.confirming || a.Clock() >= c.until {
		return
	}
	for _, id := range paused {
		if e := a.executions[id]; e != nil && !e.status.sessionLost {
			c.pending++
			e.lease.requestLeaseLocked(func(reply core.Reply) { a.handleConfirmation(e, c, reply) })
		}
	}
	a.lease.confirming = c.pending > 0
}

// handleConfirmation kills an attempt that the leader has replaced or cancelled. The others resume
// together after the last reply, because they may share a process.
func (a *Agent) handleConfirmation(e *execution, c *confirmation, reply core.Reply) {
	e.lease.extend(reply)
	if reply.Err != nil {
		a.Runner.KillExpired([]string{e.id})
	}
	a.mu.Lock()
	if c.pending--; reply.Err == nil {
		c.current = append(c.current, e)
	}
	isLast, outage := c.pending == 0, a.lease.outage
	a.mu.Unlock()
	if !isLast {
		return
	}
	a.Runner.Resume(idsOf(c.current), int64(c.until))
	a.mu.Lock()
	a.lease.confirming = false
	a.mu.Unlock()
	stillPaused := a.Runner.Paused()
	resumed := slices.DeleteFunc(c.current, func(e *execution) bool { return slices.Contains(stillPaused, e.id) })
	if len(resumed) > 0 && a.Clock() < c.until {
		a.Log.Info("contact is restored: resuming paused executions", "executions", len(resumed))
		a.wg.Go(func() { a.logPause(resumed, outage) })
	}
}

func idsOf(executions []*execution) (ids []string) {
	for _, e := range executions {
		ids = append(ids, e.id)
	}
	return ids
}

// logExpiry explains expired leases in the logs of the runs. It blocks while their queue is full.
func (a *Agent) logExpiry(expired []*execution) {
	cause := fmt.Sprintf("its lease is ending, because %s %s has no contact with the mesh", a.kind(), a.Open.NodeName)
	for _, e := range expired {
		if e.assign.Pausable {
			e.log.logWarning(fmt.Sprintf("this attempt is paused: %s. It is killed unless the mesh confirms it within %s, "+
				"and sooner if it holds a lock or a database connection", cause, pyexec.PauseLimit))
		} else {
			e.log.logWarning("this attempt is killed: " + cause)
		}
	}
}

// logPause explains the pause in the logs of the runs. It blocks while their queue is full.
func (a *Agent) logPause(resumed []*execution, outage time.Duration) {
	text := fmt.Sprintf("this attempt was paused, and now continues: %s %s had no contact with the mesh for %s", a.kind(), a.Open.NodeName, outage.Round(time.Second))
	for _, e := range resumed {
		e.log.logWarning(text)
		e.log.logRecentStall()
	}
}
