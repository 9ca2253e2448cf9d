package pools_test

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/why"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// poolRig has a deployment, a node that has imported it but takes no work, and a launcher.
type poolRig struct {
	*rig.Rig
	w        string
	target   state.DeclaredTarget
	specs    map[string]state.PoolSpec
	sequence int
}

func testSpec(change func(*state.PoolSpec)) state.PoolSpec {
	spec := state.PoolSpec{Driver: "slurm", Provides: rig.TagSet("gpu:a100"), Resources: state.Amounts{"cpu": 4000}, Slots: 4, MaxWorkers: 5, MaxPending: 5,
		TimeLimit: rig.Hour, IdleTimeout: rig.Minute, ScaleUpDelay: 10_000}
	if change != nil {
		change(&spec)
	}
	return spec
}

func newPoolRig(t *testing.T, target state.DeclaredTarget, change func(*state.PoolSpec)) *poolRig {
	r := &poolRig{Rig: rig.New(t), specs: map[string]state.PoolSpec{"gpu": testSpec(change)}}
	r.w = r.Workspace()
	r.OK(rig.Deployment(r.w, "v1", 0))
	target.Module, target.Name, target.Type, target.Code = "m", "flow", state.TypeWorkflow, r.Store.View().Deployment(r.w, "shop").Current().Code
	r.target = target
	r.OK(&sessions.OpenSession{Session: "N", Project: "p", Workspace: "w", Node: "N", NodeName: "N", Slots: 1, Targets: []state.DeclaredTarget{target}, Schema: state.Supported.MaxSchema()})
	r.sync(pools.SyncPool{})
	return r
}

func (r *poolRig) request(q pools.SyncPool) *pools.SyncPool {
	r.sequence++
	q.Name, q.Launcher = cmp.Or(q.Name, "gpu"), cmp.Or(q.Launcher, "L")
	q.Workspace, q.Spec, q.Sequence, q.LauncherName = r.w, r.specs[q.Name], r.sequence, "login"
	return &q
}

func (r *poolRig) sync(q pools.SyncPool) *pools.PoolReply {
	r.Helper()
	return r.OK(r.request(q)).Pool
}

func (r *poolRig) pool() *state.Pool { return r.Store.View().Pool(r.w, "gpu") }

func (r *poolRig) launch(n int) *state.Launch { return r.Store.View().Launch(r.pool(), n) }

func (r *poolRig) submit(n int, options state.Options) (last string) {
	r.Helper()
	for range n {
		q := rig.SubmitRun(r.w, r.Now)
		q.Options, q.Given = options, []string{"Requires", "Timeout", "Delay"}
		last = r.OK(q).ExecutionID
	}
	return last
}

var onGPU = state.Options{Requires: rig.TagSet("gpu:a100")}

// launchAll makes and confirms the launches that a pool wants, and returns their number.
func (r *poolRig) launchAll(name string) (n int) {
	r.Helper()
	for submitted := 0; ; n++ {
		if submitted = r.sync(pools.SyncPool{Name: name, Submitted: submitted, TokenHash: fmt.Sprintf("%064x", r.sequence)}).Launch; submitted == 0 {
			return n
		}
	}
}

// list reports jobs, written as "NUMBER STATE [REASON]", and returns the IDs of those to stop.
func (r *poolRig) list(jobs ...string) []string {
	r.Helper()
	q := pools.SyncPool{Listed: true}
	for _, text := range jobs {
		f := append(strings.SplitN(text, " ", 3), "")
		q.Jobs = append(q.Jobs, pools.PoolJob{Name: r.pool().JobPrefix() + f[0], ID: "j" + f[0], State: pools.JobState(f[1]), Reason: f[2], Output: "first\nlast of " + f[0]})
	}
	return r.sync(q).Stop
}

// pass lets time pass while the launcher keeps its lease.
func (r *poolRig) pass(ms int64) {
	r.Now += ms
	r.sync(pools.SyncPool{})
}

