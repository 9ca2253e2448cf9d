package leader

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

// agents is what a leader knows of its agents beyond the state. It is built from one Hello of each agent, and ends with the leadership.
type agents struct {
	l       *leader
	started time.Duration

	mu     sync.Mutex // guards all below and the fields of conns
	closed bool
	conns  map[string]*agentConn // by session; the latest connection of each
	// renewals are the times at which sessions were last heard of; the leader's start for those not in it.
	renewals map[string]time.Duration
	// losing counts, by session, the leases that have run out and whose end is being decided: until then the session is not
	// renewed.
	losing map[string]int
	// waiters are the waits for each execution or input.
	waiters map[string]map[waiter]bool
	// wants are what the readers of sessions want of streams; owed are streams whose writers have to be told.
	wants wire.Wants[string]
	owed  map[string]bool

	// unread says since when the streams of executions have had no reader. endUnread alone uses it.
	unread map[state.ExecutionID]time.Duration
	// visits are the streams that clients have read lately, with the time of the last request. mu guards it.
	visits map[string]time.Duration
}

// agentConn is the open connection of one agent that has listed what it holds.
type agentConn struct {
	session   string
	workspace string
	conn      wire.Conn
	serves    map[state.Class]bool
	// held are the executions given to the agent whose processes are not known to be gone.
	held    map[string]*heldExecution
	running int // of held, not blocked
	roots   int // of held, roots
}

type heldExecution struct {
	root    bool
	blocked bool               // in a wait, using no slot
	waits   map[int64][]string // by number: what each wait of it is for
}

// waiter is one wait of an execution.
type waiter struct {
	session, execution string
	number             int64
}

func newAgents(l *leader) *agents {
	return &agents{l: l, started: l.Awake(), conns: map[string]*agentConn{}, renewals: map[string]time.Duration{},
		losing: map[string]int{}, waiters: map[string]map[waiter]bool{}, wants: wire.Wants[string]{}, owed: map[string]bool{}, visits: map[string]time.Duration{}}
}

// close cuts all connections.
func (a *agents) close() {
	a.mu.Lock()
	a.closed = true
	links := slices.Collect(maps.Values(a.conns))
	a.conns = map[string]*agentConn{}
	a.mu.Unlock()
	for _, k := range links {
		k.conn.Cut()
	}
}

// TellValuesKeys sends all agents the keys of values, which have changed.
func (a *agents) TellValuesKeys() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, k := range a.conns {
		k.conn.Send(&wire.Frame{ValuesKeys: a.l.ValuesKeys()})
	}
}

// Soft gives the scheduler its view of the reachable agents.
func (a *agents) Soft() scheduler.Soft {
	a.mu.Lock()
	defer a.mu.Unlock()
	soft := scheduler.Soft{Sessions: make(map[string]scheduler.SoftSession, len(a.conns)), Holds: a.holds, Silence: func(session string) int64 {
		silence, _ := a.silence(session)
		return silence.Milliseconds()
	}}
	for id, k := range a.conns {
		soft.Sessions[id] = scheduler.SoftSession{Running: k.running, Roots: k.roots, Serves: k.serves}
	}
	for range a.l.Store.View().AllTriggers() {
		soft.Visibility = a.l.looks.visibility
		break
	}
	return soft
}

// holds tells whether an agent may still hold an execution. The scheduler asks about agents that were reachable when its turn began. If the connection
// has broken since, the processes may live on, so the answer is yes. From the next turn on, the silence of the session decides.
func (a *agents) holds(session, execution string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	k := a.conns[session]
	return k == nil || k.held[execution] != nil
}

