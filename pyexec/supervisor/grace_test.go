package supervisor

import (
	"testing"
	"time"
)

// Tests of a pool do not notice this: it kills a supervisor that takes long for KillAll.
func TestFenceEndsGraces(t *testing.T) {
	t.Parallel()
	s := &server{procs: map[int]uint64{}, grace: newGracePeriods()}
	s.grace.timers[7] = time.AfterFunc(time.Hour, func() {})
	s.killGroups()
	if s.grace.active(7) {
		t.Error("an executor has time left after killall")
	}
}
