package leader

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// agents is the leader's in-memory information about its agents, beyond the replicated state. It is
// built from each agent's Hello and is discarded when the leadership ends.
type agents struct {
	l       *leader
	started time.Duration

	mu     sync.Mutex // guards the fields below and each agentConn in conns
	closed bool
	conns  map[string]*agentConn // by session; the latest connection of each
	// renewals holds the time of the last contact with each session. For missing sessions, the
	// leader's start time is used.
	renewals map[string]time.Duration
	// checkedAt is the Uptime of the latest lease check, or 0. stalled is the total time for which those
	// checks were overdue.
	checkedAt, stalled time.Duration
	// expiring counts, by session, the expired leases whose expiry is still being decided. The
	// session is not renewed until all of them are decided.
	expiring map[string]int
	// waiters holds the waits for each execution or input.
	waiters map[string]map[waiter]bool
	// demand holds the stream items that each session's readers need next. pendingNotify holds the
	// streams whose writers have yet to be notified.
	demand        wire.Demand[string]
	pendingNotify map[string]bool
	// returning holds the withheld executions that are being unassigned, and so must not be sent.
	// Nothing is prefetched before prefetchFrom.
	returning    map[state.ExecutionID]bool
	prefetchFrom time.Duration
	// resent holds what attach has sent during the current batch, whose assignments it may have seen.
	resent map[state.ExecutionID]bool

	// unread records, for each execution, the time since which its streams have had no reader. Only
	// stopUnreadWriters uses it.
	unread map[state.ExecutionID]time.Duration
	// deadlocksCheckedAt is the Uptime of the latest search. Only failDeadlocked uses it.
	deadlocksCheckedAt time.Duration
	// clientReads maps the streams that clients have read recently to the time of the last request.
	// mu guards it.
	clientReads map[string]time.Duration
}

// agentConn is the open connection of an agent that has listed its executions.
type agentConn struct {
	session   string
	workspace string
	conn      wire.Conn
	shared    query.SharedTargets
	// held contains the executions assigned to the agent whose processes may still be alive.
	held          map[string]*heldExecution
	saturated     bool          // see wire.Terminated
	underPressure bool          // see wire.Renew
	lastHeldAt    time.Duration // the latest heldAt
	// soft counts the held executions. Its Serves and Memory are replaced, never modified.
	soft query.SoftSession
	prefetch
	pings
}

type heldExecution struct {
	roots   int // 1 if it is a root
	sharing query.Sharing
	heldAt  time.Duration          // when it was assigned or its agent connected, by Clock
	blocked bool                   // in a wait, using no slot
	waits   map[int64]*wire.Select // by wait number
	// class is its untagged class, or zero if executions like it are not prefetched.
	class      state.Class
	prefetched bool
}

// waiter is one wait of an execution.
type waiter struct {
	session, execution string
	number             int64
}

func newAgents(l *leader) *agents {
	return &agents{l: l, started: l.Uptime(), conns: map[string]*agentConn{}, renewals: map[string]time.Duration{},
		returning: map[state.ExecutionID]bool{}, resent: map[state.ExecutionID]bool{},
		expiring: map[string]int{}, waiters: map[string]map[waiter]bool{}, demand: wire.Demand[string]{}, pendingNotify: map[string]bool{}, clientReads: map[string]time.Duration{}}
}

// close closes all connections.
func (a *agents) close() {
	a.mu.Lock()
	a.closed = true
	conns := slices.Collect(maps.Values(a.conns))
	a.conns = map[string]*agentConn{}
	a.mu.Unlock()
	for _, k := range conns {
		k.conn.Close()
	}
}

// SendValuesKeys sends the changed value encryption keys to all agents.
func (a *agents) SendValuesKeys() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, k := range a.conns {
		k.conn.Send(&wire.Frame{ValuesKeys: a.l.ValuesKeys()})
	}
}

// Soft returns the scheduler's view of the reachable agents.
func (a *agents) Soft() query.Soft {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.softLocked()
}

func (a *agents) softLocked() query.Soft {
	soft := query.Soft{Sessions: make(map[string]query.SoftSession, len(a.conns)), Holds: a.holds, Working: a.activeExecutions, LastMessageAge: func(session string) int64 {
		sinceContact, _ := a.timeSinceContact(session)
		return sinceContact.Milliseconds()
	}}
	soft.IsVoter = a.isVoter
	for id, k := range a.conns {
		session := k.soft
		session.Shared = maps.Clone(session.Shared)
		k.addTo(&session)
		session.PressureSlots = k.pressureSlots(session.Running, a.l.Clock())
		session.Silent = a.isSilentLocked(id) || k.hasMissedPing(a.l.Uptime())
		soft.Sessions[id] = session
	}
	for range a.l.Store.View().AllTriggers() {
		soft.Visibility = a.l.poller.visibility
		break
	}
	return soft
}

