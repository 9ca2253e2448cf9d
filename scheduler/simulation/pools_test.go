package simulation

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/oklog/ulid/v2"
)

// TestPoolSimulator runs seeded histories of a pool: two launchers that crash, a mesh that goes down and
// loses replies, and an engine that delays, duplicates, kills and forgets jobs. The checks use only
// what the engine has really done. COFLUX_POOL_SEED=k prints one history.
func TestPoolSimulator(t *testing.T) {
	heavy.Skip(t)
	faulttest.NoRetry(t)
	if seed, err := strconv.ParseUint(os.Getenv("COFLUX_POOL_SEED"), 10, 64); err == nil {
		if err := catchViolation(func() { simulatePool(seed, t.Logf) }); err != nil {
			t.Fatal(err)
		}
		return
	}
	count := uint64(30)
	if os.Getenv("COFLUX_SLOW") != "" && !raceEnabled {
		count = 500
	}
	first, last := faulttest.Seeds(t, "COFLUX_POOL_SEEDS", count)
	runHistories(t, seedRange(first, last), "COFLUX_POOL_SEED=%d go test ./scheduler/simulation -run PoolSimulator -v", func(seed uint64) { simulatePool(seed, nil) })
}

const poolSecond, poolMinute, poolDay = 1000, 60_000, 24 * 3_600_000

// poolTargets are declared by the node and the workers. Only "limited" has a limit.
var poolTargets = []state.DeclaredTarget{
	{Module: "m", Name: "free", Type: state.TypeWorkflow},
	{Module: "m", Name: "limited", Type: state.TypeWorkflow, Limits: []state.DeclaredLimit{{Name: "db", Max: 2}}},
}

// poolSim is one history.
type poolSim struct {
	rng, ids  *rand.Rand
	store     *state.Store
	now       int64
	workspace string
	code      string // the ID of the deployed code
	spec      state.PoolSpec
	engine    *simEngine
	launchers []*simLauncher
	// delayed holds copies of requests that arrive again.
	delayed []core.Request
	// faults is the probability of each fault in percent, and the mesh is down until downUntil.
	faults    int
	downUntil int64
	paused    bool
	dbLimit   int
	// open holds the target of each run without a result.
	open map[string]string
	log  func(string, ...any)
}

func newPoolSim(seed uint64, spec state.PoolSpec, log func(string, ...any)) *poolSim {
	s := &poolSim{rng: rand.New(rand.NewPCG(seed, 1)), ids: rand.New(rand.NewPCG(seed, 2)), store: state.New(), now: 1_700_000_000_000, spec: spec, dbLimit: 2, open: map[string]string{}, log: log}
	s.spec.Driver, s.spec.Provides = "model", state.Tags{"pool": {"true"}}
	s.engine = &simEngine{poolSim: s, starts: map[string]int{}, workers: map[string]*simJob{}}
	s.launchers = []*simLauncher{{poolSim: s}, {poolSim: s}}
	s.workspace = s.mustDecide(&workspaces.CreateWorkspace{Project: "p", Name: "w"}).WorkspaceID
	s.mustDecide(&deployments.Deploy{Workspace: s.workspace, Name: "shop", BlobKey: "b", Size: 1, Imports: []string{"m"},
		Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "free", Definition: []byte("{}")}, {Name: "limited", Definition: []byte("{}")}}}}})
	s.code = s.store.View().Deployment(s.workspace, "shop").Current().Code
	s.mustDecide(&sessions.OpenSession{Session: "node", Project: "p", Workspace: "w", Node: "node", NodeName: "node", Slots: 1, Targets: s.targets(), Schema: state.Supported.MaxSchema()})
	return s
}

func (s *poolSim) targets() []state.DeclaredTarget {
	targets := slices.Clone(poolTargets)
	for i := range targets {
		targets[i].Code = s.code
	}
	return targets
}

func simulatePool(seed uint64, log func(string, ...any)) {
	rng := rand.New(rand.NewPCG(seed, 0))
	spec := state.PoolSpec{Slots: 1 + rng.IntN(3), MaxWorkers: 1 + rng.IntN(5), MaxPending: 1 + rng.IntN(4), TimeLimit: int64(4+rng.IntN(12)) * poolMinute,
		IdleTimeout: int64(10+rng.IntN(80)) * poolSecond, ScaleUpDelay: int64(rng.IntN(20)) * poolSecond}
	if rng.IntN(2) == 0 {
		spec.MaxPerDay = spec.TimeLimit * int64(2+rng.IntN(6)) / 2
	}
	s := newPoolSim(seed, spec, log)
	s.faults = rng.IntN(4)
	s.tracef("%+v, faults %d%%", spec, s.faults)
	for range 400 {
		s.actAsUser()
		s.tick(int64(1+s.rng.IntN(8)) * poolSecond)
	}
	s.settle()
}

