package term

import (
	"strings"

	"github.com/clipperhouse/displaywidth"
)

// Width returns the number of terminal columns that a string occupies.
func Width(text string) int { return displaywidth.String(text) }

// Truncate shortens a string to the width, and ends it with an ellipsis if it does not fit.
func Truncate(text string, maxWidth int) string {
	return displaywidth.TruncateString(text, maxWidth, "…")
}

// Pad appends spaces to text until it has the given width.
func Pad(text string, width int) string {
	return text + strings.Repeat(" ", max(width-Width(text), 0))
}
