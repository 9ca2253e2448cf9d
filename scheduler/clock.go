package scheduler

import "time"

const (
	// minLeadDuration is how long the voters' clocks must be ahead of log time before log time
	// jumps forward to match them.
	minLeadDuration = time.Minute
	// minLagDuration is how long log time must be at least minClockLag ahead of the voters' clocks
	// before it is set back.
	minLagDuration, minClockLag = 2 * time.Minute, time.Minute
	// While log time is ahead of the voters' clocks, it runs slower by 1/slewDivisor.
	slewDivisor = 10
)

// Clock keeps log time on the leader (RULES.md 4). It follows the monotonic clock, and the voters'
// wall clocks correct it: once at the start, forward only after they have been ahead for a minute,
// and backward by running 10% slower. If slowing down would take too long, the leader sets the
// clock back.
type Clock struct {
	nanos     int64
	ahead     time.Duration // lead over the voters' clocks; the clock runs slower until this is zero
	lead      time.Duration // the smallest lead of the voters' clocks since leadSince; 0 if they were not ahead
	leadSince int64         // log time, nanoseconds

	lag      time.Duration // the smallest lead of log time since lagSince; 0 if it was insignificant
	lagSince int64         // log time, nanoseconds
}

// NewClock returns a Clock that continues from last, the log time of the latest entry in
// milliseconds, or from the voters' time if that is later, since the mesh may have been down for
// days.
func NewClock(last int64, voters time.Time) *Clock {
	return &Clock{nanos: max(last*int64(time.Millisecond), voters.UnixNano())}
}

// Advance moves the clock by the monotonic time since the last call and returns log time in
// milliseconds.
func (c *Clock) Advance(elapsed time.Duration) int64 {
	elapsed = max(elapsed, 0)
	slew := min(elapsed/slewDivisor, c.ahead)
	c.ahead -= slew
	c.nanos += int64(elapsed - slew)
	return c.nanos / int64(time.Millisecond)
}

// Observe compares the clock, which must just have been advanced, with the voters' time. The clock
// jumps forward by the smallest lead observed over a minute, so a wall clock that is wrong for a
// few seconds has no effect.
//
// A majority of the voters' clocks are at or after lowerBound, and a majority are at or before
// upperBound. Log time is set back only if a majority shows that it is ahead.
func (c *Clock) Observe(lowerBound, upperBound time.Time) {
	lead, lag := time.Duration(lowerBound.UnixNano()-c.nanos), time.Duration(c.nanos-upperBound.UnixNano())
	switch {
	case lag < minClockLag:
		c.lag = 0
	case c.lag == 0:
		c.lag, c.lagSince = lag, c.nanos
	default:
		c.lag = min(c.lag, lag)
	}
	c.ahead = max(-lead, 0)
	switch {
	case lead <= 0:
		c.lead = 0
	case c.lead == 0:
		c.lead, c.leadSince = lead, c.nanos
	default:
		c.lead = min(c.lead, lead)
		if c.nanos-c.leadSince >= int64(minLeadDuration) {
			c.nanos += int64(c.lead)
			c.lead = 0
		}
	}
}

// Lag returns how far log time is ahead of the voters' clocks, if it has been ahead for long enough
// to be set back, and otherwise 0.
func (c *Clock) Lag() time.Duration {
	if c.lag > 0 && c.nanos-c.lagSince >= int64(minLagDuration) {
		return c.lag.Truncate(time.Millisecond)
	}
	return 0
}

// Rewind sets the clock back after a Rewind request has prepared the state. If lag is 0, it
// only restarts the waiting period.
func (c *Clock) Rewind(lag time.Duration) {
	c.nanos -= int64(lag)
	c.lag, c.ahead = 0, max(c.ahead-lag, 0)
}
