package mask

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Libraries disagree on which characters of a URL to escape, and on the case of the digits. So
// secrets are compared with text after both have been normalized.

// normalizeURL decodes the percent escapes of text, even repeated ones, and replaces "+" with a space.
func normalizeURL(text string) string {
	var b strings.Builder
	b.Grow(len(text))
	for len(text) > 0 {
		c, width := nextURLByte(text)
		b.WriteByte(c)
		text = text[width:]
	}
	return b.String()
}

// nextURLByte returns the first byte of normalizeURL(text), and the length of its source.
func nextURLByte(text string) (c byte, width int) {
	c = text[0]
	width = 1
	for c == '%' && width+2 <= len(text) && isHex(text[width]) && isHex(text[width+1]) {
		decoded, _ := strconv.ParseUint(text[width:width+2], 16, 8) // both are digits
		c = byte(decoded)
		width += 2
	}
	if c == '+' {
		c = ' '
	}
	return c, width
}

func isHex(c byte) bool { return strings.IndexByte("0123456789ABCDEFabcdef", c) >= 0 }

// maskURLEncoded masks the secrets in text, whichever of their characters are percent-encoded.
func (m *Masker) maskURLEncoded(text string) string {
	if len(m.normalized) == 0 || !strings.Contains(text, "%") {
		return text
	}
	type span struct{ start, end int }
	var spans []span
	normalized := normalizeURL(text)
	for _, secret := range m.normalized {
		for from := 0; ; {
			i := strings.Index(normalized[from:], secret)
			if i < 0 {
				break
			}
			spans = append(spans, span{from + i, from + i + len(secret)})
			from += i + len(secret)
		}
	}
	if len(spans) == 0 {
		return text
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Or(a.start-b.start, b.end-a.end) })
	position := 0 // in normalized
	advance := func(to int) (source string) {
		length := 0
		for ; position < to; position++ {
			_, width := nextURLByte(text[length:])
			length += width
		}
		source = text[:length]
		text = text[length:]
		return source
	}
	var b strings.Builder
	for _, s := range spans {
		if s.start >= position {
			b.WriteString(advance(s.start))
			b.WriteString(Placeholder)
		}
		advance(s.end)
	}
	return b.String() + text
}