func (r *poolRig) openRequest(n int, session string) core.Request {
	return &scheduler.Authenticated{By: core.TokenPrincipal(r.Store.View().Token(r.launch(n).Token)), Request: &sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: core.WorkerPrefix + session,
		NodeName: r.launch(n).WorkerName(), Slots: 4, Provides: rig.TagSet("gpu:a100"), Targets: []state.DeclaredTarget{r.target}, Schema: state.Supported.MaxSchema()}}
}

// connect opens the session of a launch's worker, which takes work if serves is set.
func (r *poolRig) connect(n int, serves bool) (session string) {
	r.Helper()
	session = "W" + strconv.Itoa(n)
	r.Accepted(r.openRequest(n, session))
	if r.OK(&sessions.UpdateSession{Session: session, Targets: []state.DeclaredTarget{r.target}, TimeLeft: 59 * rig.Minute}); serves {
		r.Soft.Sessions[session] = query.SoftSession{Serves: map[state.Class]bool{r.target.Class(r.w): true}}
		r.Step()
		delete(r.Soft.Sessions, session)
	}
	return session
}

func (r *poolRig) disconnect(session string) {
	r.Step(&sessions.UpdateSession{Session: session, Draining: true}, &sessions.LoseSession{Session: session, Reason: "it was idle"})
}

func (r *poolRig) wantWhy(execution string, parts ...string) {
	r.Helper()
	v := r.Store.View()
	cause := why.NewExplainer(v).Causes(r.Execution(execution).ID(), r.Now)[0]
	got := cause.Reason + ". " + cause.Advice
	for _, part := range parts {
		if !strings.Contains(got, part) {
			r.Errorf("the reason is %q, want %q in it", got, part)
		}
	}
}

func TestPoolDemand(t *testing.T) {
	t.Parallel()
	limit := func(max int, rate *state.Rate) state.DeclaredTarget {
		return state.DeclaredTarget{Limits: []state.DeclaredLimit{{Name: "db", Max: max, Rate: rate}}}
	}
	needs := func(name string, n int64) state.DeclaredTarget {
		return state.DeclaredTarget{Resources: state.Amounts{name: n}}
	}
	withOptions := func(change func(*state.Options)) *state.Options { o := onGPU; change(&o); return &o }
	for name, c := range map[string]struct {
		target  state.DeclaredTarget
		spec    func(*state.PoolSpec)
		options *state.Options
		before  func(*poolRig)
		want    int
		why     string
	}{
		"by slots":            {want: 3, why: "waiting for a worker of pool gpu: launch gpu-1 has been pending since"},
		"by resources":        {target: needs("cpu", 2000), want: 5},
		"shared processes":    {target: state.DeclaredTarget{SharedCalls: 100}, want: 1},
		"max-workers":         {spec: func(s *state.PoolSpec) { s.MaxWorkers = 2 }, want: 2},
		"max-pending":         {spec: func(s *state.PoolSpec) { s.MaxPending = 1 }, want: 1},
		"the daily cap":       {spec: func(s *state.PoolSpec) { s.MaxPerDay = 2*rig.Hour + 59*rig.Minute }, want: 2},
		"a concurrency limit": {target: limit(5, nil), want: 2, why: "waiting for a worker"},
		"a rate limit":        {target: limit(0, &state.Rate{Count: 4, Period: rig.Hour}), want: 1},
		"a limit of 0":        {target: limit(5, nil), before: func(r *poolRig) { r.OK(&settings.SetLimit{Workspace: r.w, Name: "db"}) }, why: "the limit 'db' was set to 0"},
		"a paused workspace":  {before: func(r *poolRig) { r.OK(&workspaces.PauseWorkspace{Workspace: r.w}) }, why: "the workspace is paused"},
		"a paused mesh":       {before: func(r *poolRig) { r.Write(&state.Setting{Name: state.SettingPaused, Value: 1}) }, why: "is paused until 'coflux resume'"},
		"a disabled pool":     {before: func(r *poolRig) { r.OK(&pools.EnablePool{Workspace: r.w, Name: "gpu"}) }, why: "disabled until 'coflux pools enable gpu'"},
		"a failed list":       {before: func(r *poolRig) { r.sync(pools.SyncPool{Listed: true, ListError: "no controller"}) }, why: "cannot list the jobs, so it starts none: no controller"},
		"a delay":             {options: withOptions(func(o *state.Options) { o.Delay = rig.Minute })},
		"another tag":         {options: &state.Options{Requires: rig.TagSet("gpu:h100")}, why: "No pool can run it: pool gpu does not provide gpu:h100"},
		"accepts":             {spec: func(s *state.PoolSpec) { s.Accepts = rig.TagSet("team:a") }, why: "accepts only work that requires team:a"},
		"too few resources":   {target: needs("gpu", 1000), why: "pool gpu declares gpu=0 in its resources, but gpu=1 is needed"},
		"a long timeout":      {options: withOptions(func(o *state.Options) { o.Timeout = rig.Hour }), why: "allows timeouts of at most 58m0s"},
		"a timeout that fits": {options: withOptions(func(o *state.Options) { o.Timeout = 58 * rig.Minute }), want: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPoolRig(t, c.target, c.spec)
			last := r.submit(10, *cmp.Or(c.options, &onGPU))
			if c.before != nil {
				c.before(r)
			}
			if got := r.launchAll("gpu"); got != c.want {
				t.Errorf("%d launches, want %d", got, c.want)
			}
			r.wantWhy(last, c.why)
		})
	}
}

