package scheduler

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// periods lists the units of rates, longest first, with their lengths in milliseconds.
var periods = []struct {
	letter, word string
	ms           int64
}{{"d", "day", 86_400_000}, {"h", "hour", 3_600_000}, {"m", "minute", 60_000}, {"s", "second", 1000}}

// ratePattern matches a rate such as 10/m or 100/15m.
var ratePattern = regexp.MustCompile(`^([1-9][0-9]{0,6})/([1-9][0-9]{0,4})?([smhd])$`)

// maxPeriod is the longest period of a rate, in milliseconds.
const maxPeriod = 31 * 86_400_000

// ParseRate parses a rate such as 10/m.
func ParseRate(text string) (*state.Rate, error) {
	parts := ratePattern.FindStringSubmatch(text)
	if parts == nil {
		return nil, refuse(CodeBadRequest, "%q is not a valid rate: use a count and a period, such as 10/m or 100/15m. The units are s, m, h and d", text)
	}
	r := &state.Rate{}
	r.Count, _ = strconv.Atoi(parts[1])
	n, _ := strconv.ParseInt(cmp.Or(parts[2], "1"), 10, 64)
	for _, p := range periods {
		if p.letter == parts[3] {
			r.Period = n * p.ms
		}
	}
	return r, CheckRate(r)
}

// CheckRate returns an error if a rate is invalid. A nil rate means no rate limit and is valid.
func CheckRate(r *state.Rate) error {
	switch {
	case r == nil:
	case r.Count < 1:
		return refuse(CodeBadRequest, "a rate must allow at least one start: to stop all starts, set the limit to 0")
	case r.Period < 1000 || r.Period > maxPeriod:
		return refuse(CodeBadRequest, "a rate's period must be between one second and 31 days")
	}
	return nil
}

// FormatRate formats a rate in the syntax that ParseRate accepts. It returns "" for nil.
func FormatRate(r *state.Rate) string {
	if r == nil {
		return ""
	}
	n, letter, _ := splitPeriod(r)
	if n == 1 {
		return fmt.Sprintf("%d/%s", r.Count, letter)
	}
	return fmt.Sprintf("%d/%d%s", r.Count, n, letter)
}

func splitPeriod(r *state.Rate) (n int64, letter, word string) {
	for _, p := range periods {
		if n = r.Period / p.ms; r.Period%p.ms == 0 {
			return n, p.letter, p.word
		}
	}
	return n, "s", "second"
}

func sameRate(a, b *state.Rate) bool { return a == b || a != nil && b != nil && *a == *b }

// slower reports whether rate a allows fewer starts than b: on average or, if that is equal, in a
// burst.
func slower(a, b *state.Rate) bool {
	return cmp.Or(cmp.Compare(int64(a.Count)*b.Period, int64(b.Count)*a.Period), cmp.Compare(a.Count, b.Count)) < 0
}

// nextAllowedStart returns the log time from which another execution may start, or 0 if one may
// start now.
func nextAllowedStart(s *state.RecentStarts, r *state.Rate, now int64) int64 {
	if s == nil || r == nil {
		return 0
	}
	pausedUntil := s.PausedUntil
	if pausedUntil <= now {
		pausedUntil = 0
	}
	remaining := r.Count
	for _, c := range slices.Backward(s.Counts) {
		if c.At <= now-r.Period {
			break
		}
		if remaining -= c.N; remaining <= 0 {
			return max(c.At+r.Period, pausedUntil)
		}
	}
	return pausedUntil
}

// bucketsPerPeriod keeps the row of a rate limit small regardless of the rate. All starts in a
// bucket, which spans one hundredth of the period, are counted at the time of the bucket's last
// start.
const bucketsPerPeriod = 100

// withStart returns a copy of s with one more start, and without the starts older than the rate's
// period.
func withStart(s *state.RecentStarts, r *state.Rate, now int64) *state.RecentStarts {
	next := *s
	next.Counts = slices.DeleteFunc(slices.Clone(s.Counts), func(c state.StartCount) bool { return c.At <= now-r.Period })
	next.Until = now + r.Period
	bucketWidth, last := max(r.Period/bucketsPerPeriod, 1), len(next.Counts)-1
	if last >= 0 && next.Counts[last].At/bucketWidth == now/bucketWidth {
		next.Counts[last] = state.StartCount{At: now, N: next.Counts[last].N + 1}
	} else {
		next.Counts = append(next.Counts, state.StartCount{At: now, N: 1})
	}
	return &next
}

// start returns the rows that record another start for each name that has a rate limit.
func (l *Limits) start(workspace string, names []string) (rows []*state.RecentStarts) {
	for _, name := range names {
		if rate := l.Bound(workspace, name).Rate; rate != nil {
			rows = append(rows, withStart(cmp.Or(l.recentStarts(workspace, name), &state.RecentStarts{Workspace: workspace, Name: name}), rate, l.now))
		}
	}
	return rows
}

func (l *Limits) recentStarts(workspace, name string) *state.RecentStarts {
	key := limitKey{workspace, name}
	if _, cached := l.starts[key]; !cached {
		l.starts[key] = l.view.Starts(workspace, name)
	}
	return l.starts[key]
}

// NextStart returns the log time from which the named rate limit allows another start, or 0 if it
// allows one now.
func (l *Limits) NextStart(workspace, name string) int64 {
	return nextAllowedStart(l.recentStarts(workspace, name), l.Bound(workspace, name).Rate, l.now)
}

func nextStartsExpiry(v *state.View) int64 {
	for s := range v.StartsByExpiry() {
		return s.Until
	}
	return 0
}

// expireStarts deletes the start records that have left the window of their rate limit.
func (d *decision) expireStarts() {
	n := 0
	for s := range d.StartsByExpiry() {
		if s.Until > d.now || n == maxPlace {
			break
		}
		d.Delete(s)
		n++
	}
}

// maxCounted is the maximum number of executions counted as waiting for a rate limit.
const maxCounted = 10_000

// countWaiting counts the executions that wait for the named limit, up to maxCounted.
func (l *Limits) countWaiting(workspace, name string) (n int) {
	for c, declared := range l.Targets() {
		if c.Workspace != workspace || !slices.ContainsFunc(declared, func(d state.DeclaredLimit) bool { return Covers(d.Name, name) }) {
			continue
		}
		for _, blockedBy := range []string{"", name} {
			for class := range l.view.ClassesBlockedBy(c, blockedBy) {
				for e := range l.view.Queue(class) {
					if n == maxCounted {
						return n
					}
					if slices.Contains(l.NamesFor(e), name) {
						n++
					}
				}
			}
		}
	}
	return n
}

// describeStarts describes when the next execution that waits for a rate limit will start, and when
// the last one will if nothing else delays them.
func (ex *QueueExplainer) describeStarts(workspace, name string) string {
	key := limitKey{workspace, name}
	if text, cached := ex.startEstimates[key]; cached {
		return text
	}
	l := ex.limits
	rate, s, at := l.Bound(workspace, name).Rate, l.recentStarts(workspace, name), l.now
	text := formatUTCTime(nextAllowedStart(s, rate, at))
	if n := l.countWaiting(workspace, name); n > 1 && n < maxCounted {
		for range n {
			at = max(at, nextAllowedStart(s, rate, at))
			s = withStart(s, rate, at)
		}
		text += fmt.Sprintf(", and the last of the %d waiting executions at about %s", n, formatUTCTime(at))
	}
	ex.startEstimates[key] = text
	return text
}

func formatUTCTime(ms int64) string {
	return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05 UTC")
}
