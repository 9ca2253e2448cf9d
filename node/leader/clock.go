package leader

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/scheduler"
)

// clockCheckInterval is how often log time is compared with the voters' clocks.
const clockCheckInterval = 5 * time.Second

// logClock provides log time to a leader's goroutines.
type logClock struct {
	sinceBoot func() time.Duration // time since boot

	mu          sync.Mutex // guards the next two fields
	clock       *scheduler.Clock
	lastAdvance time.Duration // time since boot at the last advance
}

func newLogClock(last int64, voters time.Time, sinceBoot func() time.Duration) *logClock {
	return &logClock{sinceBoot: sinceBoot, clock: scheduler.NewClock(last, voters), lastAdvance: sinceBoot()}
}

// Now returns the log time in milliseconds.
func (c *logClock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.advance()
}

// advance is like Now, but the caller must hold mu.
func (c *logClock) advance() int64 {
	at := c.sinceBoot()
	elapsed := at - c.lastAdvance
	c.lastAdvance = at
	return c.clock.Advance(elapsed)
}

func (c *logClock) observe(voters consensus.Clocks) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	c.clock.Observe(voters.Reached, voters.NotPassed)
}

// lag returns how far log time must be rewound, or 0 if it is correct or nearly so.
func (c *logClock) lag() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clock.Lag()
}

func (c *logClock) rewind(lag time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock.Rewind(lag)
}

// rewindLogTime sets log time back. Adjusting the state may take several entries, and the change
// takes effect with the last one.
func (l *leader) rewindLogTime(lag time.Duration) error {
	now := l.LogTime()
	target, scratch := now-lag.Milliseconds(), l.Store.Scratch()
	complete, err := false, error(nil)
	if panicErr := panics.Call(l.Log, "rewinding log time", func() { complete, err = scheduler.Rewind(scratch, now, target, l.random) }); panicErr != nil {
		err = panicErr
	}
	if err != nil { // pending decisions must not wait for this
		l.Log.Warn("mesh time is ahead of the machines' clocks and could not be set back; will retry in a few minutes", "error", err)
		l.Time.rewind(0)
		return nil
	}
	entry := scratch.Entry(now)
	if complete {
		entry.Time = target
	}
	data, err := entry.Encode()
	if err == nil {
		err = l.Host.Propose(l.ctx, data)
	}
	if err != nil && l.Host.Barrier(l.ctx) != nil || l.Store.Index() != entry.Base+1 {
		return err // the next iteration of the leader's loop retries
	}
	if complete {
		l.Time.rewind(lag)
		l.Log.Warn("mesh time was ahead of the machines' clocks and has been set back", "by", lag.Round(time.Second))
	}
	return nil
}

// LogTime returns the current log time in milliseconds.
func (l *leader) LogTime() int64 {
	if l.TestClock != nil {
		return l.TestClock()
	}
	return l.Time.Now()
}

// checkClocks compares log time with the voters' clocks.
func (l *leader) checkClocks() {
	if voters, err := l.Host.VotersTime(l.ctx); err == nil {
		l.Time.observe(voters)
		if l.Time.lag() > 0 {
			l.kick()
		}
		l.wakeUp() // timers may be due now
	}
}