// isVoter implements query.Soft.IsVoter.
func (a *agents) isVoter(node string) bool {
	for _, s := range a.l.Host.Servers() {
		if s.ID == node {
			return s.Voter
		}
	}
	return false // a worker
}

// recordMemoryReport stores an agent's memory report, unless it is nil.
func (a *agents) recordMemoryReport(session string, report *wire.MemoryReport) {
	if report == nil {
		return
	}
	a.mu.Lock()
	if k := a.conns[session]; k != nil {
		k.soft.Memory = map[string]query.MemoryUsage{}
		maps.Copy(k.soft.Memory, report.Executions)
	}
	a.mu.Unlock()
	a.l.kick()
}

// activeExecutions returns the executions that use a slot.
func (a *agents) activeExecutions() (ids []state.ExecutionID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, k := range a.conns {
		for name, e := range k.held {
			if !e.blocked {
				id, _ := state.ParseExecutionID(name)
				ids = append(ids, id)
			}
		}
		for _, w := range k.withheld {
			ids = append(ids, w.id)
		}
	}
	return ids
}

// holds reports whether an agent may still hold an execution. The scheduler calls it for agents
// that were reachable when the current iteration of the leader's loop began. If the connection has
// broken since, the processes may still be alive, so it returns true. From the next iteration on,
// the result depends on the time since the last contact with the session.
func (a *agents) holds(session, execution string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	k := a.conns[session]
	return k == nil || k.held[execution] != nil
}

// attach makes s the session's connection and reconciles both sides (node/RULES.md 2 and 3).
// Executions that the agent lacks are resent, and those that it should no longer hold are aborted.
// attach returns false if the leadership has ended. It also returns false if the session was lost
// after it was admitted, because the loss was reported only to connections that were already open.
func (a *agents) attach(hello *wire.Hello, s wire.Conn, welcome *wire.Welcome) bool {
	id := hello.Open.Session
	var old *agentConn
	defer func() {
		if old != nil {
			old.conn.Close() // may be slow, so not under the lock
		}
	}()
	a.mu.Lock()
	defer a.mu.Unlock()
	row := a.l.Store.View().Session(id)
	if a.closed || row == nil || row.State == state.SessionLost {
		return false
	}
	if old = a.conns[id]; old != nil {
		a.dropLocked(old)
	}
	k := &agentConn{session: id, workspace: row.Workspace, conn: s, held: map[string]*heldExecution{}, shared: query.SharedTargetsOf(row)}
	k.soft.Serves, k.underPressure = servedClasses(row), hello.UnderPressure
	welcome.ValuesKeys = a.l.ValuesKeys()
	s.Send(&wire.Frame{Welcome: welcome})
	known := map[string]bool{}
	for _, e := range hello.Held {
		known[e] = true
	}
	view := a.l.Store.View()
	k.unconfirmed = k.findSurplus(view, known, row.Slots-len(hello.Held)+len(hello.Ended))
	for e := range view.Assigned(id) {
		name, sharing := e.ID().String(), k.shared.SharingOf(view, e)
		if k.unconfirmed[e.ID()] || a.returning[e.ID()] {
			continue
		}
		if !slices.Contains(hello.Ended, name) {
			k.hold(name, e.Tier == state.TierRoot, sharing, a.l.Clock())
		}
		if !known[name] {
			s.Send(a.assign(view, e, sharing))
			a.resent[e.ID()] = true
		}
		k.sendInterruption(e)
		delete(known, name)
	}
	for name := range known {
		if !slices.Contains(hello.Ended, name) {
			k.hold(name, false, query.Sharing{}, a.l.Clock())
		}
		if mayKeepRunning(view, id, name) {
			continue
		}
		s.Send(abortFrame(view, name))
	}
	a.conns[id] = k
	a.replaceReadPositionsLocked(view, id, hello.Demand)
	return true
}

