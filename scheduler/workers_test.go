package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const workerLife = 100_000

// openLimited opens a session whose deadline is workerLife from now.
func (r *rig) openLimited(id, provides string) {
	r.Helper()
	r.openTagged(id, provides, "")
	r.ok(&UpdateSession{Session: id, Targets: r.store.View().Session(id).Targets, TimeLeft: workerLife})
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
			r := newRig(t)
			r.openLimited("W", "")
			if c.hasNode {
				r.openTagged("N", "", "")
				r.occupy("N", 8, 1)
			}
			r.now += c.elapsed
			request := submitRun(r.workspace(), r.now)
			request.Options = c.options
			if got := r.placementOf(r.ok(request).ExecutionID); got != c.want && (c.want == "W" || !strings.Contains(got, c.want)) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestStepThatDoesNotFitBlocksNoOther(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openLimited("W", "")
	root := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	long, short := call("W", root, 1), call("W", root, 2)
	long.Timeout, short.Timeout = 2*workerLife, 1000
	waiting := r.ok(long).ExecutionID
	if got := r.placementOf(r.ok(short).ExecutionID); got != "W" {
		t.Errorf("the short step: %q", got)
	}
	r.now += workerLife - 1
	if got := r.placementOf(r.ok(call("W", root, 3)).ExecutionID); got != "W" {
		t.Errorf("a call whose caller cannot move: %q", got)
	}
	r.openTagged("N", "", "")
	if r.step(); r.placementOf(waiting) != "N" {
		t.Errorf("the long step: %q", r.placementOf(waiting))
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
		r := newRig(t)
		r.openLimited("W", "")
		request := submitRun(r.workspace(), r.now)
		request.Durable = true
		batch := call("W", r.ok(request).ExecutionID, 1)
		batch.Timeout, batch.Items = 1000, c.items
		r.now += c.elapsed
		if got := r.placementOf(r.ok(batch).ExecutionID); (got == "W") != c.placed {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// A worker that declines a call is no reason for a draining node to decline it too.
func TestDrainBesideTimeLimit(t *testing.T) {
	t.Parallel()
	for elapsed, want := range map[int64]string{0: "W", workerLife - 1000: "S1"} {
		r := newRig(t)
		root := r.startDrainingCaller(false, true)
		r.openLimited("W", "")
		r.now += elapsed
		r.ok(&PutSetting{Name: state.SettingLease, Value: LongLease}) // advances log time
		if got := r.placementOf(r.ok(call("S1", root, 1)).ExecutionID); got != want {
			t.Errorf("after %d ms: %q, want %q", elapsed, got, want)
		}
		other := submitRun(r.workspace(), r.now)
		other.Timeout = 100
		if got := r.placementOf(r.ok(other).ExecutionID); got != "W" {
			t.Errorf("after %d ms, another run: %q", elapsed, got)
		}
	}
}

func TestDeadlineOnlyMovesCloser(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openLimited("W", "")
	root := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	r.now += 10_000
	r.ok(&UpdateSession{Session: "W", TimeLeft: workerLife}) // a delayed duplicate
	if got := r.store.View().Session("W").Deadline; got != start+workerLife {
		t.Errorf("the deadline has moved by %d ms", got-start-workerLife)
	}
	left := int64(workerLife - 10_000)
	if lease := r.ok(&ExtendLease{Session: "W", Execution: root}).Lease; lease/10*7 < left || lease > 2*left {
		t.Errorf("the lease is %d ms, with %d ms left", lease, left)
	}
}

func TestWhyNamesUnfitWorkers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, id := range []string{"W1", "W2"} {
		r.openTagged(id, "", "")
		r.ok(&UpdateSession{Session: id, Targets: []state.DeclaredTarget{state.SentCodeOffer("3.10")},
			Report: &state.CodeReport{Errors: map[string]string{"shop@1": "cannot serve it: no packages for Python 3.10"}}})
	}
	for code, want := range map[string]string{
		"shop@1":                         ". Worker W1 cannot serve it: no packages for Python 3.10 (one of 2 such workers)",
		"shop@2":                         "",
		state.SentCodeOffer("3.12").Code: ". Worker W1 has Python 3.10, but the code needs 3.12 (one of 2 such workers)",
	} {
		if got := unfitWorkersSuffix(r.store.View(), state.Class{Workspace: r.workspace(), Module: "m", Target: "flow", Code: code}); got != want {
			t.Errorf("%s: %q, want %q", code, got, want)
		}
	}
}
