package escape

import (
	"regexp"
	"strings"
)

// colours are the codes (SGR) with which programs colour their text.
var colours = regexp.MustCompile(`\x1b\[[0-9;:]*m`)

// Plain gives a text without the codes that colour it. All other control characters stay.
func Plain(s string) string {
	if !strings.Contains(s, "\x1b[") {
		return s
	}
	return colours.ReplaceAllString(s, "")
}

// Coloured is Text for a terminal that shows colours: it keeps their codes, and switches them off at the end.
func Coloured(s string) string {
	codes := colours.FindAllStringIndex(s, -1)
	if codes == nil {
		return Text(s)
	}
	var b strings.Builder
	from := 0
	for _, at := range codes {
		b.WriteString(Text(s[from:at[0]]) + s[at[0]:at[1]])
		from = at[1]
	}
	return b.String() + Text(s[from:]) + "\x1b[0m"
}

// Part is a piece of a text in one look: the numbers of its code (SGR), "" for plain text.
type Part struct{ Style, Text string }

// Parts gives a text without its codes, in pieces.
func Parts(s string) (parts []Part) {
	from, style := 0, ""
	add := func(to int) {
		if from < to {
			parts = append(parts, Part{style, s[from:to]})
		}
	}
	for _, at := range colours.FindAllStringIndex(s, -1) {
		add(at[0])
		code := s[at[0]+2 : at[1]-1]
		if strings.Trim(code, "0") == "" {
			style = ""
		} else {
			style = strings.TrimPrefix(style+";"+code, ";")
		}
		from = at[1]
	}
	add(len(s))
	return parts
}
