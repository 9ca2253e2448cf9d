package leader

import (
	"maps"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// unreadTimeout is how long a stream returned by a run waits for a client. It is documented for
// users in node/docs/map.md.
const unreadTimeout = 2 * time.Minute

// clientReadTTL is how long a client counts as a reader after its request, so that
// stopUnreadWriters detects it.
const clientReadTTL = 3 * idleLeaseCheckInterval

// stopUnreadWriters stops the writers of streams that have no reader and cannot get one
// (query.PotentialReaders). It is called only from the periodic lease check.
func (a *agents) stopUnreadWriters(view *state.View) {
	unread := map[state.ExecutionID]time.Duration{}
	for e, session := range a.unreadWriters(view) {
		since, ok := a.unread[e]
		if !ok {
			since = a.l.Uptime()
		}
		switch query.PotentialReaders(view, view.Execution(e)) {
		case query.ReadersTasks:
			continue
		case query.ReadersClients:
			if a.l.Uptime()-since < unreadTimeout {
				unread[e] = since
				continue
			}
		}
		unread[e] = since
		a.stopWriter(view, e, session)
	}
	a.unread = unread
}

// unreadWriters returns the executions that have returned and are still writing streams with no
// reader, and their sessions. It returns none while the leader's set of readers may be incomplete.
func (a *agents) unreadWriters(view *state.View) map[state.ExecutionID]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.clientReads, func(_ string, at time.Duration) bool { return a.l.Uptime()-at > clientReadTTL })
	writers := map[state.ExecutionID]string{}
	if a.l.Uptime()-a.started < reportGracePeriod {
		return nil
	}
	for session, ac := range a.conns {
		for name := range ac.held {
			id, _ := state.ParseExecutionID(name)
			if e := view.Execution(id); e != nil && e.Result != nil && e.Result.Type == state.ResultValue && a.unreadLocked(view, id) {
				writers[id] = session
			}
		}
	}
	return writers
}

// unreadLocked reports whether an execution has open streams and none of them has a reader. The
// caller must hold mu.
func (a *agents) unreadLocked(view *state.View, writer state.ExecutionID) (open bool) {
	for s := range view.StreamsByStep(writer.StepID()) {
		if s.End != nil || s.Attempt != writer.Attempt {
			continue
		}
		open = true
		if _, readByClient := a.clientReads[s.ID().String()]; readByClient || len(a.demand[s.ID().String()]) > 0 {
			return false
		}
	}
	return open
}

// stopWriter notifies an execution's agent that its streams will have no more readers, unless a
// reader has appeared in the meantime.
func (a *agents) stopWriter(view *state.View, writer state.ExecutionID, session string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ac := a.conns[session]
	if ac == nil || !a.unreadLocked(view, writer) {
		return
	}
	for s := range view.StreamsByStep(writer.StepID()) {
		if s.End == nil && s.Attempt == writer.Attempt {
			ac.conn.Send(&wire.Frame{StreamDemand: &wire.StreamDemand{Stream: s.ID().String(), Item: -1, NoReaders: true}})
		}
	}
}
