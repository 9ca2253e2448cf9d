package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// TestSimulator runs seeded histories of users, agents, leaders and faults against the real tables,
// and checks every entry against an oracle with its own model. COFLUX_SLOW=1 runs 2,000 histories;
// COFLUX_SIM_SEEDS selects a count or a range FIRST-LAST; COFLUX_SIM_SEED=k replays one history and
// prints it.
func TestSimulator(t *testing.T) {
	faulttest.NoRetry(t)
	if text := os.Getenv("COFLUX_SIM_SEED"); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("COFLUX_SIM_SEED is not a number: %v", err)
		}
		if err := catchViolation(func() { simulate(seed, t.Logf) }); err != nil {
			t.Fatal(err)
		}
		return
	}
	count := uint64(150)
	if os.Getenv("COFLUX_SLOW") != "" {
		count = 2000
	}
	first, last := faulttest.Seeds(t, "COFLUX_SIM_SEEDS", count)
	if raceEnabled {
		last = min(last, first+299)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // histories are short-lived
	const replay = "COFLUX_SIM_SEED=%d go test ./scheduler/simulation -run 'TestSimulator$' -v"
	runHistories(t, simulatorSeeds(first, last), replay, func(seed uint64) { simulate(seed, nil) })
}

// sim is one history. It is used by one goroutine.
type sim struct {
	seed           uint64
	rng            *rand.Rand
	ids            *rand.Rand // the leader's random source
	now            int64
	stores         []*state.Store
	leaderIndex    int // index of the leader's store
	term           int
	oracle         *oracle
	agents         []*simAgent
	users          []*simUser
	responder      *simResponder
	packer         *simPacker
	assetCollector *simAssetCollector
	leases         *simLeases
	limiter        *simLimiter
	client         *simClient
	// inbox holds the requests queued at the current leader.
	inbox []pendingRequest
	// sent holds copies of requests that may be delivered again, however late.
	sent []core.Request
	// starts counts the processes of each execution.
	starts         map[string]int
	gpus           map[string][]int // GPUs assigned to each execution
	faultsDisabled bool             // no more faults are injected
	log            func(string, ...any)
}

// pendingRequest is a request in flight. done is called with the reply, unless the reply is lost.
type pendingRequest struct {
	request core.Request
	done    func(core.Reply)
}

func simulate(seed uint64, log func(string, ...any)) {
	s := newSim(seed, log)
	if log != nil {
		defer s.traceFinalState()
	}
	for range 12 + s.rng.IntN(30) {
		s.act()
	}
	s.settle()
}

func newSim(seed uint64, log func(string, ...any)) *sim {
	s := &sim{
		seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), ids: rand.New(rand.NewPCG(seed, 2)), now: 1_700_000_000_000, term: 1,
		stores: []*state.Store{state.New(), state.New()}, oracle: newOracle(), starts: map[string]int{}, gpus: map[string][]int{}, log: log,
	}
	s.assetCollector = &simAssetCollector{sim: s, rng: rand.New(rand.NewPCG(seed, 4))}
	s.leases = newSimLeases(s, seed)
	s.limiter = &simLimiter{sim: s, rng: rand.New(rand.NewPCG(seed, 6))}
	s.client = &simClient{sim: s, rng: rand.New(rand.NewPCG(seed, 12))}
	s.packer = &simPacker{sim: s, blobs: map[string]map[string][]state.Effect{}}
	s.createInitialWorkspaces()
	s.responder = newSimResponder(s, seed)
	for i := range 1 + s.rng.IntN(3) {
		s.agents = append(s.agents, newSimAgent(s, i))
	}
	for i := range 1 + s.rng.IntN(3) {
		s.users = append(s.users, &simUser{sim: s, n: i})
	}
	return s
}

func (s *sim) failf(format string, args ...any) {
	panic(violation{fmt.Errorf(format, args...)})
}

func (s *sim) tracef(format string, args ...any) {
	if s.log != nil {
		s.log(format, args...)
	}
}

