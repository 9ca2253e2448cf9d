package supervisor

import (
	"testing"
	"time"
)

// The pool's tests do not cover this, because the pool kills a supervisor that is slow to complete
// KillAll.
func TestFenceEndsGracePeriods(t *testing.T) {
	t.Parallel()
	s := &server{procs: map[int]uint64{}, grace: newGracePeriods()}
	s.grace.timers[7] = time.AfterFunc(time.Hour, func() {})
	s.killGroups()
	if s.grace.active(7) {
		t.Error("an executor's grace period is still active after killall")
	}
}
