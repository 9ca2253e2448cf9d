package placement_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

const workerLife = 100_000

// openLimited opens a session whose deadline is workerLife from now.
func openLimited(r *rig.Rig, id, provides string) {
	r.Helper()
	r.OpenTagged(id, provides, "")
	r.OK(&sessions.UpdateSession{Session: id, Targets: r.Store.View().Session(id).Targets, TimeLeft: workerLife})
}

func TestTimeLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		elapsed int64
		options state.Options
		hasNode bool // a session without a deadline serves it too, but has no free slot
		want    string
	}{
		"no timeout, first half":            {elapsed: 50_000, want: "W"},
		"no timeout, second half":           {elapsed: 50_001, want: "worker W starts only steps with a timeout"},
		"the timeout just fits":             {elapsed: 90_000, options: state.Options{Timeout: 10_000}, want: "W"},
		"the timeout does not fit":          {elapsed: 90_001, options: state.Options{Timeout: 10_000}, want: "less time left than the timeout"},
		"the timeout never fits":            {options: state.Options{Timeout: workerLife + 1}, want: "less time left"},
		"after the deadline":                {elapsed: workerLife, want: "has reached its time limit"},
		"a workflow that would not restart": {hasNode: true, want: "when a slot is free on N"},
		"a durable workflow":                {hasNode: true, options: state.Options{Durable: true}, want: "W"},
		"a workflow with a timeout":         {hasNode: true, options: state.Options{Timeout: 1000}, want: "W"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			openLimited(r, "W", "")
			if c.hasNode {
				r.OpenTagged("N", "", "")
				r.Occupy("N", 8, 1)
			}
			r.Now += c.elapsed
			request := rig.SubmitRun(r.Workspace(), r.Now)
			request.Options = c.options
			if got := r.PlacementOf(r.OK(request).ExecutionID); got != c.want && (c.want == "W" || !strings.Contains(got, c.want)) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestStepThatDoesNotFitBlocksNoOther(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openLimited(r, "W", "")
	root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	long, short := rig.Call("W", root, 1), rig.Call("W", root, 2)
	long.Timeout, short.Timeout = 2*workerLife, 1000
	waiting := r.OK(long).ExecutionID
	if got := r.PlacementOf(r.OK(short).ExecutionID); got != "W" {
		t.Errorf("the short step: %q", got)
	}
	r.Now += workerLife - 1
	if got := r.PlacementOf(r.OK(rig.Call("W", root, 3)).ExecutionID); got != "W" {
		t.Errorf("a call whose caller cannot move: %q", got)
	}
	r.OpenTagged("N", "", "")
	if r.Step(); r.PlacementOf(waiting) != "N" {
		t.Errorf("the long step: %q", r.PlacementOf(waiting))
	}
}

// The timeout of a batch applies to each item.
func TestBatchBesideTimeLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		elapsed int64
		items   int
		placed  bool
	}{{0, 1000, true}, {workerLife - 10_000, 10, true}, {workerLife - 10_000, 11, false}} {
		r := rig.New(t)
		openLimited(r, "W", "")
		request := rig.SubmitRun(r.Workspace(), r.Now)
		request.Durable = true
		batch := rig.Call("W", r.OK(request).ExecutionID, 1)
		batch.Timeout, batch.Items = 1000, c.items
		r.Now += c.elapsed
		if got := r.PlacementOf(r.OK(batch).ExecutionID); (got == "W") != c.placed {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// A worker that declines a call is no reason for a draining node to decline it too.
func TestDrainBesideTimeLimit(t *testing.T) {
	t.Parallel()
	for elapsed, want := range map[int64]string{0: "W", workerLife - 1000: "S1"} {
		r := rig.New(t)
		root := startDrainingCaller(r, false, true)
		openLimited(r, "W", "")
		r.Now += elapsed
		r.OK(&settings.PutSetting{Name: state.SettingLease, Value: query.LongLease}) // advances log time
		if got := r.PlacementOf(r.OK(rig.Call("S1", root, 1)).ExecutionID); got != want {
			t.Errorf("after %d ms: %q, want %q", elapsed, got, want)
		}
		other := rig.SubmitRun(r.Workspace(), r.Now)
		other.Timeout = 100
		if got := r.PlacementOf(r.OK(other).ExecutionID); got != "W" {
			t.Errorf("after %d ms, another run: %q", elapsed, got)
		}
	}
}

func TestDeadlineOnlyMovesCloser(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openLimited(r, "W", "")
	root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	r.Now += 10_000
	r.OK(&sessions.UpdateSession{Session: "W", TimeLeft: workerLife}) // a delayed duplicate
	if got := r.Store.View().Session("W").Deadline; got != rig.Start+workerLife {
		t.Errorf("the deadline has moved by %d ms", got-rig.Start-workerLife)
	}
	left := int64(workerLife - 10_000)
	if lease := r.OK(&sessions.ExtendLease{Session: "W", Execution: root}).Lease; lease/10*7 < left || lease > 2*left {
		t.Errorf("the lease is %d ms, with %d ms left", lease, left)
	}
}

func TestWhyNamesUnfitWorkers(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	for _, id := range []string{"W1", "W2"} {
		r.OpenTagged(id, "", "")
		r.OK(&sessions.UpdateSession{Session: id, Targets: []state.DeclaredTarget{state.SentCodeOffer("3.10")},
			Report: &state.CodeReport{Errors: map[string]string{"shop@1": "cannot serve it: no packages for Python 3.10"}}})
	}
	for code, want := range map[string]string{
		"shop@1":                         ". Worker W1 cannot serve it: no packages for Python 3.10 (one of 2 such workers)",
		"shop@2":                         "",
		state.SentCodeOffer("3.12").Code: ". Worker W1 has Python 3.10, but the code needs 3.12 (one of 2 such workers)",
	} {
		if got := query.UnfitWorkersSuffix(r.Store.View(), state.Class{Workspace: r.Workspace(), Module: "m", Target: "flow", Code: code}); got != want {
			t.Errorf("%s: %q, want %q", code, got, want)
		}
	}
}
