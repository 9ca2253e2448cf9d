package agent

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
)

// seriesRecorder records the entries and warnings that series emit.
type seriesRecorder struct {
	mu    sync.Mutex // guards lines
	lines []string
}

func (k *seriesRecorder) add(format string, args ...any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.lines = append(k.lines, fmt.Sprintf(format, args...))
}

func (k *seriesRecorder) series() *series {
	return newSeries(func(m journal.Metric) {
		if m.Definition != nil {
			k.add("%s is %s", m.Key, m.Definition)
			return
		}
		k.add("%s %v at %v", m.Key, m.Value, m.At)
	}, func(_, key string) { k.add("warning %s", key) })
}

func (k *seriesRecorder) check(t *testing.T, want ...string) {
	t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	if diff := cmp.Diff(want, k.lines); diff != "" {
		t.Error(diff)
	}
	k.lines = nil
}

func number(x float64) *float64 { return &x }

// The first point is sent immediately. Within a window only the latest point is kept, and is sent
// when the window ends. Pending points are flushed when the execution ends.
func TestPointsAreThrottled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := &seriesRecorder{}
		s := k.series()
		s.define("slow", protocol.MetricDefinition{Throttle: number(2)})
		s.define("slow", protocol.MetricDefinition{Progress: true}) // the first one wins
		s.define("unthrottled", protocol.MetricDefinition{Progress: true, Upper: number(3)})
		k.check(t, `slow is {"group":null,"groupUnits":null,"groupLower":null,"groupUpper":null,"scale":null,"units":null,"progress":false,"lower":null,"upper":null}`,
			`unthrottled is {"group":null,"groupUnits":null,"groupLower":null,"groupUpper":null,"scale":null,"units":null,"progress":true,"lower":null,"upper":3}`)
		for i := range 3 {
			s.record("slow", float64(i), nil)
			s.record("unthrottled", float64(i), nil)
			s.record("undefined", float64(i), nil)
		}
		k.check(t, "slow 0 at 0", "unthrottled 0 at 0", "undefined 0 at 0", "unthrottled 1 at 0", "unthrottled 2 at 0")
		time.Sleep(101 * time.Millisecond)
		k.check(t, "undefined 2 at 0")
		time.Sleep(400 * time.Millisecond)
		k.check(t, "slow 2 at 0")
		s.record("slow", 7, nil)
		s.end()
		s.record("slow", 8, nil)
		k.check(t, "slow 7 at 0.501")
		time.Sleep(time.Second)
		k.check(t)
	})
}

// The first point determines whether x is the time or explicit. Explicit values must increase.
func TestPointXValues(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := &seriesRecorder{}
		s := k.series()
		for _, key := range []string{"explicit", "timed"} {
			s.define(key, protocol.MetricDefinition{})
		}
		k.lines = nil
		for _, at := range []float64{5, 5, 4, 6} {
			s.record("explicit", 1, number(at))
		}
		time.Sleep(2 * time.Second)
		s.record("explicit", 2, nil)
		s.record("explicit", 3, number(99))
		k.check(t, "explicit 1 at 5", "warning explicit", "explicit 1 at 6", "explicit 2 at 2", "explicit 3 at 2")
		s.record("timed", 1, nil)
		s.record("timed", 2, number(50))
		s.record("timed", 3, number(60))
		k.check(t, "timed 1 at 2", "warning timed", "timed 2 at 2", "timed 3 at 2")
		s.end()
	})
}

func TestTooManyMetricsAreDropped(t *testing.T) {
	t.Parallel()
	k := &seriesRecorder{}
	s := k.series()
	for i := range maxSeries + 3 {
		s.record(fmt.Sprint(i), 1, nil)
	}
	if len(k.lines) != maxSeries+1 || k.lines[maxSeries] != fmt.Sprint("warning ", maxSeries) {
		t.Errorf("got %d lines, ending with %q", len(k.lines), k.lines[len(k.lines)-1])
	}
	s.end()
}

func TestOnlyThePointThatCompletesAProgressBarSkipsTheThrottle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := &seriesRecorder{}
		s := k.series()
		s.define("bar", protocol.MetricDefinition{Progress: true, Upper: number(2), Throttle: number(1)})
		k.lines = nil
		for i := range 5 {
			s.record("bar", float64(i), nil)
		}
		k.check(t, "bar 0 at 0", "bar 2 at 0")
		time.Sleep(3 * time.Second)
		k.check(t, "bar 4 at 0")
	})
}
