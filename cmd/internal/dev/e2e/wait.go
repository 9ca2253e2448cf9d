package e2e

import (
	"testing"
	"time"
)

// WaitTimeout is how long a test waits for an expected event. It allows for a busy machine.
const WaitTimeout = 2 * time.Minute

// ReclaimTimeout covers several rounds of garbage collection on a busy machine.
const ReclaimTimeout = 6 * time.Minute

// Await polls check until it returns "". A non-empty result describes what is still missing.
func Await(t *testing.T, timeout time.Duration, check func() string) {
	t.Helper()
	if problem := Poll(timeout, check); problem != "" {
		t.Fatalf("after %s: %s", timeout, problem)
	}
}

// Poll is like Await, but returns the last problem instead of failing the test.
func Poll(timeout time.Duration, check func() string) string {
	start := time.Now()
	for {
		problem := check()
		if problem == "" || time.Since(start) > timeout {
			return problem
		}
		// Back off, or polling would use more CPU time than the work being waited for.
		time.Sleep(min(5*time.Millisecond+time.Since(start)/10, 40*time.Millisecond))
	}
}
