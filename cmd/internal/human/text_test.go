package human

import (
	"testing"
	"time"
)

func TestFormatElapsedAndSize(t *testing.T) {
	t.Parallel()
	for d, want := range map[time.Duration]string{
		-time.Second: "0ms", 143 * time.Millisecond: "143ms", 3200 * time.Millisecond: "3.2s",
		125 * time.Second: "2m05s", 62 * time.Minute: "1h02m", 76 * time.Hour: "3d04h",
	} {
		if got := FormatElapsed(d); got != want {
			t.Errorf("%s: %q, want %q", d, got, want)
		}
	}
	for n, want := range map[float64]string{0: "0 bytes", 1023: "1023 bytes", 1024: "1.0KiB", 5 << 20: "5.0MiB", 1 << 50: "1024.0TiB"} {
		if got := FormatSize(n); got != want {
			t.Errorf("%v: %q, want %q", n, got, want)
		}
	}
}
