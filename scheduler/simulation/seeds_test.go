package simulation

import (
	"flag"
	"fmt"
	"iter"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

// regressionSeeds are the seeds of histories that once failed; they always run first. Add any seed
// that fails. The history for a seed changes with the simulator, so each bug also needs a directed
// test.
var regressionSeeds = []uint64{7, 21, 98, 195, 951, 1531, 1620, 1860, 2700, 3122, 3440, 6740,
	24326, 5023639, 5087928, 5103173, 5108942, 5191539, 5231440, 5281280, 5387259, 5479052, 5493738,
	1000000706, 1000001834, 1000002716, 1000003403, 1000019913, 1000027986, 1000028249, 1000033119,
	1000033918, 1001021444}

// firstClientSeed is the seed of the first history that includes a connection.
const firstClientSeed = 1_000_000_000

// hasClient reports whether the history includes a connection. All of the first billion histories
// from firstClientSeed do, and every fifth one after them.
func (s *sim) hasClient() bool {
	return s.seed >= firstClientSeed && (s.seed < 2*firstClientSeed || s.seed%5 == 0)
}

// firstInlineSeed is the seed of the first history with inline calls. Every third one after it has them too.
const firstInlineSeed = 2*firstClientSeed + 1

func (s *sim) hasInlineCalls() bool { return s.seed >= firstInlineSeed && s.seed%3 == 0 }

// seedRange yields the seeds from first to last.
func seedRange(first, last uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for seed := first; seed <= last && yield(seed); seed++ {
		}
	}
}

// simulatorSeeds yields the regression seeds, and then the seeds from first to last. Every fifth
// seed below firstClientSeed is followed by two distinct ones above it, so that all ranges cover
// connections and inline calls.
func simulatorSeeds(first, last uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, seed := range regressionSeeds {
			if !yield(seed) {
				return
			}
		}
		for seed := range seedRange(first, last) {
			addClient := seed > 0 && seed < firstClientSeed && seed%5 == 0
			if !yield(seed) || addClient && !yield(firstClientSeed+seed/5-1) {
				return
			}
			if addClient && !yield(firstInlineSeed+3*(seed-5)) {
				return
			}
		}
	}
}

// runHistories runs the history of each seed, two at a time. It stops after ten failures, or after
// one with -failfast. replay is the format of the command that reproduces a seed.
func runHistories(t *testing.T, seeds iter.Seq[uint64], replay string, history func(seed uint64)) {
	maxFailures := int64(10)
	if flag.Lookup("test.failfast").Value.String() == "true" {
		maxFailures = 1
	}
	var failures atomic.Int64
	var workers sync.WaitGroup
	queue := make(chan uint64)
	for range 2 {
		workers.Go(func() {
			for seed := range queue {
				if err := catchViolation(func() { history(seed) }); err != nil {
					failures.Add(1)
					t.Errorf("seed %d: %v\nreplay: %s", seed, err, fmt.Sprintf(replay, seed))
				}
			}
		})
	}
	count := 0
	for seed := range seeds {
		if failures.Load() >= maxFailures {
			break
		}
		queue <- seed
		count++
	}
	close(queue)
	workers.Wait()
	t.Logf("ran %d histories, of which %d failed", count, failures.Load())
}

// violation is the panic value that aborts a history when a check fails.
type violation struct{ error }

// catchViolation returns the violation or other panic that aborts a history.
func catchViolation(history func()) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case violation:
			err = p.error
		default:
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	history()
	return nil
}

// A nightly job relies on consecutive ranges to run new histories, with and without connections.
func TestSeedRangesAreDisjoint(t *testing.T) {
	t.Parallel()
	for _, start := range []uint64{1, 5_000_000, 20_261_227_000_000, 1<<53 - 200} {
		seen := map[uint64]bool{}
		for _, first := range []uint64{start, start + 100} {
			byClient := map[bool]int{}
			for _, seed := range slices.Collect(simulatorSeeds(first, first+99))[len(regressionSeeds):] {
				if seen[seed] {
					t.Errorf("seed %d runs twice", seed)
				}
				seen[seed] = true
				byClient[(&sim{seed: seed}).hasClient()]++
			}
			if byClient[true] != 20 || byClient[false] < 80 {
				t.Errorf("100 seeds from %d: %d histories with a connection and %d without",
					first, byClient[true], byClient[false])
			}
		}
	}
}
