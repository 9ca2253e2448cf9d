package pools_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

func (r *poolRig) listRepeatedly(jobs ...string) {
	for range pools.ListsUntilGone {
		r.list(jobs...)
	}
}

func TestUnlistedJobsCount(t *testing.T) {
	t.Parallel()
	for want, then := range map[string]func(*poolRig){
		"running":   func(r *poolRig) { r.connect(1, true) },
		"failed":    func(r *poolRig) { r.pass(rig.Hour) },
		"cancelled": func(r *poolRig) { r.OK(&pools.EnablePool{Workspace: r.w, Name: "gpu"}); r.pass(0) },
	} {
		r := newPoolRig(t, state.DeclaredTarget{}, func(s *state.PoolSpec) { s.MaxWorkers = 2 })
		r.Subscribe(alerts.AlertPool, 0)
		id, launches := r.submit(1, onGPU), 0
		for range 5 {
			launches += r.launchAll("gpu")
			r.listRepeatedly()
			r.pass(5 * rig.Minute)
		}
		if got := r.Notifications(0); launches != 2 || len(got) != 1 || !strings.Contains(got[0], "gpu-1 is missing") {
			t.Errorf("%d launches, notifications: %q", launches, got)
		}
		r.wantWhy(id, "max-workers = 2", "launch gpu-1 is missing")
		then(r)
		if r.list(); pools.LaunchStatus(r.launch(1)) != want {
			t.Errorf("%+v, want %s", r.launch(1), want)
		}
	}
}

func TestUnlistedJobDoesNotBackdateOthers(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(1, onGPU)
	r.launchAll("gpu")
	r.listRepeatedly()
	r.launchAll("gpu")
	r.pass(40 * rig.Minute)
	r.list("2 pending")
	if r.list("2 running"); r.Now-r.launch(2).StartedAt > rig.Minute {
		t.Errorf("%+v", r.launch(2))
	}
}

func TestLimitOnSubmittedJobs(t *testing.T) {
	t.Parallel()
	for refusal, backoff := range map[string]int64{"too many jobs": 8 * rig.Minute, "sbatch: error: QOSMaxSubmitJobPerUserLimit": rig.Minute} {
		r := newPoolRig(t, state.DeclaredTarget{}, nil)
		r.submit(4, onGPU)
		r.launchAll("gpu")
		session := r.connect(1, true)
		r.submit(4, onGPU)
		for range 6 {
			r.pass(r.pool().Backoff + rig.Minute)
			n := r.sync(pools.SyncPool{TokenHash: fmt.Sprintf("%064x", r.sequence)}).Launch
			r.sync(pools.SyncPool{Submitted: n, StartError: refusal})
			r.pass(pools.SubmitTimeout)
			r.listRepeatedly("1 running")
		}
		if r.pool().Backoff != backoff {
			t.Errorf("%s: the backoff is %d, want %d", refusal, r.pool().Backoff, backoff)
		}
		r.disconnect(session)
		if r.list("1 exited"); r.launchAll("gpu") == 0 {
			t.Errorf("%s: the pool stays empty", refusal)
		}
	}
}

func TestTokenOfACancelledJobExpiresWithoutAList(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(1, onGPU)
	r.launchAll("gpu")
	r.OK(&pools.EnablePool{Workspace: r.w, Name: "gpu"})
	r.list("1 pending")
	if token := r.Store.View().Token(r.launch(1).Token); token.Valid(r.Now + pools.ExitGracePeriod) {
		t.Errorf("%+v", token)
	}
}

func TestSpareSlotsIncludePendingJobs(t *testing.T) {
	t.Parallel()
	r := newPoolRig(t, state.DeclaredTarget{}, nil)
	r.submit(20, onGPU)
	r.launchAll("gpu")
	if got := pools.SpareSlots(r.Store.View(), r.pool()); got != 20 {
		t.Errorf("%d slots", got)
	}
}
