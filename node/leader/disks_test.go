package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/wire"
)

// voterDisks returns voters with the given append latencies in milliseconds. others is keyed by
// node ID.
func voterDisks(self int, others map[string]int) VoterDisks {
	d := VoterDisks{Voters: 1 + len(others), Self: wire.Load{Append: time.Duration(self) * time.Millisecond}, Others: map[string]wire.Load{}}
	for id, ms := range others {
		d.Others[id] = wire.Load{Append: time.Duration(ms) * time.Millisecond}
	}
	return d
}

func TestBestLeaderByDisk(t *testing.T) {
	t.Parallel()
	full := voterDisks(2, map[string]int{"b": 1, "c": 9})
	full.Self.Full = true
	full.Others["b"] = wire.Load{Full: true, Append: time.Millisecond}
	allFull := full
	allFull.Others = map[string]wire.Load{"b": {Full: true}}
	for name, c := range map[string]struct {
		disks      VoterDisks
		slow, full bool
		best       string
	}{
		"single voter":                       {disks: voterDisks(900, nil)},
		"all are fast":                       {disks: voterDisks(3, map[string]int{"b": 1, "c": 2}), best: "b"},
		"a follower is slow":                 {disks: voterDisks(3, map[string]int{"b": 200, "c": 2}), best: "c"},
		"the leader is slow":                 {disks: voterDisks(200, map[string]int{"b": 9, "c": 3}), best: "c", slow: true},
		"all are slow":                       {disks: voterDisks(200, map[string]int{"b": 190, "c": 120}), best: "c"},
		"all but one are slow":               {disks: voterDisks(200, map[string]int{"b": 190, "c": 5}), best: "c", slow: true},
		"slower, but fast enough":            {disks: voterDisks(30, map[string]int{"b": 1, "c": 1}), slow: false, best: "*"},
		"others are unmeasured":              {disks: voterDisks(200, map[string]int{"b": 0}), best: "b"},
		"a measured voter is preferred":      {disks: voterDisks(200, map[string]int{"b": 0, "c": 7}), best: "c", slow: true},
		"the leader and a follower are full": {disks: full, full: true, best: "c"},
		"no other voter has space":           {disks: allFull, full: true},
	} {
		best := c.disks.bestCandidate()
		if c.best == "*" {
			best = "*"
		}
		if best != c.best || c.disks.slow() != c.slow || c.disks.full() != c.full {
			t.Errorf("%s: best %q, slow %v, full %v", name, best, c.disks.slow(), c.disks.full())
		}
	}
}

// When all disks are busy, the typical latencies differ by chance.
func TestLeadershipGoesOnlyToSteadyDisk(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	erratic := wire.Load{Append: 2 * ms, SlowestAppend: 900 * ms}
	d := VoterDisks{Voters: 3, Self: wire.Load{Append: 1000 * ms}, Others: map[string]wire.Load{"b": erratic, "c": erratic}}
	if d.slow() {
		t.Error("the leader yields to a disk that is as busy as its own")
	}
	d.Others["c"] = wire.Load{Append: 9 * ms, SlowestAppend: 30 * ms}
	if best := d.bestCandidate(); best != "c" || !d.slow() {
		t.Errorf("with one steady disk: best %q, slow %v", best, d.slow())
	}
}

// A node does not lose leadership because of a single latency spike, or because of a stale
// measurement from before an idle period.
func TestSlownessMustPersist(t *testing.T) {
	t.Parallel()
	slow, fast := voterDisks(200, map[string]int{"b": 2}), voterDisks(2, map[string]int{"b": 2})
	var s slowTracker
	observe := func(d VoterDisks, appends uint64) bool {
		d.Appends = s.appends + appends
		return s.observe(d)
	}
	for range slowChecks - 1 {
		if observe(slow, 1) {
			t.Fatal("slowness was reported too early")
		}
	}
	observe(fast, 1)
	for range slowChecks - 1 {
		if observe(slow, 1) || observe(slow, 0) {
			t.Fatal("a fast sample did not reset the count, or an idle one was counted")
		}
	}
	if !observe(slow, 1) {
		t.Error("sustained slowness was not detected")
	}
	observe(fast, 1)
	if verySlow := voterDisks(3000, map[string]int{"b": 2}); observe(verySlow, 1) || !observe(verySlow, 1) {
		t.Error("three-second appends were not detected at the second check")
	}
}

func TestDisksBlockingQuorum(t *testing.T) {
	t.Parallel()
	type loads = map[string]wire.Load
	full, free := wire.Load{Full: true}, wire.Load{}
	for name, tt := range map[string]struct {
		disks VoterDisks
		self  string
		want  []string
	}{
		"single node":        {VoterDisks{Voters: 1, Self: full}, "a", []string{"a"}},
		"full minority":      {VoterDisks{Voters: 3, Self: full, Others: loads{"b": free, "c": free}}, "a", nil},
		"full majority":      {VoterDisks{Voters: 3, Others: loads{"b": full, "c": full}}, "a", []string{"b", "c"}},
		"one full, one down": {VoterDisks{Voters: 3, Others: loads{"b": full}}, "a", []string{"b"}},
		"majority down":      {VoterDisks{Voters: 3, Self: full}, "a", nil},
		"full non-voter":     {VoterDisks{Voters: 3, Self: full, Others: loads{"b": free}}, "", nil},
	} {
		got := tt.disks.BlockingQuorum(tt.self)
		if slices.Sort(got); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
