package leader

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

const (
	// maxBatchDelay is how long after a commit the leader may collect requests for the next one.
	maxBatchDelay = 5 * time.Millisecond
	// recentStartWindow is how long after its assignment an execution counts as recently started,
	// and so as likely to finish soon.
	recentStartWindow = 50 * time.Millisecond
)

// batchDelay returns how much longer the leader should collect requests before it decides them.
//
// A commit costs about as much CPU time as a short call, however many results it holds. While short
// calls are queued and keep every CPU busy, a larger batch therefore finishes them sooner. Calls
// that mostly wait, for example for a database, would only be slowed down. The caller must not hold mu.
func (l *leader) batchDelay() time.Duration {
	now := l.Clock()
	delay := l.committedAt + maxBatchDelay - now
	if delay <= 0 {
		return 0
	}
	view := l.Store.View()
	if _, queued := view.ClassFrom(""); !queued || !l.Agents.saturated(view, now, l.countBlocking()) {
		return 0
	}
	return delay
}

// countBlocking counts the queued requests whose senders may be waiting for the reply.
func (l *leader) countBlocking() (n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.waiting {
		if _, isResult := p.request.(*executions.ReportResult); !isResult && !p.lazy {
			n++
		}
	}
	return n
}

// saturated reports whether at least one agent is kept busy by short calls, and every other agent
// is either equally busy or has no free slot. A busy agent has no spare CPU time, and has a
// recently started execution for each CPU, not counting the given number that may be blocked on the
// leader.
func (a *agents) saturated(view *state.View, now time.Duration, blocked int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	saturated := false
	for _, k := range a.conns {
		session := view.Session(k.session)
		if session == nil {
			continue
		}
		cpus := max(session.Resources[state.ResourceCPU]/state.AmountUnit, 1)
		if k.saturated && k.countRecent(now)-blocked >= cpus {
			saturated = true
		} else if k.soft.Running < session.Slots {
			return false
		}
	}
	return saturated
}

// countRecent counts the executions that use a slot and have started recently.
func (k *agentConn) countRecent(now time.Duration) (n int64) {
	for _, e := range k.held {
		if !e.blocked && now-e.heldAt < recentStartWindow {
			n++
		}
	}
	return n
}
