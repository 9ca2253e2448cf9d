package leader

import (
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// HandleStreamDemand records the stream item that a session's readers need next, and sends the
// lowest such item across all sessions to the writer. from is nil for a client.
func (a *agents) HandleStreamDemand(session string, from wire.Conn, w *wire.StreamDemand) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ac := a.conns[session]; from != nil && (ac == nil || ac.conn != from) {
		return // the agent has a newer connection
	}
	if from == nil {
		a.clientReads[w.Stream] = a.l.Uptime()
	}
	view := a.l.Store.View()
	if !w.Query {
		a.setReadPositionLocked(view, session, w.Stream, w.Item)
	}
	a.notifyWritersLocked(view, w.Stream)
}

// setReadPositionLocked records the item that a session's readers need next. Readers in another
// project cannot see the stream, so its writer does not wait for them. Clients have no session, and
// the API has checked their project. The caller must hold mu.
func (a *agents) setReadPositionLocked(view *state.View, session, stream string, item int64) {
	id, _ := state.ParseStreamID(stream)
	s, readerSession := view.Stream(id), view.Session(session)
	if readerSession != nil && (s == nil || view.Project(s.Workspace) != view.Project(readerSession.Workspace)) {
		item = -1
	}
	a.demand.Set(stream, session, item)
}

// reportGracePeriod is how long a new leader waits for the agents to report their readers'
// positions. Without the slowest reader's position, it would let the writer get too far ahead.
const reportGracePeriod = 2 * time.Second

// notifyWritersLocked notifies each stream's writer of the item that its slowest reader needs. The
// caller must hold mu.
func (a *agents) notifyWritersLocked(view *state.View, streams ...string) {
	inGracePeriod := a.l.Uptime()-a.started < reportGracePeriod && !a.allConnectedLocked(view)
	for _, stream := range streams {
		if inGracePeriod {
			a.pendingNotify[stream] = true
			continue
		}
		id, _ := state.ParseStreamID(stream)
		item, s := a.demand.Lowest(stream), view.Stream(id)
		if awaited := query.AwaitedItem(view, stream); item < 0 || awaited >= 0 && awaited < item {
			item = awaited
		}
		if s == nil || s.End != nil {
			continue
		}
		if e := view.Execution(s.Writer()); e != nil && a.conns[e.Session] != nil {
			a.conns[e.Session].conn.Send(&wire.Frame{StreamDemand: &wire.StreamDemand{Stream: stream, Item: item}})
		}
	}
}

// allConnectedLocked reports whether all agents have connected to this leader. The caller must hold
// mu.
func (a *agents) allConnectedLocked(view *state.View) bool {
	for s := range view.Sessions() {
		if s.State != state.SessionLost && s.UnresponsiveSince == 0 && a.conns[s.ID] == nil {
			return false
		}
	}
	return true
}

// replaceReadPositionsLocked records the positions of all of a session's readers, as reported by
// the agent when it connects. The caller must hold mu.
func (a *agents) replaceReadPositionsLocked(view *state.View, session string, positions map[string]int64) {
	streams := slices.Collect(maps.Keys(a.demand))
	for _, stream := range streams {
		a.demand.Set(stream, session, -1)
	}
	for stream, item := range positions {
		a.setReadPositionLocked(view, session, stream, item)
	}
	streams = slices.AppendSeq(streams, maps.Keys(positions))
	for w := range view.AwaitedStreams() {
		streams = append(streams, w.On)
	}
	slices.Sort(streams)
	a.notifyWritersLocked(view, slices.Compact(streams)...)
}

// removeReadersLocked removes the readers of a session that is lost or unreachable, so that
// writers do not wait for them. If the session reconnects, it reports them again. The caller must
// hold mu.
func (a *agents) removeReadersLocked(view *state.View, session string) {
	for _, stream := range slices.Collect(maps.Keys(a.demand)) {
		if _, ok := a.demand[stream][session]; ok {
			a.demand.Set(stream, session, -1)
			a.notifyWritersLocked(view, stream)
		}
	}
}

// notifyPendingWriters sends the notifications that notifyWritersLocked deferred.
func (a *agents) notifyPendingWriters(view *state.View) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if streams := a.pendingNotify; len(streams) > 0 {
		a.pendingNotify = map[string]bool{}
		a.notifyWritersLocked(view, slices.Collect(maps.Keys(streams))...)
	}
}
