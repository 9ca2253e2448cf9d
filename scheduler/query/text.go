package query

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// FailureReason returns a one-line description of why a run failed.
func FailureReason(r *state.Result) string {
	text := r.Reason
	if r.Error != nil {
		text = r.Error.Summary()
	}
	if text == "" {
		text = r.Type.String()
	}
	return TruncateLine(text)
}

// TruncateLine returns the first line of text, truncated to 300 characters.
func TruncateLine(text string) string {
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n")
	if runes := []rune(text); len(runes) > 300 {
		text = string(runes[:299]) + "…"
	}
	return text
}

func FormatUTCTime(ms int64) string {
	return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05 UTC")
}

// FormatCounts formats names with their counts, as in "fetch (3 times), mail".
func FormatCounts(counts map[string]int) string {
	const maxListed = 20
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if len(parts) == maxListed {
			return strings.Join(parts, ", ") + " and " + strconv.Itoa(len(counts)-maxListed) + " more"
		}
		if counts[name] > 1 {
			name += " (" + strconv.Itoa(counts[name]) + " times)"
		}
		parts = append(parts, name)
	}
	return strings.Join(parts, ", ")
}
