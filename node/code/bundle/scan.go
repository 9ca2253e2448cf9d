package bundle

import (
	"iter"
	"strings"
)

// Words returns the runs of ASCII letters, digits and underscores in text, like the pattern \w+.
func Words(text string) iter.Seq[string] {
	return strings.FieldsFuncSeq(text, func(r rune) bool {
		isLetter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		return !isLetter && (r < '0' || r > '9') && r != '_'
	})
}

// HasWord reports whether one of the Words of text is in a set. It is much faster than a regular
// expression, so it selects the files that are worth a search with one.
func HasWord(text string, set map[string]bool) bool {
	for word := range Words(text) {
		if set[word] {
			return true
		}
	}
	return false
}

// replaceStrings replaces each string literal and comment in Python code.
func replaceStrings(code, replacement string) string {
	var out strings.Builder
	out.Grow(len(code))
	for {
		start := strings.IndexAny(code, `"'#`)
		if start < 0 {
			out.WriteString(code)
			return out.String()
		}
		out.WriteString(code[:start])
		n := literalLength(code[start:])
		if n > 0 {
			out.WriteString(replacement)
		} else {
			out.WriteByte(code[start])
		}
		code = code[start+max(n, 1):]
	}
}

// literalLength returns the length of the comment or string literal at the start of code, or 0 if the
// literal is not closed.
func literalLength(code string) int {
	if code[0] == '#' {
		comment, _, _ := strings.Cut(code, "\n")
		return len(comment)
	}
	if strings.HasPrefix(code, `"""`) || strings.HasPrefix(code, "'''") {
		if content, _, isClosed := strings.Cut(code[3:], code[:3]); isClosed {
			return len(content) + 6
		}
	}
	for i := 1; i < len(code) && code[i] != '\n'; i++ {
		switch code[i] {
		case code[0]:
			return i + 1
		case '\\':
			i++
		}
	}
	return 0
}