func TestWorkForBusyNodesWaitsForScaleUpDelay(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	fragile := r.submit(4, state.Options{})
	durable := r.submit(4, state.Options{Timeout: rig.Minute})
	if r.pass(9_999); r.launchAll("gpu") != 0 {
		t.Error("a launch was made before the delay")
	}
	if r.pass(1); r.launchAll("gpu") != 1 {
		t.Error("want one launch, for the workflows that have a timeout")
	}
	r.wantWhy(durable, "when a slot is free on N. It could also use a new worker of pool gpu: launch gpu-1")
	if v := r.Store.View(); strings.Contains(why.NewExplainer(v).Causes(r.Execution(fragile).ID(), r.Now)[0].Advice, "pool") {
		t.Error("a workflow that the pool would decline mentions it")
	}
}

func TestSecondPoolTakesTheOverflow(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, func(s *state.PoolSpec) { s.MaxWorkers = 2 })
	r.specs["spot"] = testSpec(nil)
	r.sync(pools.SyncPool{Name: "spot"})
	r.submit(12, onGPU)
	if second, first := r.launchAll("spot"), r.launchAll("gpu"); first != 2 || second != 1 || r.launchAll("spot") != 0 {
		t.Errorf("%d and %d launches, want 2 and 1", first, second)
	}
}

func TestSentCodeNeedsThePoolsPython(t *testing.T) {
	t.Parallel()
	for python, want := range map[string]string{"": "", "3.12": "", "3.12.4": "", "3.1": "has Python 3.1"} {
		c := state.Class{Code: state.SentCodeID(state.Runtime{Python: "3.12"}, state.Declaration{})}
		if got := pools.PoolMismatch(&state.Pool{Python: python}, c, nil); got != want {
			t.Errorf("%q: %q, want %q", python, got, want)
		}
	}
}

