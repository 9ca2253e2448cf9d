// Package truncate shortens strings. Each function leaves a string unchanged if it is within the
// limit. [Bytes] and [Runes] add the suffix beyond the limit; [FitBytes] and [FitRunes] count it
// toward the limit, and return only the suffix if nothing else fits.
package truncate

import (
	"strings"
	"unicode/utf8"
)

// Bytes truncates s to n bytes and appends suffix. It drops invalid UTF-8 from the truncated
// string, including a rune that the cut would split.
func Bytes(s string, n int, suffix string) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n], "") + suffix
}

// Runes truncates s to n runes and appends suffix.
func Runes(s string, n int, suffix string) string {
	for i := range s {
		if n--; n < 0 {
			return s[:i] + suffix
		}
	}
	return s
}

// FitBytes truncates s at a rune boundary to at most n bytes, including suffix.
func FitBytes(s string, n int, suffix string) string {
	if len(s) <= n {
		return s
	}
	end := max(n-len(suffix), 0)
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + suffix
}

// FitRunes truncates s to n runes, including suffix.
func FitRunes(s string, n int, suffix string) string {
	if utf8.RuneCountInString(s) <= n {
		return s
	}
	return Runes(s, n-utf8.RuneCountInString(suffix), suffix)
}

// Middle shortens s to n runes by replacing its middle with "…". It keeps more of the end than of
// the beginning, because paths tend to differ at the end. n must be positive.
func Middle(s string, n int) string {
	runes := []rune(s)
	if len(runes) <= n {
		return s
	}
	head := n / 4
	tail := n - head - 1
	return string(runes[:head]) + "…" + string(runes[len(runes)-tail:])
}
