package logstore

import (
	"testing"
	"time"
)

func TestTypicalAppendLatency(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		latencies []time.Duration // the latest appends, after 20 that took 2 ms
		want      time.Duration
	}{
		"fast":                          {nil, 2 * ms},
		"one slow append":               {[]time.Duration{3000 * ms}, 2 * ms},
		"two slow appends":              {[]time.Duration{3000 * ms, 3000 * ms}, 2 * ms},
		"a very slow disk":              {[]time.Duration{3000 * ms, 900 * ms, 3000 * ms}, 900 * ms},
		"the disk has recovered":        {[]time.Duration{3000 * ms, 3000 * ms, 3000 * ms, ms}, 2 * ms},
		"three moderately slow appends": {[]time.Duration{200 * ms, 200 * ms, 200 * ms}, 2 * ms},
	} {
		var a appendLatencies
		for range 20 {
			a.record(2 * ms)
		}
		for _, latency := range tt.latencies {
			a.record(latency)
		}
		if got, _ := a.typical(); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
	var fresh appendLatencies
	fresh.record(3 * time.Second)
	if got, count := fresh.typical(); got != 0 || count != 1 {
		t.Errorf("after one append: %v, %d", got, count)
	}
}

func TestSlowestAppend(t *testing.T) {
	t.Parallel()
	var s Store
	s.appends.record(time.Second)
	for range recentAppends {
		if got := s.SlowestAppend(); got != time.Second {
			t.Fatalf("after a slow append: %v", got)
		}
		s.appends.record(time.Millisecond)
	}
	if got := s.SlowestAppend(); got != time.Millisecond {
		t.Errorf("after the disk has recovered: %v", got)
	}
	start := time.Now().Add(-time.Minute)
	s.writingSince.Store(&start)
	if got := s.SlowestAppend(); got < time.Minute {
		t.Errorf("while a write hangs: %v", got)
	}
}
