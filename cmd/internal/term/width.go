package term

import (
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// Width returns the number of terminal columns that a string occupies.
func Width(text string) (n int) {
	for _, r := range text {
		n += runeWidth(r)
	}
	return n
}

func runeWidth(r rune) int {
	if r < 0x300 {
		return 1
	}
	if unicode.In(r, unicode.Mn, unicode.Me) {
		return 0
	}
	if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}
	return 1
}

// Truncate returns the longest prefix of a string that fits the width.
func Truncate(text string, maxWidth int) string {
	if Width(text) <= maxWidth {
		return text
	}
	for i, r := range text {
		if maxWidth -= runeWidth(r); maxWidth < 1 {
			return text[:i] + "…"
		}
	}
	return text
}

// Pad appends spaces to text until it has the given width.
func Pad(text string, width int) string {
	return text + strings.Repeat(" ", max(width-Width(text), 0))
}