// mayKeepRunning reports whether an execution has returned its value and may still have work to do,
// such as writing streams. Cancellation ends all such executions.
func mayKeepRunning(view *state.View, session, execution string) bool {
	id, _ := state.ParseExecutionID(execution)
	e := view.Execution(id)
	if e == nil || e.Session != session || e.Result == nil || e.Result.Type != state.ResultValue {
		return false
	}
	cancelled := false // cancelled while the agent was disconnected, so the agent was not notified
	for s := range view.StreamsByStep(id.StepID()) {
		if s.Attempt == e.Attempt && s.End == nil {
			return true
		}
		cancelled = cancelled || s.Attempt == e.Attempt && s.End.Reason == query.StreamCancelled
	}
	return !cancelled
}

// detach removes a closed connection.
func (a *agents) detach(session string, s wire.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil && k.conn == s {
		a.dropLocked(k)
	}
}

func (a *agents) dropLocked(k *agentConn) {
	for name, e := range k.held {
		a.removeAllWaitsLocked(k, name, e)
	}
	a.takeBackLocked(k)
	a.returnUnsentLocked(k)
	delete(a.conns, k.session)
}

// refreshTargets reloads the targets that a session declares.
func (a *agents) refreshTargets(session string) {
	row := a.l.Store.View().Session(session)
	classes, shared := servedClasses(row), query.SharedTargetsOf(row)
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil {
		k.soft.Serves, k.shared = classes, shared
		if row != nil && row.State == state.SessionDraining { // it expects no assignment after the response
			a.returnUnsentLocked(k)
		}
	}
}

func servedClasses(s *state.Session) map[state.Class]bool {
	if s == nil {
		return nil
	}
	classes := make(map[state.Class]bool, len(s.Targets))
	for _, t := range s.Targets {
		classes[t.Class(s.Workspace)] = true
	}
	return classes
}

func (k *agentConn) hold(execution string, root bool, sharing query.Sharing, now time.Duration) {
	if k.held[execution] != nil {
		return
	}
	e := &heldExecution{sharing: sharing, heldAt: now, waits: map[int64]*wire.Select{}}
	if root {
		e.roots = 1
	}
	k.held[execution], k.lastHeldAt = e, now
	k.soft.Count(sharing, 1, e.roots)
}

// handleTerminated frees the slots of executions whose processes have exited.
func (a *agents) handleTerminated(session string, t *wire.Terminated) {
	a.mu.Lock()
	k, now, stocked := a.conns[session], a.l.Clock(), false
	if k != nil {
		k.saturated, stocked = t.Saturated, true
		for _, name := range t.Executions {
			e := k.held[name]
			if e == nil {
				continue
			}
			if !e.blocked {
				k.soft.Count(e.sharing, -1, 0)
			}
			k.soft.Count(e.sharing, 0, -e.roots)
			a.removeAllWaitsLocked(k, name, e)
			delete(k.held, name)
			k.recordDuration(e, now)
			stocked = stocked && e.prefetched // any other may have held a limit
		}
		a.fillSlotsLocked(k)
		stocked = stocked && k.isStocked(now)
	}
	a.mu.Unlock()
	if !stocked {
		a.l.kick()
	}
}

// removeWaitLocked removes a resolved or withdrawn wait from all of its handles. Otherwise, another
// of its handles could end a later wait of the execution. The caller must hold mu.
func (a *agents) removeWaitLocked(w waiter, e *heldExecution) {
	q := e.waits[w.number]
	if q == nil {
		return
	}
	for _, handle := range q.Handles {
		delete(a.waiters[handle], w)
		if len(a.waiters[handle]) == 0 {
			delete(a.waiters, handle)
		}
	}
	delete(e.waits, w.number)
}

func (a *agents) removeAllWaitsLocked(k *agentConn, execution string, e *heldExecution) {
	for number := range e.waits {
		a.removeWaitLocked(waiter{k.session, execution, number}, e)
	}
}

// handleSelect resolves a wait from the applied state, or registers it and checks again
// (node/RULES.md 7). A waiting execution uses no slot (node/RULES.md 1).
func (a *agents) handleSelect(session string, q *wire.Select) {
	if run := a.awaitedArchivedRun(session, q); run != "" {
		a.l.Archiver.Restore(run, func(err error) { a.selectAfterRestore(session, q, run, err) })
		return
	}
	a.mu.Lock()
	k := a.conns[session]
	if k == nil || a.sendOutcomesLocked(k, q) && !q.Poll {
		a.mu.Unlock()
		return
	}
	if q.Poll { // marks the end of the response, whether or not any outcome was found
		k.conn.Send(&wire.Frame{SelectDone: &wire.SelectDone{Execution: q.Execution, Number: q.Number}})
		a.mu.Unlock()
		a.l.recordDependencies(session, q)
		return
	}
	if e := k.held[q.Execution]; e != nil {
		if !e.blocked {
			e.blocked = true
			k.soft.Count(e.sharing, -1, 0)
		}
		w := waiter{session, q.Execution, q.Number}
		e.waits[q.Number] = q
		for _, handle := range q.Handles {
			if a.waiters[handle] == nil {
				a.waiters[handle] = map[waiter]bool{}
			}
			a.waiters[handle][w] = true
		}
		if a.sendOutcomesLocked(k, q) { // the outcome arrived in the meantime
			a.resumeLocked(k, w)
		}
		a.fillSlotsLocked(k)
	}
	a.mu.Unlock()
	a.l.kick()
	a.l.recordDependencies(session, q)
}

