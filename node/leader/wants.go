package leader

import (
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

// Wanted records the stream item that a session's readers need next, and sends the lowest such item
// across all sessions to the writer. from is nil for a client.
func (a *agents) Wanted(session string, from wire.Conn, w *wire.Wanted) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; from != nil && (k == nil || k.conn != from) {
		return // the agent has a newer connection
	}
	if from == nil {
		a.clientReads[w.Stream] = a.l.Awake()
	}
	view := a.l.Store.View()
	if !w.Query {
		a.setWantLocked(view, session, w.Stream, w.Item)
	}
	a.demandLocked(view, w.Stream)
}

// setWantLocked records the item that a session's readers need next. Readers in another project
// cannot see the stream, so its writer does not wait for them. Clients have no session, and the API
// has checked their project. The caller must hold mu.
func (a *agents) setWantLocked(view *state.View, session, stream string, item int64) {
	id, _ := state.ParseStreamID(stream)
	s, readerSession := view.Stream(id), view.Session(session)
	if readerSession != nil && (s == nil || view.Project(s.Workspace) != view.Project(readerSession.Workspace)) {
		item = -1
	}
	a.wants.Set(stream, session, item)
}

// reportGracePeriod is how long a new leader waits for the agents to report what their readers
// need. Without the slowest reader's position, it would let the writer get too far ahead.
const reportGracePeriod = 2 * time.Second

// demandLocked sends each stream's writer the item that its slowest reader needs. The caller must
// hold mu.
func (a *agents) demandLocked(view *state.View, streams ...string) {
	early := a.l.Awake()-a.started < reportGracePeriod && !a.allConnectedLocked(view)
	for _, stream := range streams {
		if early {
			a.pendingNotify[stream] = true
			continue
		}
		id, _ := state.ParseStreamID(stream)
		item, s := a.wants.Lowest(stream), view.Stream(id)
		if awaited := scheduler.AwaitedItem(view, stream); item < 0 || awaited >= 0 && awaited < item {
			item = awaited
		}
		if s == nil || s.Ending != nil {
			continue
		}
		if e := view.Execution(s.Writer()); e != nil && a.conns[e.Session] != nil {
			a.conns[e.Session].conn.Send(&wire.Frame{Wanted: &wire.Wanted{Stream: stream, Item: item}})
		}
	}
}

// allConnectedLocked reports whether all agents have connected to this leader. The caller must hold
// mu.
func (a *agents) allConnectedLocked(view *state.View) bool {
	for s := range view.Sessions() {
		if s.State != state.SessionLost && s.SilentSince == 0 && a.conns[s.ID] == nil {
			return false
		}
	}
	return true
}

// replaceWantsLocked records what all of a session's readers need, as reported by the agent when it
// connects. The caller must hold mu.
func (a *agents) replaceWantsLocked(view *state.View, session string, wants map[string]int64) {
	streams := slices.Collect(maps.Keys(a.wants))
	for _, stream := range streams {
		a.wants.Set(stream, session, -1)
	}
	for stream, item := range wants {
		a.setWantLocked(view, session, stream, item)
	}
	streams = slices.AppendSeq(streams, maps.Keys(wants))
	for w := range view.AwaitedStreams() {
		streams = append(streams, w.On)
	}
	slices.Sort(streams)
	a.demandLocked(view, slices.Compact(streams)...)
}

// removeReadersLocked removes the readers of a session that is lost or out of contact, so that
// writers do not wait for them. If the session returns, it reports them again. The caller must hold
// mu.
func (a *agents) removeReadersLocked(view *state.View, session string) {
	for _, stream := range slices.Collect(maps.Keys(a.wants)) {
		if _, ok := a.wants[stream][session]; ok {
			a.wants.Set(stream, session, -1)
			a.demandLocked(view, stream)
		}
	}
}

// demandPending notifies the writers that demandLocked could not notify yet.
func (a *agents) demandPending(view *state.View) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if streams := a.pendingNotify; len(streams) > 0 {
		a.pendingNotify = map[string]bool{}
		a.demandLocked(view, slices.Collect(maps.Keys(streams))...)
	}
}
