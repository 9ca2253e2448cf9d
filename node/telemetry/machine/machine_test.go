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
		m, start, firstPhase := New("/"), time.Now(), 90*sampleInterval
		m.read = func() (sample, error) { // one of two CPUs is half busy, and later both are busy
			elapsed := time.Since(start)
			return sample{at: time.Now(), cpuBusy: min(elapsed, firstPhase).Seconds()/2 + 2*max(elapsed-firstPhase, 0).Seconds(), cpuTotal: 2 * elapsed.Seconds(), memUsed: 30, memTotal: 120}, nil
		}
		if m.Usage() != nil {
			t.Error("usage is available before the first sample")
		}
		ctx, cancel := context.WithCancel(t.Context())
		go m.Watch(ctx)
		time.Sleep(firstPhase)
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
