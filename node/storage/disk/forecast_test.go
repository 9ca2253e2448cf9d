package disk

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestForecast(t *testing.T) {
	t.Parallel()
	const never = -1
	for name, c := range map[string]struct {
		used func(hours float64) float64 // GiB of 100
		from float64                     // the hour from which there is a forecast without interruption
	}{
		"idle":            {func(float64) float64 { return 99 }, never},
		"slow growth":     {func(h float64) float64 { return h / 10 }, never},
		"one burst":       {func(h float64) float64 { return h/100 + 45*min(max(h-100, 0), 2) }, never},
		"one long import": {func(h float64) float64 { return 4 * min(max(h-100, 0), 8) }, never},
		"daily clean-up":  {func(h float64) float64 { return h/100 + 2*math.Mod(h, 24) }, never},
		"temporary files": {func(h float64) float64 { return 30 * math.Mod(h, 3) }, never},
		"steady growth":   {func(h float64) float64 { return h }, 39},
		"a week ahead":    {func(h float64) float64 { return h / 4 }, 232.25},
		"nightly job":     {func(h float64) float64 { return 12 * math.Floor(h/24) }, 78},
		"fast leak":       {func(h float64) float64 { return 8 * h }, 6},
	} {
		var samples []sample
		for age := time.Duration(0); age < 10*day && c.used(age.Hours()) < 100; age += sampleInterval {
			current := sample{time.Unix(0, 0).Add(age), int64((100 - c.used(age.Hours())) * (1 << 30))}
			samples = append(samples, current)
			if got := forecast(samples, current, 0); (got != nil) != (c.from != never && age.Hours() >= c.from) {
				t.Errorf("%s: the forecast after %s is %+v", name, age, got)
				break
			}
		}
	}
}

func TestForecastSurvivesRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, start := t.TempDir(), time.Now()
		if err := os.WriteFile(filepath.Join(dir, samplesFile), []byte("[{corrupt"), 0o600); err != nil {
			t.Fatal(err)
		}
		run := func(duration time.Duration) *Disk {
			d := New("n", dir, 1<<30)
			d.Free = func() (int64, error) { return int64((17 - time.Since(start).Hours()) * (1 << 30)), nil }
			ctx, cancel := context.WithTimeout(t.Context(), duration)
			defer cancel()
			d.Watch(ctx)
			return d
		}
		run(6 * time.Hour)
		d := run(0)
		const want = "will be full in about 10 hours: it has 10.0GiB left, and has been filling at 24.0GiB per day"
		if got := d.Forecast(); got == nil || got.Text != want {
			t.Errorf("got %+v, want %q", got, want)
		}
		d.Free = func() (int64, error) { return 17 << 30, nil }
		if got := d.Forecast(); got != nil {
			t.Errorf("after space was freed, got %+v", got)
		}
	})
}
