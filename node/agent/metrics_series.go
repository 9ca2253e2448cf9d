package agent

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

const (
	// maxSeries is the maximum number of metrics per execution.
	maxSeries = 1000
	// defaultThrottle is the rate limit, in points per second, of a metric that was never defined.
	defaultThrottle = 10
)

// series holds the metrics of one execution. emit receives the points that are not dropped.
type series struct {
	start time.Time
	emit  func(journal.Metric) // may block to apply backpressure
	warn  func(text, key string)

	mu    sync.Mutex // guards the fields below
	byKey map[string]*metricSeries
	full  bool // maxSeries was reached, and that was logged
	ended bool
}

// metricSeries is the state of one metric.
type metricSeries struct {
	defined     bool
	window      time.Duration // minimum interval between points; 0 = none
	nextAllowed time.Time     // when the next point may be sent
	pending     *journal.Metric
	timer       *time.Timer // runs while pending is set
	total       *float64    // the upper bound of a progress bar, until a point reaches it

	recorded  bool
	timeBased bool    // x is the time since the start
	last      float64 // the last explicit x
	warned    bool
}

func newSeries(emit func(journal.Metric), warn func(text, key string)) *series {
	return &series{start: time.Now(), emit: emit, warn: warn, byKey: map[string]*metricSeries{}}
}

// getLocked finds or creates a series. It returns nil if there are too many.
func (s *series) getLocked(key string) *metricSeries {
	metric := s.byKey[key]
	if metric == nil && len(s.byKey) < maxSeries {
		metric = &metricSeries{window: time.Second / defaultThrottle}
		s.byKey[key] = metric
	}
	if metric == nil && !s.full {
		s.full = true
		s.warn(fmt.Sprintf("an execution recorded more than %d metrics: the rest are dropped. Keep IDs out of their keys", maxSeries), key)
	}
	return metric
}

// define sets how a metric is displayed. The first definition wins.
func (s *series) define(key string, d protocol.MetricDefinition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	metric := s.getLocked(key)
	if metric == nil || metric.defined || s.ended {
		return
	}
	metric.defined, metric.window = true, 0
	if d.Throttle != nil && *d.Throttle > 0 {
		metric.window = time.Duration(float64(time.Second) / *d.Throttle)
	}
	if d.Progress {
		metric.total = d.Upper
	}
	data, err := json.Marshal(apitype.MetricDefinition{Group: d.Group, GroupUnits: d.GroupUnits, GroupLower: d.GroupLower, GroupUpper: d.GroupUpper,
		Scale: d.Scale, Units: d.Units, Progress: d.Progress, Lower: d.Lower, Upper: d.Upper}) // same form as in the run document
	if err == nil { // cannot fail: only strings and numbers
		s.emit(journal.Metric{Key: key, Definition: data})
	}
}

// record adds a point. Within a window, only the latest point is kept, and it is sent when the
// window closes. The point that completes a progress bar is sent at once, so that it precedes the
// points of whatever runs next.
func (s *series) record(key string, value float64, at *float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	metric := s.getLocked(key)
	if metric == nil || s.ended {
		return
	}
	now := time.Now()
	x, ok := metric.position(now.Sub(s.start).Seconds(), at)
	if !ok && !metric.warned || at != nil && metric.timeBased && !metric.warned {
		metric.warned = true
		s.warn("metric points are not in sequence: out-of-order points are dropped or positioned by time", key)
	}
	if !ok {
		return
	}
	p := journal.Metric{Key: key, Value: value, At: x}
	switch {
	case metric.total != nil && value >= *metric.total:
		metric.total, metric.pending = nil, &p
		s.flushLocked(metric)
	case metric.pending != nil:
		*metric.pending = p
	case now.Before(metric.nextAllowed):
		metric.pending = &p
		metric.timer = time.AfterFunc(metric.nextAllowed.Sub(now), func() { s.flush(metric) })
	default:
		metric.nextAllowed = now.Add(metric.window)
		s.emit(p)
	}
}

// position returns the x of a point. The first point determines whether x is the elapsed time or
// explicit. Explicit values must increase, and ok is false for one that does not.
func (m *metricSeries) position(elapsed float64, at *float64) (x float64, ok bool) {
	first := !m.recorded
	m.recorded = true
	if at == nil || m.timeBased {
		m.timeBased = true
		return elapsed, true
	}
	if !first && *at <= m.last {
		return 0, false
	}
	m.last = *at
	return *at, true
}

// flush sends the point that was waiting for the end of its window.
func (s *series) flush(metric *metricSeries) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushLocked(metric)
}

func (s *series) flushLocked(metric *metricSeries) {
	if metric.pending == nil {
		return
	}
	p := *metric.pending
	metric.pending = nil
	metric.nextAllowed = time.Now().Add(metric.window)
	s.emit(p)
}

// end sends the pending points when the execution has finished.
func (s *series) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	for _, metric := range s.byKey {
		if metric.timer != nil {
			metric.timer.Stop()
		}
		s.flushLocked(metric)
	}
}
