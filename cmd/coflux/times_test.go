package main

import (
	"testing"
	"time"
)

// Scripts give --from a number that begins with 0 and grows.
func TestLogsFromAnyNumber(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_798_131_600_000)
	for text, want := range map[string]int64{"": 0, "0": 0, "1": 1, "1798131600000": 1_798_131_600_000, "1m": 1_798_131_540_000} {
		if got, err := logsFrom(text, now); err != nil || got != want {
			t.Errorf("--from %s: %d, %v", text, got, err)
		}
	}
}
