package machine

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestUsageOverLastHour(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, start, later := New("/"), time.Now(), 90*sampleInterval
		m.read = func() (sample, error) { // one of two CPUs is half busy, and later both are busy
			elapsed := time.Since(start)
			return sample{at: time.Now(), busy: min(elapsed, later).Seconds()/2 + 2*max(elapsed-later, 0).Seconds(), all: 2 * elapsed.Seconds(), used: 30, total: 120}, nil
		}
		if m.Usage() != nil {
			t.Error("usage is available before the first sample")
		}
		ctx, cancel := context.WithCancel(t.Context())
		go m.Watch(ctx)
		time.Sleep(later)
		synctest.Wait()
		time.Sleep(10 * time.Second)
		u := m.Usage()
		if len(u.CPU) != maxSamples || u.CPU[0] != 25 || u.CPU[maxSamples-1] != 100 || !slices.Equal(slices.Compact(slices.Clone(u.Memory)), []int{25}) {
			t.Errorf("%+v", u)
		}
		if u.MemoryUsed != 30 || u.DiskTotal < u.DiskUsed || u.DiskTotal == 0 {
			t.Errorf("%+v", u)
		}
		cancel()
	})
}

// The kernel reports the values that New expects.
func TestReadSampleOnHost(t *testing.T) {
	t.Parallel()
	got, err := readSample()
	if err != nil || got.total <= 0 || got.used <= 0 || got.used > got.total || got.busy <= 0 || got.busy >= got.all {
		t.Errorf("%+v, %v", got, err)
	}
}
