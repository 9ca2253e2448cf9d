package scheduler_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func TestTimersFireInOrder(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	var want []string
	for i, delay := range []int64{30, 10, 20} {
		c := rig.Call("S1", root, int64(i+1))
		c.Delay = delay
		want = append(want, "S1 "+r.OK(c).ExecutionID)
	}
	r.Now += 30
	r.Step()
	if got := r.Assigned(); !slices.Equal(got, []string{want[1], want[2], want[0]}) {
		t.Errorf("placed %v", got)
	}
	if r.Store.View().NextDue() != nil {
		t.Error("a timer is still pending")
	}
}

func TestManyTimersAreSpreadOverBatches(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Soft = query.Soft{}
	for n := int64(1); n <= 1_200; n += 100 {
		var batch []core.Request
		for i := range int64(100) {
			c := rig.Call("S1", root, n+i)
			c.Delay = 10
			batch = append(batch, c)
		}
		r.Step(batch...)
	}
	r.Now += 10
	batches := 0
	for r.Last.More = true; r.Last.More; batches++ {
		r.Step()
	}
	if batches != 3 || r.Store.View().NextDue() != nil {
		t.Errorf("%d batches, next due %v", batches, r.Store.View().NextDue())
	}
}

func TestCancelledTimerNeverFires(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	c := rig.Call("S1", root, 1)
	c.Delay = 10
	id := r.OK(c).ExecutionID
	r.OK(r.Cancel(id))
	r.Now += 10
	r.Step()
	if e := r.Execution(id); e.Due || e.Session != "" || r.Store.View().NextDue() != nil {
		t.Errorf("execution is %+v", e)
	}
}

// runClock advances a clock by d, comparing it with the voters' clocks every 5 seconds, and returns
// the resulting log time.
func runClock(c *scheduler.Clock, wall *time.Time, d time.Duration) int64 {
	now := c.Advance(0)
	for range d / (5 * time.Second) {
		*wall = wall.Add(5 * time.Second)
		now = c.Advance(5 * time.Second)
		c.Observe(*wall, *wall)
	}
	return now
}

func TestClock(t *testing.T) {
	t.Parallel()
	const hour = int64(time.Hour / time.Millisecond)
	for name, c := range map[string]struct {
		last      int64         // log time of the latest entry
		start     int64         // the voters' time when the leader starts
		jump      time.Duration // change in the voters' clocks right after the leader starts
		duration  time.Duration // how long they are wrong; 0 means forever
		after     time.Duration // when log time is checked
		want      int64
		tolerance int64 // allowed deviation from want
	}{
		"in sync with the voters":                 {last: 1_000, start: 1_000, after: time.Minute, want: 61_000},
		"down for a weekend: jumps immediately":   {last: 1_000, start: 60 * hour, want: 60 * hour},
		"an hour ahead for 10 seconds":            {last: 1_000, start: 1_000, jump: time.Hour, duration: 10 * time.Second, after: 5 * time.Minute, want: 301_000},
		"an hour ahead for 55 seconds":            {last: 1_000, start: 1_000, jump: time.Hour, duration: 55 * time.Second, after: 5 * time.Minute, want: 301_000},
		"resumed after an hour: still behind":     {last: 1_000, start: 1_000, jump: time.Hour, after: 55 * time.Second, want: 56_000},
		"resumed after an hour: has caught up":    {last: 1_000, start: 1_000, jump: time.Hour, after: 2 * time.Minute, want: hour + 121_000},
		"an hour behind for 10 seconds":           {last: 1_000, start: 1_000, jump: -time.Hour, duration: 10 * time.Second, after: 5 * time.Minute, want: 301_000, tolerance: 1_000},
		"an hour behind: runs 10% slower":         {last: 1_000, start: 1_000, jump: -time.Hour, after: time.Hour, want: 1_000 + hour*9/10, tolerance: 1_000},
		"an hour behind: in sync after ten hours": {last: hour, start: hour, jump: -time.Hour, after: 12 * time.Hour, want: 12 * hour},
	} {
		wall := time.UnixMilli(c.start)
		clock := scheduler.NewClock(c.last, wall)
		wall = wall.Add(c.jump)
		got := runClock(clock, &wall, c.duration)
		if c.duration > 0 {
			wall = wall.Add(-c.jump)
		}
		got = max(got, runClock(clock, &wall, c.after-c.duration))
		if got < c.want-c.tolerance || got > c.want+c.tolerance {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// Log time never goes backwards and never stops, whatever the wall clocks show.
func TestClockIsMonotonic(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(9, 9))
	c := scheduler.NewClock(10_000, time.UnixMilli(10_000))
	wall, last := time.UnixMilli(10_000), int64(10_000)
	for range 10_000 {
		elapsed := time.Duration(random.Int64N(int64(20 * time.Second)))
		if random.IntN(50) == 0 {
			wall = wall.Add(time.Duration(random.Int64N(int64(2*time.Hour))) - time.Hour)
		}
		wall = wall.Add(elapsed)
		now := c.Advance(elapsed)
		if now < last+elapsed.Milliseconds()*9/10-1 {
			t.Fatalf("advancing by %v moved log time from %d to %d", elapsed, last, now)
		}
		last = now
		c.Observe(wall, wall)
		if got := c.Advance(-time.Second); got < last {
			t.Fatalf("log time went backwards from %d to %d", last, got)
		}
	}
}

// A leader that sleeps until NextWakeup misses no timer, and then sleeps forever.
func TestNextWakeupLeadsToAnIdleMesh(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	request := rig.SubmitRun(r.Workspace(), r.Now)
	request.Delay = 5000
	id, began := r.OK(request).ExecutionID, r.Now
	var wakeups []int64
	for at := scheduler.NextWakeup(r.Store.View(), false); at != 0 && len(wakeups) < 10; at = scheduler.NextWakeup(r.Store.View(), false) {
		r.Now, wakeups = at, append(wakeups, at-began)
		r.Drain()
	}
	if len(wakeups) != 2 || wakeups[0] != 5000 || wakeups[1] < scheduler.HousekeepingDelay || !r.Execution(id).Due || query.NextRequestExpiry(r.Store.View()) != 0 {
		t.Errorf("wakeups after %v ms, due: %v", wakeups, r.Execution(id).Due)
	}
}
