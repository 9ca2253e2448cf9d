package simulation

import (
	"fmt"
	"testing"
	"time"
)

// The leader's wall clock is an hour off for a few seconds, with one node and with three. Running
// and later timers keep their correct durations.
func TestSimWrongClockDoesNotAffectTimers(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			inCluster(t, nodes, 4, simPrograms, func(t *testing.T, c *simCluster) {
				checkDelay := func() {
					start := time.Now()
					c.awaitValue(c.trigger("delayed", ""), time.Minute, `""`) // the program waits for a call that is delayed by 5s
					if elapsed := time.Since(start); elapsed < 5*time.Second || elapsed > 6*time.Second {
						t.Errorf("a delay of 5s took %v", elapsed)
					}
				}
				for _, skew := range []time.Duration{time.Hour, -time.Hour} {
					l := c.waitLeader()
					l.skew.Store(int64(skew))
					checkDelay()
					checkDelay()
					l.skew.Store(0)
					checkDelay()
				}
				l := c.waitLeader()
				l.skew.Store(int64(time.Hour))
				time.Sleep(7 * time.Second)
				_ = l.host.TransferLeadership(t.Context())
				checkDelay()
				l.skew.Store(0)
				checkDelay()
			})
		})
	}
}

// All clocks jump forward by an hour, as when a paused machine is resumed. Log time catches up
// within two minutes.
func TestSimLogTimeFollowsAResumedMachine(t *testing.T) {
	inCluster(t, 3, 4, simPrograms, func(t *testing.T, c *simCluster) {
		for _, n := range c.all() {
			n.skew.Store(int64(time.Hour))
		}
		time.Sleep(2 * time.Minute)
		lag := time.Now().Add(time.Hour).Sub(time.UnixMilli(c.waitLeader().coord.Leader().LogTime()))
		if lag < -time.Second || lag > time.Second {
			t.Errorf("log time is %v behind", lag)
		}
	})
}

// All clocks are two hours ahead for three minutes and are then corrected. Log time recovers within
// minutes, and timers keep their correct durations.
func TestSimLogTimeRecovers(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			inCluster(t, nodes, 4, simPrograms, func(t *testing.T, c *simCluster) {
				for _, skew := range []time.Duration{2 * time.Hour, 0} {
					for _, n := range c.all() {
						n.skew.Store(int64(skew))
					}
					time.Sleep(3 * time.Minute)
					if drift := time.UnixMilli(c.waitLeader().coord.Leader().LogTime()).Sub(time.Now().Add(skew)); drift.Abs() > 20*time.Second {
						t.Errorf("log time is off by %v", drift)
					}
				}
				start := time.Now()
				c.awaitValue(c.trigger("delayed", ""), time.Minute, `""`)
				if elapsed := time.Since(start); elapsed < 5*time.Second || elapsed > 6*time.Second {
					t.Errorf("a delay of 5s took %v", elapsed)
				}
			})
		})
	}
}