func TestOneLauncherHasThePool(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	last := r.submit(1, onGPU)
	if reply := r.sync(pools.SyncPool{Launcher: "standby", TokenHash: strings.Repeat("a", 64)}); reply.Active || reply.Launch != 0 {
		t.Errorf("the standby got %+v", reply)
	}
	r.Refused(core.CodeBadRequest, &pools.RemovePool{Workspace: r.w, Name: "gpu"})
	r.Now = scheduler.NextWakeup(r.Store.View(), false)
	r.Step()
	r.wantWhy(last, "it has no launcher")
	if !r.sync(pools.SyncPool{Launcher: "standby"}).Active || r.sync(pools.SyncPool{}).Active {
		t.Error("the lease has not moved")
	}
	if r.sync(pools.SyncPool{Launcher: "standby", Release: true}); !r.sync(pools.SyncPool{}).Active {
		t.Error("a released lease is not free")
	}
}

func TestRepeatedRequestGetsTheSameLaunch(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(20, onGPU)
	q := r.request(pools.SyncPool{TokenHash: strings.Repeat("a", 64)})
	if got := []int{r.OK(q).Pool.Launch, r.OK(q).Pool.Launch, r.sync(*q).Launch}; !slices.Equal(got, []int{1, 1, 1}) {
		t.Errorf("launches %v", got)
	}
	if r.sync(pools.SyncPool{Submitted: 1}); r.OK(q).Pool.Launch != 0 {
		t.Error("a submitted launch was handed out again")
	}
}

func TestTokenAdmitsOneWorker(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(1, onGPU)
	r.launchAll("gpu")
	session := r.connect(1, true)
	r.Refused(core.CodeForbidden, r.openRequest(1, "duplicate"))
	r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: core.TokenPrincipal(r.Store.View().Token(r.launch(1).Token)), Request: r.request(pools.SyncPool{Name: "gpu"})})
	r.OK(&auth.CreateToken{Hash: strings.Repeat("f", 64), Role: core.RoleAdmin, Workspaces: []string{"*"}, First: true})
	r.disconnect(session)
	r.list("1 exited")
	r.Refused(core.CodeUnauthorized, r.openRequest(1, session))
}

