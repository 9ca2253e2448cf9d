package simulation

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// TestEventSimulator runs seeded histories of sends, waits, failures and timers, and compares the
// tables with an eventOracle after every entry. COFLUX_SIM_SEEDS selects a count or a range.
func TestEventSimulator(t *testing.T) {
	t.Parallel()
	faulttest.NoRetry(t)
	seeds := seedRange(faulttest.Seeds(t, "COFLUX_SIM_SEEDS", 40))
	const replay = "COFLUX_SIM_SEEDS=%[1]d-%[1]d go test ./scheduler/simulation -run TestEventSimulator"
	runHistories(t, seeds, replay, func(seed uint64) {
		s := newEventSim(seed)
		for range 80 {
			s.act()
		}
	})
}

// eventSim simulates one history. Its waiting steps run in a base workspace and in a derived
// workspace.
type eventSim struct {
	rng        *rand.Rand
	store      *state.Store
	soft       query.Soft
	now        int64
	workspaces []string // base workspace first
	steps      []*simWaiter
	oracle     eventOracle
}

// simWaiter is a step that waits for and sends events, in one workspace.
type simWaiter struct {
	step      state.StepID
	workspace string
	base      *simWaiter // the same step in the base workspace
	durable   bool
	// The remaining fields describe the running attempt.
	execution string
	number    int64
	calls     map[string]int
	waits     []*oracleWait
}

// eventAction is a request and the corresponding change to the oracle.
type eventAction struct {
	request core.Request
	apply   func(core.Reply) error
}

func newEventSim(seed uint64) *eventSim {
	s := &eventSim{rng: rand.New(rand.NewPCG(seed, 7)), store: state.New(), now: 1_700_000_000_000,
		soft: query.Soft{Sessions: map[string]query.SoftSession{}}, oracle: newEventOracle()}
	base := ""
	for _, name := range []string{"base", "derived"} {
		id := s.must(&workspaces.CreateWorkspace{RequestID: s.requestID(), Project: "p", Name: name,
			Base: base}).IDs().WorkspaceID
		s.must(&sessions.OpenSession{Session: id, Project: "p", Workspace: name, Node: name, NodeName: name, Boot: "1", Slots: 100, Schema: state.Supported.MaxSchema()})
		s.soft.Sessions[id] = query.SoftSession{Serves: map[state.Class]bool{
			{Workspace: id, Module: "m", Target: "flow", Type: state.TypeWorkflow}: true,
			{Workspace: id, Module: "m", Target: "task", Type: state.TypeTask}:     true,
		}}
		s.workspaces, base = append(s.workspaces, id), id
	}
	for range 3 {
		s.addWaiter()
	}
	return s
}

func (s *eventSim) requestID() string { return randomULID(s.now, s.rng) }
func (s *eventSim) key() string       { return []string{"a", "a", "b"}[s.rng.IntN(3)] }

// addWaiter starts a run whose workflow waits, or calls a task that waits. Each session uses its
// workspace's ID as its own.
func (s *eventSim) addWaiter() {
	w := &simWaiter{workspace: s.workspaces[s.rng.IntN(4)/3], durable: s.rng.IntN(2) == 0}
	options := state.Options{Retries: &state.Retries{Limit: new(1000)}, Durable: w.durable}
	id := s.must(&core.SubmitRun{RequestID: s.requestID(), Workspace: w.workspace, Module: "m", Target: "flow",
		Options: options}).IDs().ExecutionID
	if s.rng.IntN(2) == 0 {
		id = s.must(&calls.SubmitStep{Session: w.workspace, Parent: id, Number: 1, Module: "m", Target: "task",
			Type: state.TypeTask, Options: options}).IDs().ExecutionID
	}
	execution, _ := state.ParseExecutionID(id)
	w.step = execution.StepID()
	s.steps = append(s.steps, w)
}

func (s *eventSim) must(r core.Request) (resp core.Response) {
	s.commit(eventAction{r, func(reply core.Reply) error {
		resp = reply.Response
		return expectRefusal(reply, "")
	}})
	return resp
}