// recordDependencies records a wait's dependencies in the next entry, without waiting for the
// decision. For a poll, only inputs are recorded, because users see an input once an execution has
// requested it.
func (l *leader) recordDependencies(session string, q *wire.Select) {
	var added []string
	view := l.Store.View()
	for _, handle := range q.Handles {
		_, isInput := state.ParseInputID(handle)
		if (isInput || !q.Poll) && !view.HasDependency(q.Execution, handle) {
			added = append(added, handle)
		}
	}
	if q.Stream != "" && !view.HasDependency(q.Execution, q.Stream) {
		added = append(added, q.Stream)
	}
	for chunk := range slices.Chunk(added, wire.HandlesPerRequest) {
		r := &calls.AddDependency{Session: session, Execution: q.Execution, On: chunk}
		_ = l.Enqueue(r, false, func(core.Reply, error) {})
	}
}

// sendOutcomesLocked sends the outcomes of the handles that are final, and reports whether there
// were any. The caller must hold mu.
func (a *agents) sendOutcomesLocked(k *agentConn, q *wire.Select) (sent bool) {
	view := a.l.Store.View()
	for _, name := range q.Handles {
		if o := lookupOutcome(view, k.workspace, name); o != nil {
			k.conn.Send(&wire.Frame{Outcome: o})
			sent = true
		}
	}
	return sent
}

// lookupOutcome returns the outcome of an execution or input as seen from a workspace, or nil if
// there is none yet.
func lookupOutcome(view *state.View, workspace, name string) *wire.Outcome {
	if state.IsLockHandle(name) {
		if query.LockPending(view, name) {
			return nil
		}
		return lockOutcome(name)
	}
	if state.IsRunHandle(name) {
		return runOutcome(view, workspace, name)
	}
	if _, ok := state.ParseInputID(name); ok {
		in := query.VisibleInput(view, workspace, name)
		switch {
		case in == nil:
			return &wire.Outcome{Execution: name, Unknown: true}
		case in.Response == nil:
			return nil
		}
		return &wire.Outcome{Execution: name, Response: in.Response, At: calls.ArrivedAt(in)}
	}
	e := query.Visible(view, workspace, name)
	if e == nil {
		return &wire.Outcome{Execution: name, Unknown: true}
	}
	if last := query.Last(view, e.ID()); last != nil && last.Result != nil {
		return &wire.Outcome{Execution: name, Result: last.Result, At: last.CompletedAt, Stop: query.CallerStop(view, last)}
	}
	return nil
}

// unblock ends a wait of an execution that continues without an outcome.
func (a *agents) unblock(session string, u *wire.Unblock) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil {
		a.resumeLocked(k, waiter{session, u.Execution, u.Number})
	}
}

// resumeLocked ends a wait. When its last wait ends, the execution uses a slot again. While another
// of its threads is still waiting, it uses no slot: the leader cannot determine whether the resumed
// thread is still active, and the work that the other thread is waiting for may need the slot. The
// caller must hold mu.
func (a *agents) resumeLocked(k *agentConn, w waiter) {
	e := k.held[w.execution]
	if e == nil {
		return
	}
	a.removeWaitLocked(w, e)
	if e.blocked && len(e.waits) == 0 {
		e.blocked = false
		k.soft.Count(e.sharing, 1, 0)
	}
}

// Conn returns a session's connection, or nil if there is none.
func (a *agents) Conn(session string) wire.Conn {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil {
		return k.conn
	}
	return nil
}

// Idle reports whether exactly the given number of agents are connected and all are idle.
func (a *agents) Idle(agents int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, k := range a.conns {
		if k.soft.Running != 0 || k.soft.Roots != 0 || len(k.held) != 0 {
			return false
		}
	}
	return len(a.conns) == agents && len(a.waiters) == 0
}