// traceFinalState prints the final state of every hold, agent and execution.
func (s *sim) traceFinalState() {
	for h := range s.view().Holds() {
		s.tracef("hold %+v", *h)
	}
	for _, a := range s.agents {
		s.tracef("session %s of workspace %s: idle %v", a.session, a.workspaceID, a.idle())
	}
	for _, id := range s.oracle.order {
		e, want := execution(s.view(), id), s.oracle.execs[id]
		if e == nil {
			continue
		}
		step, outcome := s.view().Step(e.ID().StepID()), "unfinished"
		if e.Result != nil {
			outcome = fmt.Sprintf("%s, next attempt %d", resultText(e.Result), e.Result.Retry)
		}
		s.tracef("%s of %s: %s; workspace %q, session %q, parent %q, reused %v, defer %.6q, cache %.6q",
			id, e.Target, outcome, e.Workspace, e.Session, step.Parent, want.hits, e.DeferKey, e.CacheKey)
		if e.Result == nil && e.Session == "" {
			s.tracef("   %s", why.NewExplainer(s.view()).Queued(e))
		}
	}
}

func (s *sim) chance(percent int) bool { return s.rng.IntN(100) < percent }

func (s *sim) send(r core.Request, done func(core.Reply)) {
	s.inbox = append(s.inbox, pendingRequest{r, done})
	if s.chance(20) {
		s.sent = append(s.sent, r)
	}
}

// act lets every actor take a turn, possibly injects a fault, and lets the leader decide.
func (s *sim) act() {
	s.now += int64(s.rng.IntN(40))
	s.runActors()
	if len(s.sent) > 0 && s.chance(15) {
		s.inbox = append(s.inbox, pendingRequest{s.sent[s.rng.IntN(len(s.sent))], nil})
	}
	if len(s.sent) > 0 && s.chance(8) {
		s.inbox = append(s.inbox, pendingRequest{withSession(s.sent[s.rng.IntN(len(s.sent))], s.agents[s.rng.IntN(len(s.agents))].session), nil})
	}
	switch n := s.rng.IntN(100); {
	case n < 4:
		s.now += int64(s.rng.IntN(700_000)) // a jump in log time, which may exceed the request window
	case n < 8:
		s.changeLeader()
	case n < 10:
		s.snapshot()
	case n < 22:
		s.agents[s.rng.IntN(len(s.agents))].fault()
	}
	s.commitTurn(s.pickTurnOutcome())
}

// turnOutcome is the outcome of a leader's turn.
type turnOutcome int

const (
	turnNormal      turnOutcome = iota
	turnDiscarded               // the leader dies before it proposes
	turnRefused                 // another leader's entry comes first
	turnUnannounced             // committed, but no agent is notified
)

func (s *sim) pickTurnOutcome() turnOutcome {
	switch n := s.rng.IntN(100); {
	case n < 3:
		return turnDiscarded
	case n < 6:
		return turnRefused
	case n < 10:
		return turnUnannounced
	}
	return turnNormal
}

// commitTurn runs one iteration of the leader's loop.
func (s *sim) commitTurn(outcome turnOutcome) {
	n := len(s.inbox)
	if !s.faultsDisabled && s.chance(30) {
		n = s.rng.IntN(n + 1)
	}
	batch := s.inbox[:n]
	s.inbox = s.inbox[n:]
	t := s.decide(batch)
	switch outcome {
	case turnDiscarded:
		s.changeLeader()
	case turnRefused:
		other := s.decide(nil)
		if len(batch) > 1 {
			other = s.decide(batch[1:])
		}
		if other.empty {
			s.changeLeader() // nothing was written, so the guard has nothing to detect
			return
		}
		s.apply(other)
		for i, st := range s.stores {
			if err := st.Apply(t.entry); !errors.Is(err, state.ErrRefused) {
				s.failf("replica %d accepted an entry that was based on a different state: %v", i, err)
			}
		}
		s.changeLeader()
	default:
		if !t.empty {
			s.apply(t)
		}
		if outcome == turnUnannounced {
			s.changeLeader()
			return
		}
		s.deliver(t)
	}
}

// turn is one decided batch.
type turn struct {
	batch []pendingRequest
	soft  query.Soft
	out   core.Output
	entry []byte
	empty bool
	now   int64
}

func (s *sim) decide(batch []pendingRequest) *turn {
	t := &turn{batch: batch, soft: s.soft(), now: s.now}
	scratch := s.stores[s.leaderIndex].Scratch()
	in := core.Input{Now: s.now, Random: s.ids, Soft: t.soft, Log: func(msg string, args ...any) {
		s.failf("%s: %v", msg, args)
	}}
	in.Sizes.AssetTouch = simTouchInterval
	if s.chance(50) {
		in.Sizes.Sweep, in.Sizes.Erase = 1, 1
	}
	for _, m := range batch {
		in.Requests = append(in.Requests, s.roundTrip(m.request))
	}
	t.out = scheduler.Step(scratch, in)
	t.empty = scratch.Empty()
	entry, err := scratch.Entry(s.now).Encode()
	if err != nil || len(entry) > state.MaxEntry {
		s.failf("entry of %d bytes: %v", len(entry), err)
	}
	t.entry = entry
	return t
}

