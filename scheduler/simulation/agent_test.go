package simulation

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/oklog/ulid/v2"
)

// simTargets are the targets that programs call. A user can start only the workflow.
var simTargets = []state.DeclaredTarget{
	{Module: "m", Name: "flow", Type: state.TypeWorkflow},
	{Module: "m", Name: "a", Type: state.TypeTask, Limits: []state.DeclaredLimit{{Name: "shared", Max: 2, Rate: simRate}, simKey(2)}, Resources: simNeeds["a"]},
	{Module: "n", Name: "b", Type: state.TypeTask, Limits: []state.DeclaredLimit{simKey(1)}, Resources: simNeeds["b"]},
}

// simUser submits runs and cancels executions as an external client, and retries requests that get
// no reply.
type simUser struct {
	*sim
	n           int
	submitCount int
	waiting     bool
	request     core.Request
}

func (u *simUser) act() {
	if u.waiting {
		return
	}
	if u.request == nil {
		switch {
		case u.faultsDisabled:
			return
		case u.submitCount < 2 && u.chance(50):
			u.submitCount++
			u.request = u.submission()
		case u.chance(5):
			if id := u.oracle.anyExecution(u.rng); id != "" {
				step, _ := state.ParseExecutionID(id)
				u.request = &runs.RerunStep{RequestID: u.ulid(u.now), Workspace: u.pickWorkspace(u.oracle.originWorkspace(step)), Step: step.StepID().String()}
			}
		case u.chance(7):
			u.request = u.changeWorkspaces()
		case u.chance(6):
			if id := u.oracle.anyExecution(u.rng); id != "" {
				u.request = &runs.Cancel{Workspace: u.pickWorkspace(u.oracle.execs[id].workspace), Execution: id}
			}
		}
		if u.request == nil {
			return
		}
	}
	u.waiting = true
	u.send(u.request, func(core.Reply) { u.waiting, u.request = false, nil })
}

func (u *simUser) submission() core.Request {
	at := u.now
	if u.chance(10) {
		at -= int64(u.rng.IntN(1_200_000)) - 600_000
	}
	r := &core.SubmitRun{RequestID: u.ulid(at), Workspace: u.pickWorkspace(""), Module: "m", Target: "flow",
		Arguments: []state.Value{program(3, u.rng.Uint64())}}
	r.Requires, r.Memo = randomRequires(u.rng), u.chance(60)
	r.Recurrent, r.Durable = u.chance(20), u.chance(40)
	r.Durable = r.Durable || u.hasInlineCalls()
	if u.chance(20) {
		r.Delay = int64(u.rng.IntN(300))
	}
	if u.chance(40) {
		r.Retries = u.randomRetries()
	}
	if u.chance(30) {
		r.Cache = randomCache(u.rng)
	}
	if u.chance(30) {
		r.Defer = randomParams(u.rng)
	}
	if u.chance(20) {
		r.IdempotencyKey = fmt.Sprint("key", u.rng.IntN(2))
	}
	return r
}

func (u *simUser) ulid(timestamp int64) string { return randomULID(timestamp, u.rng) }

func randomULID(at int64, rng *rand.Rand) string {
	var id ulid.ULID
	_ = id.SetTime(uint64(at))
	binary.BigEndian.PutUint64(id[8:], rng.Uint64())
	return id.String()
}

// program encodes an execution's behavior: its maximum call depth and its random seed.
func program(depth byte, seed uint64) state.Value {
	return state.Value{Data: binary.BigEndian.AppendUint64([]byte{depth}, seed)}
}

// simAgent runs executions, in one session at a time.
type simAgent struct {
	*sim
	node         string
	project      string
	name         string // name of its configured workspace
	workspaceID  string // ID of the workspace last served since this boot
	refused      bool   // its session was refused: the workspace is archived
	boot         int
	sessionCount int
	session      string
	slots        int
	targets      []state.DeclaredTarget
	// provides and accepts are the session's tags. An agent with universal set can run everything.
	provides, accepts     state.Tags
	first, runsEverything bool
	resources             state.Amounts
	// stream is the term of the leader that the agent is connected to, or 0 for none. reconciled is
	// set once that leader has the session.
	stream         int
	generation     int // generation of the stream; replies sent on an earlier stream are lost
	opening        bool
	frozen         bool // its executions may outlive its lease
	draining       bool // the agent is stopping, and restarts once faults end
	reconciled     bool
	reconnectDelay int // turns before it tries to connect again
	// known holds every execution that this session has accepted.
	known map[string]bool
	procs map[string]*simExecution
	// results holds the results that the leader has not acknowledged.
	results map[string]state.Result
	posted  map[string]bool // sent on the current stream
}

