package agent

import "testing"

func TestZoneOffset(t *testing.T) {
	t.Parallel()
	for zone, hours := range map[string]int{"": 0, "UTC": 0, "Europe/Berlin": 1, "America/Vancouver": -7, "No/Where": 0} {
		if got := zoneOffset(zone, 1_800_000_000_000); got != hours*3600 { // in January 2027
			t.Errorf("%s: %d seconds, want %d hours", zone, got, hours)
		}
	}
}
