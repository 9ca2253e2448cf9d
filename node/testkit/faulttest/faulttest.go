// Package faulttest supports tests that check invariants in seeded or fault-injected histories.
package faulttest

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// maxSeed leaves room for a loop to count past the last seed, and for seeds derived from it.
const maxSeed = 1 << 53

// Seeds returns the inclusive range of seeds that an environment variable selects. Its value is
// either FIRST-LAST or a count N, which means 1-N. If it is empty, the count is defaultCount.
func Seeds(t testing.TB, variable string, defaultCount uint64) (first, last uint64) {
	t.Helper()
	value := os.Getenv(variable)
	if value == "" {
		return 1, defaultCount
	}
	from, to, isRange := strings.Cut(value, "-")
	if !isRange {
		from, to = "1", value
	}
	first, firstErr := strconv.ParseUint(from, 10, 64)
	last, lastErr := strconv.ParseUint(to, 10, 64)
	if firstErr != nil || lastErr != nil || first > last || last > maxSeed {
		t.Fatalf("%s=%s: want a positive count, or FIRST-LAST with FIRST <= LAST <= 2^53",
			variable, value)
	}
	return first, last
}

// Marker is the line that cmd/internal/dev/testrun looks for in the output of failed tests.
const Marker = "INVARIANT VIOLATED: this failure must not be retried"

// NoRetry makes the test log Marker if it fails. CI does not retry a failure with that marker,
// because a second run that passes would hide a violated invariant.
func NoRetry(t testing.TB) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(Marker)
		}
	})
}