func TestLaunchOutcomes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		history func(r *poolRig)
		want    string // the status and the reason
	}{
		"it dies at once":     {func(r *poolRig) { r.list("1 exited FAILED") }, "failed: its job ended before the worker connected (FAILED)"},
		"it is preempted":     {func(r *poolRig) { r.disconnect(r.connect(1, false)); r.list("1 preempted") }, "interrupted: "},
		"it works":            {func(r *poolRig) { r.disconnect(r.connect(1, true)); r.list("1 exited") }, "finished: it was idle"},
		"someone cancels it":  {func(r *poolRig) { r.disconnect(r.connect(1, true)); r.list("1 stopped CANCELLED") }, "finished: it was idle (CANCELLED)"},
		"it is killed":        {func(r *poolRig) { r.connect(1, true); r.list("1 exited OUT_OF_MEMORY") }, "interrupted: OUT_OF_MEMORY"},
		"it takes nothing":    {func(r *poolRig) { r.disconnect(r.connect(1, false)); r.list("1 exited") }, "failed: its worker ran nothing, although R"},
		"two lists lack it":   {func(r *poolRig) { r.list(); r.list(); r.list("1 pending Priority"); r.list() }, "pending: Priority"},
		"three lists lack it": {func(r *poolRig) { r.list("1 pending"); r.list(); r.list(); r.list() }, "failed: the engine no longer lists its job"},
		"its worker is alive": {func(r *poolRig) { r.connect(1, true); r.list(); r.list(); r.list(); r.list("1 stopped") }, "running: "},
		"a duplicate exits":   {func(r *poolRig) { r.connect(1, true); r.list("1 exited", "1 running") }, "running: "},
		"lists fail": {func(r *poolRig) {
			for range 5 {
				r.sync(pools.SyncPool{Listed: true, ListError: "down"})
			}
		}, "pending: "},
		"its work is cancelled": {func(r *poolRig) {
			r.OK(&runs.Cancel{Workspace: r.w, Execution: r.launch(1).Cause})
			r.pass(0)
			if r.pass(rig.Minute); !slices.Equal(r.list("1 pending"), []string{"j1"}) {
				r.Error("the job is not stopped")
			}
			r.Refused(core.CodeForbidden, r.openRequest(1, "late"))
			r.list("1 stopped")
		}, "cancelled: no work was waiting for it"},
		"it hangs": {func(r *poolRig) { r.list("1 running"); r.pass(rig.Hour + 3*rig.Minute); r.list("1 stopped") }, "failed: the job has exceeded its time limit"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPoolRig(t, state.DeclaredTarget{}, nil)
			r.submit(1, onGPU)
			r.launchAll("gpu")
			c.history(r)
			if got := pools.LaunchStatus(r.launch(1)) + ": " + pools.LaunchReason(r.launch(1)); !strings.HasPrefix(got, c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestOnlyAnExitedJobEndsItsLeases(t *testing.T) {
	t.Parallel()
	for _, jobState := range []pools.JobState{pools.JobExited, pools.JobStopped, pools.JobPreempted} {
		r := newPoolRig(t, state.DeclaredTarget{}, nil)
		id := r.submit(1, onGPU)
		r.launchAll("gpu")
		r.OK(&sessions.RecordContact{Session: r.connect(1, true), Silent: query.ShortLease})
		r.list("1 " + string(jobState))
		if got := r.Result(id); (got == "abandoned") != (jobState == pools.JobExited) || r.launch(1).Outcome == "" {
			t.Errorf("%s: the execution's result is %s, and the launch's outcome %q", jobState, got, r.launch(1).Outcome)
		}
	}
}

func TestUnknownAndUnconfirmedJobsAreStopped(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(1, onGPU)
	r.sync(pools.SyncPool{TokenHash: strings.Repeat("a", 64)})
	if got := r.list("1 pending", "7 running", "x running", "01 running"); !slices.Equal(got, []string{"j7"}) {
		t.Errorf("stop %v, want the unknown launch", got)
	}
	if r.pool().LastLaunch != 7 {
		t.Error("the name of the unknown job may be used again")
	}
	if r.pass(pools.SubmitTimeout + 1); !slices.Equal(r.list("1 pending"), []string{"j1"}) {
		t.Error("a job whose submission may be incomplete is kept")
	}
}

func TestFailuresBackOffAndAlert(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.Subscribe(alerts.AlertPool, 0)
	last := r.submit(20, onGPU)
	r.launchAll("gpu")
	r.list("1 exited", "2 exited", "3 exited", "4 exited", "5 exited FAILED")
	r.wantWhy(last, "the next launch is at", "launch gpu-5 (job j5) has failed", "5 launches in a row", "(FAILED)", "last line was: last of 5")
	if got := r.Notifications(0); len(got) != 1 || !strings.Contains(got[0], "gpu-5") {
		t.Errorf("notifications: %q", got)
	}
	for n, delay := 6, int64(rig.Minute); n < 14; n, delay = n+1, min(2*delay, rig.Hour) {
		if r.pass(delay - 1); r.launchAll("gpu") != 0 {
			t.Fatalf("launch %d came before %d ms", n, delay)
		}
		if r.pass(1); r.launchAll("gpu") != 1 {
			t.Fatalf("want exactly one launch after %d ms", delay)
		}
		r.list(fmt.Sprint(n, " exited"))
		r.WantNotifications(r.Notifications(0))
	}
	r.pass(rig.Hour)
	r.launchAll("gpu")
	if r.connect(14, true); r.launchAll("gpu") != 4 {
		t.Error("a success has not ended the backoff")
	}
}

func TestPendingJobIsReportedAfterTenMinutes(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.Subscribe(alerts.AlertPool, 0)
	r.submit(1, onGPU)
	r.launchAll("gpu")
	r.list("1 pending PartitionTimeLimit")
	r.pass(pools.SlowLaunch - 1)
	r.WantNotifications(r.Notifications(0))
	r.pass(1)
	if got := r.Notifications(0); len(got) != 1 || !strings.Contains(got[0], "PartitionTimeLimit") {
		t.Errorf("notifications: %q", got)
	}
}

func TestOnlyWorkThatNoPoolCanRunIsStuck(t *testing.T) {
	t.Parallel()
	for timeout, want := range map[int64]int{rig.Minute: 0, 2 * rig.Hour: 1} {
		r := newPoolRig(t, state.DeclaredTarget{}, nil)
		id := r.submit(1, state.Options{Requires: onGPU.Requires, Timeout: timeout})
		r.pass(why.StuckAfter)
		ex := why.NewExplainer(r.Store.View())
		blocked, _ := ex.Unschedulable(id)
		if stuck := ex.Stuck(r.Now, func(string) bool { return true }); len(stuck) != want || (blocked != nil) != (want == 1) {
			t.Errorf("timeout %d: stuck %v, unschedulable %v", timeout, stuck, blocked != nil)
		}
	}
}

func TestBlockedCallsHideNoOthers(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{Limits: []state.DeclaredLimit{{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{}}}}}, nil)
	r.OK(&settings.SetLimit{Workspace: r.w, Name: "customer:1"})
	submit := func(customer string) {
		q := rig.SubmitRun(r.w, r.Now)
		q.Options, q.Given, q.Arguments = onGPU, []string{"Requires"}, []state.Value{{Data: []byte(customer)}}
		r.Now++
		r.OK(q)
	}
	syncAll := func() (launches int) {
		for pools.NeedsSync(r.Store.View(), r.pool(), r.Now) {
			launches += r.launchAll("gpu")
		}
		return launches
	}
	for range 3 * pools.MaxSkippedPerLane {
		submit("1")
	}
	if submit("2"); syncAll() != 1 {
		t.Error("want one launch, for the second customer")
	}
	r.connect(1, true)
	if pools.LaunchCalls(r.Store.View(), r.launch(1)) != 1 {
		t.Error("its worker has not got that call")
	}
}

func TestPoolWithSlowJobsPassesWorkOn(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, func(s *state.PoolSpec) { s.MaxPending = 1 })
	r.specs["spot"] = testSpec(nil)
	r.submit(12, onGPU)
	r.launchAll("gpu")
	if r.launchAll("spot") != 0 {
		t.Error("the second pool has launched although the first has room")
	}
	if r.pass(pools.SlowLaunch); r.launchAll("spot") != 2 {
		t.Error("the second pool has not taken the rest")
	}
}

