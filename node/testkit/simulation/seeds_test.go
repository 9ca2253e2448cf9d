package simulation

import (
	"flag"
	"os"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// forEachSeed runs a subtest for each seed in COFLUX_SIM_SEEDS, which is a count or FIRST-LAST. The
// default count is quick, or slow with COFLUX_SLOW=1. COFLUX_SIM_SEED selects a single seed.
// It stops after ten failing seeds, or after one with -failfast.
func forEachSeed(t *testing.T, quick, slow uint64, run func(t *testing.T, seed uint64)) {
	count := quick
	if os.Getenv("COFLUX_SLOW") != "" {
		count = slow
	}
	first, last := faulttest.Seeds(t, "COFLUX_SIM_SEEDS", count)
	if os.Getenv("COFLUX_SIM_SEED") != "" {
		_, last = faulttest.Seeds(t, "COFLUX_SIM_SEED", 0)
		first = last
	}
	name, maxFailures := t.Name(), int64(10)
	if flag.Lookup("test.failfast").Value.String() == "true" {
		maxFailures = 1
	}
	var failed atomic.Int64
	for seed := first; seed <= last; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			if failed.Load() >= maxFailures {
				t.Skip("too many seeds have failed")
			}
			t.Cleanup(func() {
				if t.Failed() {
					failed.Add(1)
					t.Logf("replay: COFLUX_SIM_SEED=%d go test ./node/testkit/simulation -run %s -v", seed, name)
				}
			})
			run(t, seed)
		})
	}
}