func (s *poolSim) failf(format string, args ...any) { panic(violation{fmt.Errorf(format, args...)}) }

func (s *poolSim) tracef(format string, args ...any) {
	if s.log != nil {
		s.log("%6ds "+format, append([]any{(s.now - 1_700_000_000_000) / poolSecond}, args...)...)
	}
}

// fault reports whether a fault occurs that has the given weight.
func (s *poolSim) fault(weight float64) bool { return s.rng.Float64()*100 < weight*float64(s.faults) }

func (s *poolSim) isUp() bool { return s.now >= s.downUntil }

func (s *poolSim) pool() *state.Pool { return s.store.View().Pool(s.workspace, "gpu") }

// decide commits a batch, and whatever it leaves to do at once.
func (s *poolSim) decide(requests ...core.Request) (replies []core.Reply) {
	for more := true; more || len(replies) < len(requests); {
		scratch := s.store.Scratch()
		out := scheduler.Step(scratch, core.Input{Now: s.now, Random: s.ids, Soft: s.engine.soft(), Requests: requests[len(replies):],
			Log: func(msg string, args ...any) { s.failf("%s: %v", msg, args) }})
		if replies, more = append(replies, out.Replies...), out.More; scratch.Empty() {
			continue
		}
		entry, err := scratch.Entry(s.now).Encode()
		if err == nil {
			err = s.store.Apply(entry)
		}
		if err != nil {
			s.failf("commit: %v", err)
		}
		for _, e := range out.Events {
			s.engine.deliver(e)
		}
	}
	return replies
}

func (s *poolSim) mustDecide[R any](r core.RequestFor[R]) R {
	reply := s.decide(r)[0]
	if reply.Err != nil {
		s.failf("%s was refused: %v", scheduler.Name(r), reply.Err)
	}
	return reply.To(r).Response
}

func (s *poolSim) newRun(target string) *core.SubmitRun {
	var entropy [10]byte
	for i := range entropy {
		entropy[i] = byte(s.ids.Uint32())
	}
	id := ulid.MustNew(uint64(s.now), nil)
	_ = id.SetEntropy(entropy[:])
	return &core.SubmitRun{RequestID: id.String(), Workspace: s.workspace, Module: "m", Target: target, Given: []string{"Requires", "Retries"},
		Options: state.Options{Requires: s.spec.Provides, Retries: &state.Retries{}}}
}

func (s *poolSim) actAsUser() {
	switch n := s.rng.IntN(300); {
	case !s.isUp():
	case n < 6:
		target := poolTargets[s.rng.IntN(2)].Name
		for range 1 + s.rng.IntN(12) {
			s.open[s.mustDecide(s.newRun(target)).RunID] = target
		}
	case n < 8:
		s.dbLimit = 2 * s.rng.IntN(2)
		s.mustDecide(&settings.SetLimit{Workspace: s.workspace, Name: "db", Most: s.dbLimit})
	case n < 9 && !s.paused:
		s.paused = true
		s.mustDecide(&workspaces.PauseWorkspace{Workspace: s.workspace})
	case n < 20 && s.paused:
		s.paused = false
		s.mustDecide(&workspaces.ResumeWorkspace{Workspace: s.workspace})
	case n == 20 && s.pool() != nil:
		s.mustDecide(&pools.EnablePool{Workspace: s.workspace, Name: "gpu", Enabled: s.rng.IntN(3) > 0})
	}
}

func (s *poolSim) tick(elapsed int64) {
	if s.now += elapsed; s.isUp() && s.fault(0.15) {
		s.downUntil = s.now + int64(1+s.rng.IntN(1<<s.rng.IntN(12)))*poolSecond
		s.tracef("the mesh is down for %ds", (s.downUntil-s.now)/poolSecond)
	}
	s.engine.advance()
	if s.isUp() {
		s.engine.expireSessions()
		s.decide()
		if len(s.delayed) > 0 && s.fault(5) {
			s.decide(s.delayed[s.rng.IntN(len(s.delayed))])
		}
	}
	for _, l := range s.launchers {
		l.act()
	}
	s.engine.checkMaxWorkers()
}

// checkDemand fails unless some run could start on a further worker.
func (s *poolSim) checkDemand() {
	running := map[string]int{}
	queued := map[string]int{}
	for _, target := range s.open {
		queued[target]++
	}
	for _, j := range s.engine.workers {
		for execution := range j.running {
			running[s.open[state.ExtractRunID(execution)]]++
		}
	}
	if s.paused || queued["free"] <= running["free"] && min(queued["limited"], s.dbLimit) <= running["limited"] {
		s.failf("a launch was made without work: paused %v, limit %d, open %v, running %v", s.paused, s.dbLimit, queued, running)
	}
}

