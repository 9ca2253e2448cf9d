package placement_test

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/google/go-cmp/cmp"
)

func TestParseRate(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]*state.Rate{
		"10/m": {Count: 10, Period: 60_000}, "1/s": {Count: 1, Period: 1000}, "100/15m": {Count: 100, Period: 900_000}, "5/d": {Count: 5, Period: 86_400_000},
		"10": nil, "/m": nil, "0/m": nil, "10/0m": nil, "10/w": nil, "10/32d": nil, "-1/m": nil, "1.5/s": nil, "10/m ": nil,
	} {
		r, err := core.ParseRate(text)
		if want == nil {
			if err == nil {
				t.Errorf("%q was accepted", text)
			}
			continue
		}
		if diff := cmp.Diff(want, r); diff != "" || err != nil || core.FormatRate(r) != text {
			t.Errorf("%q: %v %v, formatted as %q", text, diff, err, core.FormatRate(r))
		}
	}
}

// After any sequence of starts, the next one is allowed as soon as the rate limit permits, to
// within a hundredth of the period, and never earlier.
func TestRateLimitSlidingWindow(t *testing.T) {
	t.Parallel()
	r := &state.Rate{Count: 3, Period: 1000}
	s, now, times := &state.RecentStarts{}, int64(100_000), []int64{}
	for n := range 300 {
		now += int64(n * 7919 % 600)
		at := placement.NextAllowedStart(s, r, now)
		if at > 0 && at <= now {
			t.Fatalf("next allowed start is %d, which is not after %d", at, now)
		}
		if recent := len(times) >= 3 && times[len(times)-3] > now-1000; recent && at == 0 {
			t.Fatalf("a start is allowed at %d after %v", now, times[len(times)-3:])
		}
		now = max(now, at)
		if len(times) >= 3 && at > times[len(times)-3]+1000+10 {
			t.Fatalf("next allowed start is %d after starts at %v, which is too late", at, times[len(times)-3:])
		}
		s, times = placement.WithStart(s, r, now), append(times, now)
	}
	highRate := &state.Rate{Count: 10_000, Period: 1000}
	for n := range int64(10_000) {
		s = placement.WithStart(s, highRate, now+n/10)
	}
	if len(s.Counts) > placement.BucketsPerPeriod+1 {
		t.Errorf("the row has %d entries", len(s.Counts))
	}
}

func TestRates(t *testing.T) {
	t.Parallel()
	customer := rig.RateLimit("customer:{id}", 1, 60_000)
	customer.Params = []state.LimitParam{{Index: 0}}
	for name, c := range map[string]struct {
		limits    []state.DeclaredLimit
		arguments []int
		want      []int // immediately
		wantLater []int // after a minute
	}{
		"per target":               {[]state.DeclaredLimit{rig.RateLimit("api", 2, 60_000)}, []int{1, 2, 3, 4, 5}, []int{0, 1}, []int{0, 1, 2, 3}},
		"per argument":             {[]state.DeclaredLimit{customer}, []int{1, 1, 2, 1, 3}, []int{0, 2, 4}, []int{0, 1, 2, 4}},
		"lowest rate applies":      {[]state.DeclaredLimit{rig.RateLimit("api", 2, 60_000), rig.RateLimit("api", 60, 3_600_000)}, []int{1, 2, 3}, []int{0, 1, 2}, []int{0, 1, 2}},
		"with a concurrency limit": {[]state.DeclaredLimit{rig.RateLimit("api", 2, 60_000), {Name: "api", Max: 1}}, []int{1, 2, 3}, []int{0}, []int{0}},
		"longer period":            {[]state.DeclaredLimit{rig.RateLimit("api", 1, 120_000)}, []int{1, 2}, []int{0}, []int{0}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartWithLimits(9, c.limits...)
			startedAt := r.Now
			ids := r.CallWithInts(root, 1, c.arguments...)
			if diff := cmp.Diff(c.want, r.AssignedIndexes(ids)); diff != "" {
				t.Error("immediately:", diff)
			}
			if len(c.want) == len(ids) || name == "with a concurrency limit" {
				return
			}
			r.Drain()
			if r.Last.RecheckAt <= startedAt {
				t.Fatalf("the leader's next wakeup is at %d, now is %d", r.Last.RecheckAt, r.Now)
			}
			r.Now = startedAt + 59_000
			r.Step()
			if diff := cmp.Diff(c.want, r.AssignedIndexes(ids)); diff != "" {
				t.Error("after less than a minute:", diff)
			}
			r.Now = startedAt + 61_000
			r.Step()
			if diff := cmp.Diff(c.wantLater, r.AssignedIndexes(ids)); diff != "" {
				t.Error("after a minute:", diff)
			}
		})
	}
}

// A rate set by a user immediately overrides the rate in the code, and leaves the concurrency limit
// unchanged.
func TestSetRate(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartWithLimits(99, rig.RateLimit("api", 1, 3_600_000), state.DeclaredLimit{Name: "api", Max: 4})
	w := r.Execution(root).Workspace
	ids := r.CallWithInts(root, 1, 1, 2, 3, 4, 5, 6, 7, 8, 9)
	for _, c := range []struct {
		change settings.SetLimit
		want   int
	}{
		{settings.SetLimit{}, 1},
		{settings.SetLimit{Rate: &state.Rate{Count: 3, Period: 3_600_000}}, 3},
		{settings.SetLimit{Rate: &state.Rate{Count: 9, Period: 3_600_000}}, 4},
		{settings.SetLimit{Most: 20}, 9},
	} {
		if c.change.Rate != nil || c.change.Most > 0 {
			c.change.Workspace, c.change.Name = w, "api"
			r.OK(&c.change)
		}
		if got := len(r.AssignedIndexes(ids)); got != c.want {
			t.Errorf("%d have started after %+v, want %d", got, c.change, c.want)
		}
	}
	r.Refused(core.CodeBadRequest, &settings.SetLimit{Workspace: w, Name: "api", Rate: &state.Rate{Period: 1000}})
	r.Refused(core.CodeBadRequest, &settings.SetLimit{Workspace: w, Name: "api", Rate: &state.Rate{Count: 1, Period: 1}})
}

// Starts that are outside the window of every rate limit are deleted.
func TestOldStartsAreDeleted(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.CallWithInts(r.StartWithLimits(9, rig.RateLimit("api", 5, 1000)), 1, 1, 2)
	countRows := func() (n int) {
		for range r.Store.View().StartsByExpiry() {
			n++
		}
		return n
	}
	if countRows() != 1 {
		t.Errorf("%d rows, want one", countRows())
	}
	r.Now += 1001
	r.Step()
	if countRows() != 0 {
		t.Error(fmt.Sprint(countRows(), " rows are left after the period"))
	}
}