func (s *sim) roundTrip(r core.Request) core.Request {
	data, err := scheduler.EncodeRequest(r)
	if err != nil {
		s.failf("encode %T: %v", r, err)
	}
	decoded, err := scheduler.DecodeRequest(data)
	if err != nil {
		s.failf("decode %T: %v", r, err)
	}
	return decoded
}

// apply commits a turn on every replica, and checks it with the oracle.
func (s *sim) apply(t *turn) {
	var index, digest uint64
	for i, st := range s.stores {
		if err := st.Apply(t.entry); err != nil {
			s.failf("replica %d: %v", i, err)
		}
		replicaIndex, d := st.Digest()
		if i > 0 && (replicaIndex != index || d != digest) {
			s.failf("replicas differ at index %d: digest %x and %x", index, digest, d)
		}
		index, digest = replicaIndex, d
	}
	s.tracef("entry %d: %d requests, %d replies, %d events, more %v", index, len(t.batch), len(t.out.Replies), len(t.out.Events), t.out.More)
	for i, r := range t.out.Replies {
		s.tracef("   %s %+v -> %+v %v", scheduler.Name(t.batch[i].request), t.batch[i].request, r.Response, r.Err)
	}
	for _, e := range t.out.Events {
		s.tracef("   event %d %s %s", e.Kind, e.Session, e.Execution)
	}
	s.packer.refreshPacked()
	s.checkRates(t)
	if err := s.oracle.check(t, s.view()); err != nil {
		s.failf("entry %d: %w", index, err)
	}
	s.checkConcurrency(t)
	s.checkResources(t)
}

// deliver sends replies and events after the commit.
func (s *sim) deliver(t *turn) {
	for i, r := range t.out.Replies {
		if s.packer.unpackIfNeeded(t.batch[i], r) {
			continue
		}
		if done := t.batch[i].done; done != nil {
			done(r)
		}
	}
	s.inbox = append(s.inbox, t.batch[len(t.out.Replies):]...)
	for _, e := range t.out.Events {
		for _, a := range s.agents {
			a.event(e)
		}
	}
}

// changeLeader discards the old leader's soft state and pending work.
func (s *sim) changeLeader() {
	s.tracef("leader change")
	s.term++
	s.inbox = []pendingRequest{{&packs.EraseLeftovers{}, nil}}
	s.leaderIndex = s.rng.IntN(len(s.stores))
	for _, a := range s.agents {
		a.disconnect()
	}
	for _, u := range s.users {
		u.waiting = false
	}
	s.responder.waiting = false
	s.leases.leaderChanged()
}

// snapshot replaces a replica with one restored from another replica's snapshot, or adds it.
func (s *sim) snapshot() {
	var buf bytes.Buffer
	if _, err := s.stores[0].Freeze().WriteTo(&buf); err != nil {
		s.failf("snapshot: %v", err)
	}
	restored := state.New()
	if err := restored.Restore(&buf); err != nil {
		s.failf("restore: %v", err)
	}
	if len(s.stores) < 3 {
		s.stores = append(s.stores, restored)
	} else {
		s.stores[1] = restored
	}
}

// settle stops all faults; everything that was started must then finish.
func (s *sim) settle() {
	s.faultsDisabled = true
	s.inbox = append([]pendingRequest{{&packs.EraseLeftovers{}, nil}}, s.inbox...)
	s.tracef("faults disabled")
	for range 1000 {
		s.unblockWorkspaces()
		s.loseOrphanedSessions()
		s.runActors()
		if next := s.view().NextDue(); next != nil && len(s.inbox) == 0 {
			s.now = max(s.now, next.ExecuteAfter)
		}
		s.now++
		s.commitTurn(turnNormal)
		if s.idle() {
			if err := s.oracle.checkFinal(s.view()); err != nil {
				s.failf("at the end: %w", err)
			}
			return
		}
	}
	s.failf("the history does not terminate: %s; %v", s.oracle.unfinished(), s.describeWaits())
}