func TestTokenFollowsItsLaunchWithoutALauncher(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(1, onGPU)
	r.launchAll("gpu")
	token := func() *state.Token { return r.Store.View().Token(r.launch(1).Token) }
	session := r.connect(1, true)
	r.OK(&workspaces.UpdateWorkspace{Workspace: r.w, Name: "renamed"})
	if !core.TokenPrincipal(token()).CanAccess("p", "renamed") || !token().Valid(r.Now+rig.Hour) || token().Valid(r.Now+rig.Hour+pools.ExitGracePeriod) {
		t.Errorf("while its worker runs: %+v", token())
	}
	if r.disconnect(session); token().Valid(r.Now + pools.ExitGracePeriod) {
		t.Errorf("after its worker has stopped: %+v", token())
	}
}

func TestDailyCapReturnsUnusedTime(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, func(s *state.PoolSpec) { s.MaxPerDay = 80 * rig.Minute })
	last := r.submit(40, onGPU)
	for n := 1; n <= 2; n++ {
		if r.launchAll("gpu") != 1 {
			t.Fatalf("launch %d is missing", n)
		}
		session := r.connect(n, true)
		r.pass(15 * rig.Minute)
		r.disconnect(session)
		r.list(fmt.Sprint(n, " exited"))
	}
	if r.pass(23 * rig.Hour); r.launchAll("gpu") != 0 {
		t.Error("a launch could exceed the cap")
	}
	r.wantWhy(last, "max-hours-per-day = 1.33 allows no launch: 0.5 were used", "The next launch is at 2023-11-15 23:00:00 UTC")
	if r.pass(2 * rig.Hour); r.launchAll("gpu") != 1 {
		t.Error("the hours of the previous day still count")
	}
}

