// Package durations formats durations for messages.
package durations

import (
	"strconv"
	"strings"
	"time"
)

// Format formats milliseconds as a human-readable duration.
func Format(ms int64) string {
	const day = 24 * 60 * 60 * 1000
	if ms >= 2*day {
		return strconv.FormatInt(ms/day, 10) + " days"
	}
	text := (time.Duration(ms) * time.Millisecond).String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = strings.TrimSuffix(text, zero[1:])
		}
	}
	return text
}