func newSimAgent(s *sim, n int) *simAgent {
	a := &simAgent{sim: s, node: fmt.Sprint("node", n), project: "p", name: "w", boot: 1, slots: 1 + s.rng.IntN(2), first: n == 0}
	if n > 0 && s.chance(40) {
		r := simWorkspaces[s.rng.IntN(len(simWorkspaces))]
		a.project, a.name = r.project, r.name
	}
	for _, t := range simTargets {
		if n == 0 || s.chance(60) {
			a.targets = append(a.targets, t)
		}
	}
	a.resetSession()
	return a
}

// resetSession starts a new session and discards all state of the old one.
func (a *simAgent) resetSession() {
	a.disconnect()
	a.sessionCount++
	a.session = fmt.Sprintf("%s-s%d", a.node, a.sessionCount)
	a.draining, a.frozen = false, false
	a.assignTags()
	a.assignResources()
	a.known, a.procs, a.results = map[string]bool{}, map[string]*simExecution{}, map[string]state.Result{}
}

// restart simulates a restart of the node.
func (a *simAgent) restart() {
	a.boot++
	a.workspaceID = ""
	a.resetSession()
}

func (a *simAgent) disconnect() {
	a.stream, a.reconciled, a.opening = 0, false, false
	a.generation++
	a.reconnectDelay = a.rng.IntN(3)
	a.posted = map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(a.procs)) {
		a.procs[id].awaitingReply = false
	}
}

// fault injects a fault into the agent.
func (a *simAgent) fault() {
	switch a.rng.IntN(5) {
	case 4:
		if a.reconciled {
			a.tracef("%s starts draining", a.node)
			a.draining = true
			a.send(&sessions.UpdateSession{Session: a.session, Targets: a.declaredTargets(), Draining: true}, nil)
		}
	case 0, 1:
		a.tracef("%s loses its stream", a.node)
		a.disconnect()
	case 2: // its lease expires, perhaps undetected if it is frozen
		a.tracef("%s loses its lease", a.node)
		old := a.session
		a.disconnect()
		a.reconnectDelay = 2 + a.rng.IntN(4)
		if a.frozen = !a.chance(70); !a.frozen {
			a.procs = map[string]*simExecution{}
		}
		a.send(&sessions.LoseSession{Session: old, Reason: "lease"}, nil)
	case 3:
		a.tracef("%s restarts", a.node)
		for _, id := range slices.Sorted(maps.Keys(a.results)) {
			a.sent = append(a.sent, a.report(id)) // sent just before the node went down
		}
		if a.chance(50) {
			a.send(&sessions.LoseSession{Session: a.session, Reason: "guard"}, nil)
		}
		a.restart()
	}
}

func (a *simAgent) act() {
	if a.faultsDisabled && (a.draining || a.first && !a.runsEverything) { // executions may be waiting for work that no other agent can run, and a real drain eventually times out
		a.restart()
	}
	if a.stream == 0 {
		if a.reconnectDelay > 0 && !a.faultsDisabled {
			a.reconnectDelay--
			return
		}
		a.stream = a.term
	}
	if !a.reconciled {
		a.open()
		return
	}
	for _, id := range slices.Sorted(maps.Keys(a.procs)) {
		if a.faultsDisabled || a.chance(70) {
			a.procs[id].run()
		}
	}
	for _, id := range slices.Sorted(maps.Keys(a.results)) {
		if !a.posted[id] {
			a.posted[id] = true
			a.sendOnStream(a.report(id), func(core.Reply) {
				delete(a.results, id)
				a.releaseLease(id)
			})
		}
	}
}

func (a *simAgent) report(id string) *executions.ReportResult {
	return &executions.ReportResult{Session: a.session, Execution: id, Result: a.results[id], Used: a.reportedUsage(id, a.results[id])}
}

// sendOnStream sends a request whose reply is lost if the stream disconnects.
func (a *simAgent) sendOnStream(r core.Request, done func(core.Reply)) {
	generation := a.generation
	a.send(r, func(reply core.Reply) {
		if generation == a.generation {
			done(reply)
		}
	})
}

