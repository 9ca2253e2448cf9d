package state

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/text/durations"
)

func TestParseAndFormatDuration(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int64{"90d": 7_776_000_000, "1.5d": 129_600_000, "1d12h": 129_600_000, "36h": 129_600_000, "5m": 300_000, "30s": 30_000, "0s": 0} {
		if got, err := human.ParseDuration(text); err != nil || got != want {
			t.Errorf("ParseDuration(%s) = %d ms, want %d (%v)", text, got, want, err)
		}
	}
	for _, bad := range []string{"", "d", "-1d", "x", "5", "-5s"} {
		if got, err := human.ParseDuration(bad); err == nil {
			t.Errorf("invalid duration %q parsed as %d", bad, got)
		}
	}
	for ms, want := range map[int64]string{7_776_000_000: "90 days", 129_600_000: "36h", 300_000: "5m", 1000: "1s", 90_000: "1m30s", 5_400_000: "1h30m"} {
		if got := durations.Format(ms); got != want {
			t.Errorf("durations.Format(%d) = %q, want %q", ms, got, want)
		}
	}
}