// settle ends all faults. Every run must then finish, and the pool must return to zero.
func (s *poolSim) settle() {
	s.faults, s.downUntil, s.dbLimit, s.engine.downUntil = 0, 0, 2, 0
	s.tracef("faults disabled")
	s.tick(poolSecond)
	s.decide(&workspaces.ResumeWorkspace{Workspace: s.workspace}, &settings.SetLimit{Workspace: s.workspace, Name: "db", Most: 2})
	s.paused = false
	for range 20_000 {
		if p := s.pool(); p != nil && p.Disabled {
			s.mustDecide(&pools.EnablePool{Workspace: s.workspace, Name: "gpu", Enabled: true})
		}
		s.tick(5 * poolSecond)
		if s.pool() == nil || len(s.engine.live()) > 0 || len(slices.Collect(s.store.View().LiveLaunches(s.pool()))) > 0 {
			continue
		}
		if len(s.open) == 0 {
			s.checkEnd()
			return
		}
		if s.rng.IntN(20) == 0 { // it waits for the cap or a backoff
			s.now += 3 * 3_600_000
		}
	}
	s.failf("the history does not end: %d open runs, %d live jobs, %+v", len(s.open), len(s.engine.live()), pools.ReportPools(s.store.View(), s.workspace, s.now))
}

func (s *poolSim) checkEnd() {
	for t := range s.store.View().Tokens() {
		if t.Valid(s.now) {
			s.failf("the token of %s is still valid", t.Name)
		}
	}
	s.engine.checkHours()
}

// simLauncher follows the protocol of package cmd/internal/pool.
type simLauncher struct {
	*poolSim
	request           pools.SyncPool
	isActive, hasList bool
	prefix            string
	listAt, deadUntil int64
}

func (l *simLauncher) act() {
	if l.fault(0.3) {
		l.crash()
	}
	for again := true; again && l.now >= l.deadUntil; {
		again = l.step()
	}
}

func (l *simLauncher) crash() {
	l.tracef("launcher %s crashes", l.request.Launcher)
	*l = simLauncher{poolSim: l.poolSim, deadUntil: l.now + int64(1+l.rng.IntN(1<<l.rng.IntN(12)))*poolSecond}
}

// step sends one request, and reports whether it has started a job.
func (l *simLauncher) step() bool {
	if l.request.Launcher == "" {
		l.request = pools.SyncPool{Workspace: l.workspace, Name: "gpu", Spec: l.spec, Launcher: fmt.Sprint("L", l.ids.Uint32())}
	}
	if l.request.Sequence++; l.request.TokenHash == "" {
		l.request.TokenHash = fmt.Sprintf("%064x", l.ids.Uint64())
	}
	r := l.request
	if r.Listed = l.isActive && l.now >= l.listAt; r.Listed {
		if r.Jobs, l.hasList = l.engine.list(); !l.hasList {
			r.ListError = "the controller is down"
		}
		l.listAt = l.now + int64(1+l.rng.IntN(15))*poolSecond
	}
	if !l.hasList {
		r.TokenHash = ""
	}
	if l.fault(3) {
		l.delayed = append(l.delayed, &r)
	}
	if !l.isUp() || l.fault(2) {
		return false
	}
	reply, launchesBefore := l.send(&r)
	if l.fault(3) {
		return false // the reply is lost
	}
	l.isActive, l.hasList, l.prefix = reply.Active, l.hasList && reply.Active, reply.JobPrefix
	l.request.TokenHash, l.request.Submitted, l.request.StartError = "", 0, ""
	for _, id := range reply.Stop {
		l.engine.stop(id)
	}
	if reply.Launch == 0 {
		return false
	}
	if reply.Launch > launchesBefore {
		l.checkDemand()
	}
	if l.fault(2) {
		l.crash()
		return false
	}
	l.request.Submitted, l.request.StartError = reply.Launch, l.engine.start(l.prefix+strconv.Itoa(reply.Launch), r.TokenHash)
	if l.fault(2) {
		l.crash()
	}
	return true
}

// send decides a request, and checks that a failed list has no effect on any launch.
func (l *simLauncher) send(r *pools.SyncPool) (reply *pools.PoolReply, launchesBefore int) {
	before, live := l.pool(), 0
	if before != nil {
		launchesBefore, live = before.LastLaunch, len(slices.Collect(l.store.View().LiveLaunches(before)))
	}
	reply = l.mustDecide(r).Pool
	if r.ListError != "" && (len(slices.Collect(l.store.View().LiveLaunches(before))) != live || len(reply.Stop) > 0) {
		l.failf("a failed list has changed the launches")
	}
	return reply, launchesBefore
}