// open registers the session with the leader; then both sides reconcile their executions.
func (a *simAgent) open() {
	if a.opening || a.faultsDisabled && a.refused || !a.leases.readmit(a) { // no more workspaces will be created
		return
	}
	a.opening = true
	a.sendOnStream(&sessions.OpenSession{Session: a.session, Project: a.project, Workspace: a.name, WorkspaceID: a.workspaceID, Node: a.node,
		NodeName: a.node, Boot: fmt.Sprint(a.boot), Slots: a.slots, Targets: a.declaredTargets(), Provides: a.provides, Accepts: a.accepts, Resources: a.resources, Schema: state.Supported.MaxSchema()}, func(r core.Reply) {
		a.opening = false
		a.refused = r.Err != nil && r.Err.Code == core.CodeNotFound
		if a.refused {
			return // it will retry
		}
		if r.Err != nil || len(a.known) > 0 && a.view().Session(a.session) == nil {
			a.resetSession()
			return
		}
		a.workspaceID = r.Response.IDs().WorkspaceID
		a.reconcile()
		a.register()
	})
}

func (a *simAgent) reconcile() {
	a.reconciled = true
	v := a.view()
	for _, id := range slices.Sorted(maps.Keys(a.procs)) {
		if e := execution(v, id); e.Result != nil || e.Session != a.session {
			delete(a.procs, id)
			a.releaseLease(id)
		}
	}
	for _, e := range slices.Collect(v.Assigned(a.session)) {
		id := e.ID().String()
		_, running := a.procs[id]
		_, ended := a.results[id]
		switch {
		case !a.known[id]:
			a.accept(id)
		case !running && !ended: // killed by the fence
			a.results[id] = state.Result{Type: state.ResultAbandoned, Reason: "vanished"}
		}
	}
}

func (a *simAgent) event(e core.Event) {
	if !a.reconciled || e.Session != a.session {
		return
	}
	if !a.faultsDisabled && a.chance(3) { // the frame is lost, which breaks the stream
		a.disconnect()
		return
	}
	id := e.Execution.String()
	switch e.Kind {
	case core.EventAssigned:
		a.accept(id)
	case core.EventAbort:
		delete(a.procs, id)
		delete(a.results, id)
		a.releaseLease(id)
	case core.EventSessionLost:
		a.resetSession()
	}
}

// accept starts an execution, at most once per session.
func (a *simAgent) accept(id string) {
	if a.known[id] {
		return
	}
	a.known[id] = true
	a.starts[id]++
	if a.starts[id] > 1 {
		a.failf("execution %s has a second process (on %s)", id, a.node)
	}
	a.checkNoOverlap(id)
	a.procs[id] = newSimExecution(a, id)
}

func (a *simAgent) idle() bool {
	return a.refused || a.reconciled && !a.draining && len(a.procs) == 0 && len(a.results) == 0
}

// soft returns the leader's soft state for the connected agents.
func (s *sim) soft() query.Soft {
	soft := query.Soft{Sessions: map[string]query.SoftSession{}, Holds: s.holds, LastMessageAge: func(session string) int64 { return s.leases.lastMessageAge[session] }}
	v := s.view()
	for _, a := range s.agents {
		if !a.reconciled || a.stream != s.term {
			continue
		}
		row := v.Session(a.session)
		if row == nil {
			continue
		}
		ss := query.SoftSession{Serves: map[state.Class]bool{}}
		for _, t := range row.Targets {
			ss.Serves[t.Class(row.Workspace)] = true
			for kind, code := range simSentCode {
				if t.Code == simOffer.Code { // only the oracle reads these
					ss.Serves[state.Class{Workspace: row.Workspace, Module: "__main__", Target: string(kind), Type: kind, Code: code}] = true
				}
			}
		}
		for e := range v.Assigned(a.session) {
			if proc := a.procs[e.ID().String()]; proc == nil || !proc.blocked {
				ss.Running++
			}
			if e.Tier == state.TierRoot {
				ss.Roots++
			}
		}
		ss.Memory = a.memoryReport()
		soft.Sessions[a.session] = ss
	}
	return soft
}

// holds reports whether the agent of a session still has a process of the execution.
func (s *sim) holds(session, id string) bool {
	for _, a := range s.agents {
		if a.session == session && a.procs[id] != nil {
			return true
		}
	}
	return false
}

func execution(v *state.View, id string) *state.Execution {
	parsed, _ := state.ParseExecutionID(id)
	return v.Execution(parsed)
}
