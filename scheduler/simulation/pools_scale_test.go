package simulation

import (
	"fmt"
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// BenchmarkPoolScale reports the CPU time per call that it takes to decide, encode and apply all entries
// for 100,000 calls on a pool that starts from zero. A busy leader commits several results in one entry,
// so it measures both one and twenty.
//
//	go test ./scheduler/simulation -run '^$' -bench PoolScale -benchtime 1x
func BenchmarkPoolScale(b *testing.B) {
	for _, perEntry := range []int{1, 20} {
		for _, workers := range []int{20, 200} {
			b.Run(fmt.Sprintf("results=%d/workers=%d", perEntry, workers), func(b *testing.B) {
				const calls = 100_000
				began := cpuTime()
				for b.Loop() {
					if err := catchViolation(func() { runPoolAtScale(workers, calls, perEntry) }); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64((cpuTime()-began).Microseconds())/float64(b.N*calls), "cpu-µs/call")
			})
		}
	}
}

func TestPoolAtScale(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	if err := catchViolation(func() { runPoolAtScale(200, 3000, 50) }); err != nil {
		t.Fatal(err)
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// runPoolAtScale submits the calls before there is a worker. They must cause exactly one launch for each worker.
func runPoolAtScale(workers, calls, perEntry int) {
	s := newPoolSim(1, state.PoolSpec{Slots: 8, MaxWorkers: workers, MaxPending: workers, TimeLimit: poolDay, IdleTimeout: poolMinute}, nil)
	s.engine.isInstant, s.launchers = true, s.launchers[:1]
	for submitted := 0; submitted < calls; submitted += 500 {
		var runs []core.Request
		for range 500 {
			runs = append(runs, s.newRun("free"))
		}
		for _, reply := range s.decide(runs...) {
			s.open[reply.Response.IDs().RunID] = "free"
		}
	}
	for len(s.engine.workers) < workers {
		s.tick(poolSecond)
	}
	var results []core.Request
	for syncAt := s.now; len(s.open) > 0; {
		for _, j := range s.engine.jobs {
			if len(j.running) > 0 {
				results = append(results, s.engine.finish(j, slices.Min(slices.Collect(maps.Keys(j.running)))))
			}
			if len(results) == perEntry || len(results) > 0 && len(s.open) < perEntry {
				s.decide(results...)
				s.now, results = s.now+int64(len(results)), nil // a thousand calls per second
			}
		}
		if s.now >= syncAt {
			s.launchers[0].step()
			syncAt = s.now + poolSecond
		}
	}
	s.settle()
	if len(s.engine.jobs) != workers {
		s.failf("%d launches for %d workers", len(s.engine.jobs), workers)
	}
}