// The job may have run, without a worker, while the mesh was down.
func TestJobThatWasNeverListedIsCharged(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(1, onGPU)
	r.launchAll("gpu")
	r.pass(2 * rig.Hour)
	for range pools.ListsUntilGone {
		r.list()
	}
	if h := pools.HoursOf(r.Store.View(), r.pool(), r.Now); h != (pools.PoolHours{Used: rig.Hour}) {
		t.Errorf("%+v", h)
	}
}

func TestSlowSubmissionKeepsItsSlot(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(1, onGPU)
	n := r.sync(pools.SyncPool{TokenHash: strings.Repeat("a", 64)}).Launch
	for range 2 * pools.ListsUntilGone {
		r.list()
	}
	if l := r.launch(n); l.EndedAt != 0 {
		t.Errorf("%+v", l)
	}
}

func TestCancelledLaunchIsNoLongerExpected(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{Requires: onGPU.Requires}, nil)
	id := r.submit(1, onGPU)
	r.launchAll("gpu")
	r.OK(&pools.EnablePool{Workspace: r.w, Name: "gpu"})
	r.pass(0)
	r.wantWhy(id, "pool gpu: it is disabled")
	unmet := why.UnmetRequirements(r.Store.View(), r.w, r.target.Code)
	if pending := pools.ReportPools(r.Store.View(), r.w, r.Now)["gpu"].Pending; pending != 0 || len(unmet) != 1 || !strings.HasSuffix(unmet[0], "Pool gpu could run it, but is not launching workers") {
		t.Errorf("%d pending, unmet: %q", pending, unmet)
	}
}

func TestChangedFileReplacesPendingJobs(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(8, onGPU)
	r.sync(pools.SyncPool{TokenHash: strings.Repeat("a", 64)})
	r.sync(pools.SyncPool{Submitted: 1, TokenHash: strings.Repeat("b", 64)})
	r.sync(pools.SyncPool{Submitted: 2, StartError: "no such image"})
	r.specs["gpu"] = testSpec(func(s *state.PoolSpec) { s.Digest = "corrected" })
	r.sync(pools.SyncPool{Release: true})
	r.pass(1)
	if stop := r.list("1 pending ImagePullBackOff"); !slices.Equal(stop, []string{"j1"}) || r.launchAll("gpu") != 2 {
		t.Errorf("stop %v, and want two new launches", stop)
	}
}

func TestPoolRowsAreBounded(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, func(s *state.PoolSpec) { s.Slots, s.MaxWorkers, s.MaxPending = 1, 300, 300 })
	r.submit(300, onGPU)
	var jobs []string
	for n := range r.launchAll("gpu") {
		jobs = append(jobs, fmt.Sprint(n+1, " exited"))
	}
	for range 300 / pools.MaxLaunchChanges {
		r.list(jobs...)
	}
	count := func() (launches, tokens int) {
		for row := range r.Store.View().Rows() {
			switch row.(type) {
			case *state.Launch:
				launches++
			case *state.Token:
				tokens++
			}
		}
		return launches, tokens
	}
	if launches, tokens := count(); launches != pools.MaxEndedLaunches || tokens != launches {
		t.Errorf("%d launches and %d tokens", launches, tokens)
	}
	r.OK(&workspaces.ArchiveWorkspace{Workspace: r.w})
	r.Drain()
	if launches, tokens := count(); launches+tokens > 0 || r.pool() != nil || r.Store.View().OldestPoolUsage() != nil {
		t.Errorf("an archived workspace has %d launches and %d tokens", launches, tokens)
	}
}
