// Package escape makes control and invisible characters visible, so that text from a run can
// neither control the program that displays it nor masquerade as other text.
package escape

import (
	"fmt"
	"strings"
	"unicode"
)

// Text returns s with control and invisible characters replaced by escapes such as \x1b and
// \u{202e}. Newlines and tabs are kept.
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

// Hidden reports whether r is a control or invisible character. The web UI uses the same rule
// (escapeInvisible in format.js).
func Hidden(r rune) bool {
	if r >= ' ' && r <= '~' || r == '\n' || r == '\t' { // fast path for nearly all log text
		return false
	}
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}
