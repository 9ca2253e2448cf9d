package disk

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

const (
	day = 24 * time.Hour
	// sampleInterval is how often free space is recorded, and sampleRetention for how long.
	sampleInterval, sampleRetention = 15 * time.Minute, 4 * day
	// samplesFile keeps the samples in the data directory across restarts.
	samplesFile = "disk-samples.json"
	// trendPeriods is the number of consecutive periods in which free space must shrink. A burst
	// that is shorter than a period affects at most two.
	trendPeriods = 3
)

// timescales lists the lengths of the periods that are compared, and how far each is extrapolated.
var timescales = []struct{ period, horizon time.Duration }{
	{2 * time.Hour, 12 * time.Hour}, // a fast leak
	{13 * time.Hour, 7 * day},       // steady growth; two periods include any daily clean-up
	{26 * time.Hour, 7 * day},       // a daily job, even if it is sometimes late
}

type sample struct {
	At   time.Time `json:"at"`
	Free int64     `json:"free"`
}

// Watch records the free space for Forecast until ctx is done.
func (d *Disk) Watch(ctx context.Context) {
	path := filepath.Join(d.dir, samplesFile)
	var samples []sample
	if data, err := os.ReadFile(path); err == nil && json.Unmarshal(data, &samples) != nil {
		samples = nil
	}
	for ok := true; ok; ok = clock.Sleep(ctx, sampleInterval) {
		current, err := d.measure()
		if err != nil {
			continue
		}
		// Samples from the future remain after the clock is corrected.
		samples = append(slices.DeleteFunc(samples, func(s sample) bool {
			return !s.At.Before(current.At) || current.At.Sub(s.At) > sampleRetention
		}), current)
		if forecast(samples, current, d.Reserve) != nil {
			d.trend.Store(new(slices.Clone(samples)))
		} else {
			d.trend.Store(nil)
		}
		if data, err := json.Marshal(samples); err == nil && len(samples) > 1 {
			_ = atomicfile.Write(path, data, atomicfile.Options{}) // the next sample retries
		}
	}
}

func (d *Disk) measure() (sample, error) {
	free, err := d.Free()
	return sample{time.Now().UTC().Truncate(sampleInterval), free}, err
}

// Forecast returns when the disk will be full, or nil if that is more than a week away or has
// already happened. Freeing space takes effect immediately.
func (d *Disk) Forecast() *apitype.DiskForecast {
	samples := d.trend.Load()
	if samples == nil {
		return nil
	}
	current, err := d.measure()
	if err != nil {
		return nil
	}
	return forecast(*samples, current, d.Reserve)
}

func forecast(samples []sample, current sample, reserve int64) *apitype.DiskForecast {
	available, rate := float64(current.Free-reserve), 0.0 // rate is in bytes per hour
	for _, scale := range timescales {
		if r := float64(sustainedGrowth(samples, current, scale.period)) / scale.period.Hours(); r*scale.horizon.Hours() > available {
			rate = max(rate, r)
		}
	}
	if available < 0 || rate == 0 {
		return nil
	}
	left := time.Duration(available / rate * float64(time.Hour))
	return &apitype.DiskForecast{BytesPerDay: int64(24 * rate), FullInMs: left.Milliseconds(),
		Text: fmt.Sprintf("will be full %s: it has %s left, and has been filling at %s per day", formatTimeLeft(left), bytesize.Format(available), bytesize.Format(24*rate))}
}

// sustainedGrowth returns the smallest loss of free space in the latest periods, or 0 if one has no
// loss or no samples. It compares their highest free space, which ignores temporary files.
func sustainedGrowth(samples []sample, current sample, period time.Duration) int64 {
	if len(samples) == 0 || current.At.Sub(samples[0].At) < trendPeriods*period {
		return 0
	}
	var peaks [trendPeriods]int64 // newest first
	for _, s := range samples {
		if age := current.At.Sub(s.At); age > 0 && age <= trendPeriods*period {
			i := (age - 1) / period
			peaks[i] = max(peaks[i], s.Free)
		}
	}
	growth := peaks[0] - current.Free
	for i := 1; i < trendPeriods; i++ {
		growth = min(growth, peaks[i]-peaks[i-1])
	}
	return max(growth, 0)
}

func formatTimeLeft(d time.Duration) string {
	switch {
	case d < 2*time.Hour:
		return "within 2 hours"
	case d < 2*day:
		return fmt.Sprintf("in about %.0f hours", d.Hours())
	}
	return fmt.Sprintf("in about %.0f days", d.Hours()/24)
}
