package escape

import (
	"regexp"
	"strings"
)

// colorCodes matches the SGR escape sequences that programs use to color their output.
var colorCodes = regexp.MustCompile(`\x1b\[[0-9;:]*m`)

// Plain returns s without its color codes. All other control characters are kept.
func Plain(s string) string {
	if !strings.Contains(s, "\x1b[") {
		return s
	}
	return colorCodes.ReplaceAllString(s, "")
}

// Colored is like Text, for a terminal that supports color: it keeps the color codes, and resets
// them at the end.
func Colored(s string) string {
	codes := colorCodes.FindAllStringIndex(s, -1)
	if codes == nil {
		return Text(s)
	}
	var b strings.Builder
	from := 0
	for _, loc := range codes {
		b.WriteString(Text(s[from:loc[0]]) + s[loc[0]:loc[1]])
		from = loc[1]
	}
	return b.String() + Text(s[from:]) + "\x1b[0m"
}

// Part is a run of text in one style. Style holds the parameters of its SGR codes, or "" for plain
// text.
type Part struct{ Style, Text string }

// Parts splits s into styled parts, without the escape sequences.
func Parts(s string) (parts []Part) {
	from, style := 0, ""
	add := func(to int) {
		if from < to {
			parts = append(parts, Part{style, s[from:to]})
		}
	}
	for _, loc := range colorCodes.FindAllStringIndex(s, -1) {
		add(loc[0])
		code := s[loc[0]+2 : loc[1]-1]
		if strings.Trim(code, "0") == "" {
			style = ""
		} else {
			style = strings.TrimPrefix(style+";"+code, ";")
		}
		from = loc[1]
	}
	add(len(s))
	return parts
}