// commit decides one batch, and checks the replies and the tables.
func (s *eventSim) commit(actions ...eventAction) {
	in := core.Input{Now: s.now, Random: s.rng, Soft: s.soft, Sizes: core.Sizes{PendingEvents: simPendingEvents},
		Log: func(msg string, args ...any) { panic(violation{fmt.Errorf("%s: %v", msg, args)}) }}
	for _, m := range actions {
		in.Requests = append(in.Requests, m.request)
	}
	scratch := s.store.Scratch()
	out := scheduler.Step(scratch, in)
	entry, err := scratch.Entry(s.now).Encode()
	if err == nil {
		err = s.store.Apply(entry)
	}
	s.oracle.now = s.now
	for i := 0; err == nil && i < len(actions); i++ {
		if err = actions[i].apply(out.Replies[i]); err != nil {
			err = fmt.Errorf("%s %+v returned %+v: %w", scheduler.Name(actions[i].request), actions[i].request, out.Replies[i], err)
		}
	}
	if s.oracle.endBatch(); err == nil {
		err = s.oracle.compare(s.store.View(), s.workspaces)
	}
	if err != nil {
		panic(violation{fmt.Errorf("entry %d: %w", s.store.Index(), err)})
	}
}

// act advances the clock, and commits a batch with at most one action per run.
func (s *eventSim) act() {
	s.startAttempts()
	if s.now += int64(s.rng.IntN(30)); s.rng.IntN(40) == 0 {
		s.now += core.EventRetention / 2
	}
	var actions []eventAction
	actionsTaken := map[string]bool{}
	for _, w := range s.steps {
		if s.rng.IntN(2) == 0 && !actionsTaken[w.step.Run] {
			actions, actionsTaken[w.step.Run] = append(actions, s.randomActions(w)...), true
		}
		if s.rng.IntN(5) == 0 {
			actions = append(actions, s.send()...)
		}
	}
	s.commit(actions...)
}

// startAttempts reports that finished attempts have exited, and detects newly started attempts.
func (s *eventSim) startAttempts() {
	for _, session := range s.workspaces {
		for e := range s.store.View().Leased(session) {
			if e.Result != nil {
				s.must(&sessions.EndLease{Session: session, Execution: e.ID().String()})
			}
		}
	}
	for _, w := range s.steps {
		running := ""
		for e := range s.store.View().Attempts(w.step) {
			if e.Workspace == w.workspace && e.Result == nil && e.Session != "" {
				running = e.ID().String()
			}
		}
		if running != w.execution {
			w.execution, w.number, w.calls, w.waits = running, 0, map[string]int{}, nil
		}
	}
}

// maybeDuplicate occasionally duplicates an action, to simulate a retry after a lost reply.
func (s *eventSim) maybeDuplicate(m eventAction) []eventAction {
	return slices.Repeat([]eventAction{m}, 1+s.rng.IntN(5)/4)
}

func (s *eventSim) send() []eventAction {
	r := &calls.SendEvent{RequestID: s.requestID(), Workspace: s.workspaces[s.rng.IntN(4)/3], Key: s.key(),
		Value: state.Value{Data: fmt.Append(nil, s.rng.Uint32())}, IdempotencyKey: []string{"", "", "x", "y"}[s.rng.IntN(4)]}
	return s.maybeDuplicate(eventAction{r, func(reply core.Reply) error {
		return s.oracle.send("request "+r.RequestID, r.IdempotencyKey,
			oracleEvent{workspace: r.Workspace, key: r.Key, value: string(r.Value.Data)}, reply,
			reply.To(r).Response.Event)
	}})
}

func (s *eventSim) call(w *simWaiter, verb string) calls.EventCall {
	key := s.key()
	w.number++
	w.calls[verb+key]++
	return calls.EventCall{Session: w.workspace, Execution: w.execution, Number: w.number, Key: key, Call: fmt.Sprint(verb, w.calls[verb+key])}
}

func (s *eventSim) randomActions(w *simWaiter) []eventAction {
	switch n := s.rng.IntN(100); {
	case w.execution == "" && n < 40 || n < 5:
		return s.userActions(w)
	case w.execution == "":
		return nil
	case n < 42:
		return s.await(w)
	case n < 56 && len(w.waits) > 0:
		wait := w.waits[s.rng.IntN(len(w.waits))]
		if wait.outcome == "" {
			return nil
		}
		return s.maybeDuplicate(eventAction{&calls.ConsumeEvent{Session: w.workspace, Execution: w.execution, Input: wait.id},
			func(reply core.Reply) error { return s.oracle.consume(w, wait, reply) }})
	case n < 65 && len(w.waits) > 0:
		wait := w.waits[s.rng.IntN(len(w.waits))]
		return s.maybeDuplicate(eventAction{&runs.CancelHandles{Session: w.workspace, Execution: w.execution, Handles: []string{wait.id}},
			func(reply core.Reply) error { s.oracle.withdraw(w, wait); return expectRefusal(reply, "") }})
	case n < 80:
		r := &calls.EmitEvent{EventCall: s.call(w, "send"), Value: state.Value{Data: fmt.Append(nil, s.rng.Uint32())}}
		return s.maybeDuplicate(eventAction{r, func(reply core.Reply) error {
			return s.oracle.send(fmt.Sprint(w.step, w.workspace, r.Key, r.Call), "",
				oracleEvent{workspace: w.workspace, key: r.Key, value: string(r.Value.Data)}, reply,
				reply.To(r).Response.Event)
		}})
	}
	return s.end(w)
}