// attach makes a connection that of its session, and reconciles both sides (node/RULES.md 2 and 3). Executions that the agent does not know are sent
// again, and those that it holds in vain are aborted. attach returns false if the leadership is over, or if the session was lost after it was admitted,
// because the loss was only sent to the connections of that time.
func (a *agents) attach(hello *wire.Hello, s wire.Conn, welcome *wire.Welcome) bool {
	id := hello.Open.Session
	var old *agentConn
	defer func() {
		if old != nil {
			old.conn.Cut() // takes its time, so not under the lock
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
	k := &agentConn{session: id, workspace: row.Workspace, conn: s, held: map[string]*heldExecution{}, serves: servesOf(row)}
	welcome.ValuesKeys = a.l.ValuesKeys()
	s.Send(&wire.Frame{Welcome: welcome})
	known := map[string]bool{}
	for _, e := range hello.Held {
		known[e] = true
	}
	view := a.l.Store.View()
	for e := range view.Assigned(id) {
		name := e.ID().String()
		if !slices.Contains(hello.Ended, name) {
			k.hold(name, e.Tier == state.TierRoot)
		}
		if !known[name] {
			s.Send(a.assign(view, e))
		}
		delete(known, name)
	}
	for name := range known {
		if !slices.Contains(hello.Ended, name) {
			k.hold(name, false)
		}
		if endsItself(view, id, name) {
			continue
		}
		s.Send(&wire.Frame{Abort: &wire.Abort{Execution: name}})
	}
	a.conns[id] = k
	a.readsLocked(view, id, hello.Wants)
	return true
}

// endsItself tells whether an execution has returned its value and may still have something to do, such as writing streams. Cancelling ends all of them.
func endsItself(view *state.View, session, execution string) bool {
	id, _ := state.ParseExecutionID(execution)
	e := view.Execution(id)
	if e == nil || e.Session != session || e.Result == nil || e.Result.Type != state.ResultValue {
		return false
	}
	cancelled := false // while the agent was not connected, so it has not heard of it
	for s := range view.StreamsOf(id.StepID()) {
		if s.Attempt == e.Attempt && s.Ending == nil {
			return true
		}
		cancelled = cancelled || s.Attempt == e.Attempt && s.Ending.Reason == scheduler.StreamCancelled
	}
	return !cancelled
}

// detach forgets a connection that has ended.
func (a *agents) detach(session string, s wire.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil && k.conn == s {
		a.dropLocked(k)
	}
}

func (a *agents) dropLocked(k *agentConn) {
	for name, e := range k.held {
		a.unwaitAllLocked(k, name, e)
	}
	delete(a.conns, k.session)
}

// update takes over the targets that a session now declares.
func (a *agents) update(session string) {
	serves := servesOf(a.l.Store.View().Session(session))
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil {
		k.serves = serves
	}
}

func servesOf(s *state.Session) map[state.Class]bool {
	if s == nil {
		return nil
	}
	serves := make(map[state.Class]bool, len(s.Targets))
	for _, t := range s.Targets {
		serves[t.Class(s.Workspace)] = true
	}
	return serves
}

func (k *agentConn) hold(execution string, root bool) {
	if k.held[execution] != nil {
		return
	}
	k.held[execution] = &heldExecution{root: root, waits: map[int64][]string{}}
	k.running++
	if root {
		k.roots++
	}
}

// terminated frees the slots of executions whose processes have ended.
func (a *agents) terminated(session string, executions []string) {
	a.mu.Lock()
	k := a.conns[session]
	if k != nil {
		for _, name := range executions {
			e := k.held[name]
			if e == nil {
				continue
			}
			if !e.blocked {
				k.running--
			}
			if e.root {
				k.roots--
			}
			a.unwaitAllLocked(k, name, e)
			delete(k.held, name)
		}
	}
	a.mu.Unlock()
	a.l.kick()
}

// unwaitLocked ends one wait for all its handles, because it was answered or withdrawn. Otherwise another of its handles could end a later wait of the
// execution. mu is held.
func (a *agents) unwaitLocked(w waiter, e *heldExecution) {
	for _, on := range e.waits[w.number] {
		delete(a.waiters[on], w)
		if len(a.waiters[on]) == 0 {
			delete(a.waiters, on)
		}
	}
	delete(e.waits, w.number)
}

func (a *agents) unwaitAllLocked(k *agentConn, execution string, e *heldExecution) {
	for number := range e.waits {
		a.unwaitLocked(waiter{k.session, execution, number}, e)
	}
}

// selects answers a wait from the applied state, or registers it and looks once more (node/RULES.md 7). A waiting execution uses no slot (node/RULES.md
// 1).
func (a *agents) selects(session string, q *wire.Select) {
	if run := a.archivedFor(session, q); run != "" {
		a.l.Archiver.Restore(run, func(err error) { a.selectsAgain(session, q, run, err) })
		return
	}
	a.mu.Lock()
	k := a.conns[session]
	if k == nil || a.answerLocked(k, q) && !q.Poll {
		a.mu.Unlock()
		return
	}
	if q.Poll { // the end of the answer, whatever was found
		k.conn.Send(&wire.Frame{Nothing: &wire.Nothing{Execution: q.Execution, Number: q.Number}})
		a.mu.Unlock()
		a.l.note(session, q)
		return
	}
	if e := k.held[q.Execution]; e != nil {
		if !e.blocked {
			e.blocked = true
			k.running--
		}
		w := waiter{session, q.Execution, q.Number}
		e.waits[q.Number] = q.Handles
		for _, on := range q.Handles {
			if a.waiters[on] == nil {
				a.waiters[on] = map[waiter]bool{}
			}
			a.waiters[on][w] = true
		}
		if a.answerLocked(k, q) { // it came in between
			a.goesOnLocked(k, w)
		}
	}
	a.mu.Unlock()
	a.l.kick()
	a.l.note(session, q)
}

// note records the dependencies with the next entry. No answer is needed. Of a poll, only inputs are recorded, because people see an input once an
// execution has asked for it.
func (l *leader) note(session string, q *wire.Select) {
	var fresh []string
	view := l.Store.View()
	for _, on := range q.Handles {
		_, input := state.ParseInputID(on)
		if (input || !q.Poll) && !view.HasDependency(q.Execution, on) {
			fresh = append(fresh, on)
		}
	}
	if q.Stream != "" && !view.HasDependency(q.Execution, q.Stream) {
		fresh = append(fresh, q.Stream)
	}
	for some := range slices.Chunk(fresh, wire.HandlesPerRequest) {
		r := &scheduler.AddDependency{Session: session, Execution: q.Execution, On: some}
		_ = l.Enqueue(r, false, func(scheduler.Reply, error) {})
	}
}

// answerLocked sends the outcomes of those handles that are final; false when none is. mu is held.
func (a *agents) answerLocked(k *agentConn, q *wire.Select) (any bool) {
	view := a.l.Store.View()
	for _, name := range q.Handles {
		if o := outcomeOf(view, k.workspace, name); o != nil {
			k.conn.Send(&wire.Frame{Outcome: o})
			any = true
		}
	}
	return any
}

// outcomeOf an execution or input as seen from a workspace; nil while there is none.
func outcomeOf(view *state.View, workspace, name string) *wire.Outcome {
	if _, ok := state.ParseInputID(name); ok {
		in := scheduler.VisibleInput(view, workspace, name)
		switch {
		case in == nil:
			return &wire.Outcome{Execution: name, Unknown: true}
		case in.Response == nil:
			return nil
		}
		return &wire.Outcome{Execution: name, Response: in.Response}
	}
	e := scheduler.Visible(view, workspace, name)
	if e == nil {
		return &wire.Outcome{Execution: name, Unknown: true}
	}
	if r := scheduler.Outcome(view, e.ID()); r != nil {
		return &wire.Outcome{Execution: name, Result: r}
	}
	return nil
}

// unblock ends a wait of an execution that continues without an outcome.
func (a *agents) unblock(session string, u *wire.Unblock) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil {
		a.goesOnLocked(k, waiter{session, u.Execution, u.Number})
	}
}

// goesOnLocked ends a wait. After the last one, the execution uses a slot again. While another of its threads waits, it uses none: the leader cannot
// know whether the first thread has more to do, and what the other one waits for may need the slot. mu is held.
func (a *agents) goesOnLocked(k *agentConn, w waiter) {
	e := k.held[w.execution]
	if e == nil {
		return
	}
	a.unwaitLocked(w, e)
	if e.blocked && len(e.waits) == 0 {
		e.blocked = false
		k.running++
	}
}

// Conn gives the connection of a session, nil if there is none.
func (a *agents) Conn(session string) wire.Conn {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil {
		return k.conn
	}
	return nil
}

// Quiet tells whether so many agents are connected and use nothing.
func (a *agents) Quiet(agents int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, k := range a.conns {
		if k.running != 0 || k.roots != 0 || len(k.held) != 0 {
			return false
		}
	}
	return len(a.conns) == agents && len(a.waiters) == 0
}
