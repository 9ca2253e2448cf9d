package testnode

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/leader"
)

// Clock is the clock of a test node. It follows real time, but can be paused and advanced.
type Clock struct {
	mu     sync.Mutex // guards the fields below
	base   int64      // the clock's value, in Unix milliseconds, at the wall-clock time stored in since
	since  time.Time
	paused bool
	timers map[*timer]int64 // the deadline of each active timer
}

// NewClock returns a Clock that starts at the current time.
func NewClock() *Clock {
	now := time.Now()
	return &Clock{base: now.UnixMilli(), since: now, timers: map[*timer]int64{}}
}

// Now returns the time in Unix milliseconds.
func (c *Clock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked()
}

func (c *Clock) nowLocked() int64 {
	if c.paused {
		return c.base
	}
	return c.base + time.Since(c.since).Milliseconds()
}

// skip moves the clock forward by a number of milliseconds.
func (c *Clock) skip(ms int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base += max(ms, 0)
	c.rescheduleLocked()
}

// setPaused pauses or resumes the clock.
func (c *Clock) setPaused(paused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base, c.since, c.paused = c.nowLocked(), time.Now(), paused
	c.rescheduleLocked()
}

func (c *Clock) rescheduleLocked() {
	for t, deadline := range c.timers {
		t.real.Reset(time.Duration(deadline-c.nowLocked()) * time.Millisecond)
	}
}

// next returns the deadline of the earliest timer, or 0 if there is none.
func (c *Clock) next() (deadline int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range c.timers {
		deadline = leader.Earliest(deadline, at)
	}
	return deadline
}

// reset stops all timers, resumes the clock, and advances it to real time if it has fallen behind
// while paused.
func (c *Clock) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.timers {
		t.real.Stop()
	}
	clear(c.timers)
	now := time.Now()
	c.base, c.since, c.paused = max(c.nowLocked(), now.UnixMilli()), now, false
}

// timer is a timer on a Clock.
type timer struct {
	clock *Clock
	real  *time.Timer // fires at the deadline, unless the clock is paused
	f     func()
}

// AfterFunc is like time.AfterFunc, on this clock.
func (c *Clock) AfterFunc(d time.Duration, f func()) agent.Timer {
	t := &timer{clock: c, f: f}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timers[t], t.real = c.nowLocked()+d.Milliseconds(), time.AfterFunc(d, t.fire)
	return t
}

func (t *timer) fire() {
	c := t.clock
	c.mu.Lock()
	deadline, active := c.timers[t]
	remaining := deadline - c.nowLocked()
	due := active && remaining <= 0
	if due {
		delete(c.timers, t)
	} else if active && !c.paused {
		t.real.Reset(time.Duration(remaining) * time.Millisecond)
	}
	c.mu.Unlock()
	if due {
		t.f()
	}
}

func (t *timer) Stop() bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	_, active := t.clock.timers[t]
	delete(t.clock.timers, t)
	t.real.Stop()
	return active
}

func (t *timer) Reset(d time.Duration) bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	_, active := t.clock.timers[t]
	t.clock.timers[t] = t.clock.nowLocked() + d.Milliseconds()
	t.real.Reset(d)
	return active
}
