// Package escape shows characters that have no look of their own, so that text of a run can neither steer what shows it nor pass for
// other text.
package escape

import (
	"fmt"
	"strings"
	"unicode"
)

// Text gives a text with control characters and invisible ones as codes, such as \x1b and \u{202e}. Line ends and tabs stay.
func Text(s string) string {
	if strings.IndexFunc(s, Hidden) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		switch {
		case !Hidden(r):
			b.WriteRune(r)
		case r < 0x100:
			fmt.Fprintf(&b, "\\x%02x", r)
		default:
			fmt.Fprintf(&b, "\\u{%x}", r)
		}
	}
	return b.String()
}

// Hidden tells characters that are not seen themselves. The page has the same rule (visible in text.js).
func Hidden(r rune) bool {
	if r >= ' ' && r <= '~' || r == '\n' || r == '\t' { // nearly all of a log
		return false
	}
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}
