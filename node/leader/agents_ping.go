package leader

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file withholds a call that would not be restarted until its agent has answered a ping. If it
// does not, the call returns to the queue (node/RULES.md 21).

// pongValidity is how long an answer also vouches for later calls, so that a busy agent gets few pings.
const pongValidity = 25 * time.Millisecond

// pings is the ping state of one connection. It is guarded by agents.mu.
type pings struct {
	isPinged     bool          // a ping is unanswered
	pingedAt     time.Duration // by Uptime
	trustedUntil time.Duration // by Uptime
	// unsent holds the executions that wait for the answer. They are held, so they use a slot.
	unsent []state.ExecutionID
}

// needsPingLocked reports whether an execution that has just been assigned must wait for a ping. This
// node's own agent cannot go silent on this leader.
func (a *agents) needsPingLocked(view *state.View, k *agentConn, e *state.Execution) bool {
	if e.Node == a.l.Self || a.resent[e.ID()] || a.l.Uptime() < k.trustedUntil {
		return false
	}
	return isWorthReturning(view, e)
}

// isWorthReturning reports whether e would fail with its node, and can return to the queue. A later
// attempt cannot if it has limits, because it may have kept them from the previous one.
func isWorthReturning(view *state.View, e *state.Execution) bool {
	return !query.WillRestart(view, e) && (e.Attempt == 1 || view.Hold(e) == nil)
}

func (a *agents) sendAfterPingLocked(k *agentConn, id state.ExecutionID) {
	k.unsent = append(k.unsent, id)
	if !k.isPinged {
		k.isPinged = true
		k.pingedAt = a.l.Uptime()
		k.conn.Send(&wire.Frame{Ping: true})
	}
}

// handlePong sends the executions that have waited for it.
func (a *agents) handlePong(session string, conn wire.Conn) {
	a.mu.Lock()
	k := a.conns[session]
	if k == nil || k.conn != conn {
		a.mu.Unlock()
		return
	}
	view := a.l.Store.View()
	hasRoom := k.hasMissedPing(a.l.Uptime())
	k.isPinged = false
	k.trustedUntil = a.l.Uptime() + pongValidity
	for _, id := range k.unsent {
		if e := view.Execution(id); e != nil && e.Result == nil {
			a.sendAssignLocked(view, k, e)
		} else {
			k.release(id.String())
			hasRoom = true
		}
	}
	k.unsent = nil
	a.mu.Unlock()
	if hasRoom {
		a.l.kick()
	}
}

// hasMissedPing reports whether the agent is silent, even if its own messages still arrive.
func (p *pings) hasMissedPing(now time.Duration) bool {
	return p.isPinged && now-p.pingedAt >= silentAfter
}

// returnUnanswered returns the executions of agents that have missed a ping to the queue.
func (a *agents) returnUnanswered() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, k := range a.conns {
		if k.hasMissedPing(a.l.Uptime()) {
			a.returnUnsentLocked(k)
		}
	}
}

// returnUnsentLocked has the next batch unassign what waits for a ping.
func (a *agents) returnUnsentLocked(k *agentConn) {
	for _, id := range k.unsent {
		k.release(id.String())
		a.returning[id] = true
		a.l.wakeUp()
	}
	k.unsent = nil
}

// release frees the slot of an execution that was never sent.
func (k *agentConn) release(execution string) {
	if e := k.held[execution]; e != nil {
		k.soft.Count(e.sharing, -1, -e.roots)
		delete(k.held, execution)
	}
}