func (s *eventSim) await(w *simWaiter) []eventAction {
	r := &calls.AwaitEvent{EventCall: s.call(w, "wait")}
	ordinal := w.calls["wait"+r.Key]
	if s.rng.IntN(3) == 0 {
		r.SkipBefore = math.MaxInt32
	}
	if s.rng.IntN(3) > 0 {
		r.Timeout = new(int64(s.rng.IntN(4) * 50))
	}
	var continued *oracleWait
	for _, wait := range w.waits {
		if wait.key == r.Key && wait.outcome == "cancelled" && !wait.continued {
			continued, r.Continues, wait.continued = wait, wait.id, true
			break
		}
	}
	return s.maybeDuplicate(eventAction{r, func(reply core.Reply) error {
		wait, err := s.oracle.await(w, r, ordinal, continued, reply)
		if err == nil {
			w.waits = append(w.waits, wait)
			w.calls["wait"+r.Key] = ordinal + reply.As[calls.AwaitResponse]().Response.Wait.Skipped
		}
		return err
	}})
}

// end ends the running attempt with a random outcome that its process could produce.
func (s *eventSim) end(w *simWaiter) []eventAction {
	report := func(result state.Result) core.Request {
		return &executions.ReportResult{Session: w.workspace, Execution: w.execution, Result: result}
	}
	suspend := &executions.Suspend{Session: w.workspace, Execution: w.execution}
	var request core.Request = suspend
	resumes := false
	switch n := s.rng.IntN(6); {
	case n == 0:
		request = report(state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
	case n == 1:
		request = report(state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}})
	case n == 2 && execution(s.store.View(), w.execution).Losses < 2: // a third loss may be final
		request, resumes = report(state.Result{Type: state.ResultAbandoned}), w.durable
	case n >= 4 && len(w.waits) > 0:
		suspend.Handles, resumes = []state.Reference{{Kind: state.KindInput, ID: w.waits[len(w.waits)-1].id}}, true
	}
	return []eventAction{{request, func(reply core.Reply) error {
		if !resumes {
			s.oracle.restart(w)
		}
		return expectRefusal(reply, "")
	}}}
}

// userActions simulates a user who cancels, repairs or reruns a step.
func (s *eventSim) userActions(w *simWaiter) []eventAction {
	if w.step.Number > 1 && w.base == nil && s.rng.IntN(3) == 0 {
		root := state.ExecutionID{Run: w.step.Run, Step: 1, Attempt: 1}.String()
		return []eventAction{{&runs.Cancel{Workspace: w.workspace, Execution: root}, func(reply core.Reply) error {
			s.oracle.cancelled[w] = true
			return expectRefusal(reply, "")
		}}}
	}
	if latest := s.store.View().LatestAttempt(w.step); w.step.Number == 1 && w.base == nil && latest.ID().String() == w.execution && s.rng.IntN(2) == 0 {
		return []eventAction{{&repair.RepairStep{RequestID: s.requestID(), Workspace: w.workspace, Step: w.step.String()}, func(reply core.Reply) error {
			s.oracle.restart(w)
			return expectRefusal(reply, "")
		}}}
	}
	if w.workspace == s.workspaces[0] && s.rng.IntN(3) == 0 && !slices.ContainsFunc(s.steps, func(other *simWaiter) bool { return other.base == w }) {
		w = &simWaiter{step: w.step, workspace: s.workspaces[1], base: w, durable: w.durable}
		s.steps = append(s.steps, w)
	}
	return []eventAction{{&runs.RerunStep{RequestID: s.requestID(), Workspace: w.workspace, Step: w.step.String()}, func(reply core.Reply) error {
		s.oracle.restart(w)
		return expectRefusal(reply, "")
	}}}
}
