package crontab

import (
	"path"
	"regexp"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// wrappers matches the words of a command that do not identify it, such as wrapper programs and
// flags.
var wrappers = regexp.MustCompile(`^(-.*|\W*|\d+|.*=.*|.*\.(lock|pid)|/|cd|test|exec|env|nice|ionice|nohup|flock|timeout|chronic|sudo|sh|bash|dash|zsh|perl|ruby|php|node|python[\d.]*)$`)

// marks matches the accents that norm.NFKD separates from letters. transliterations handles letters
// that have no such decomposition.
var (
	marks            = regexp.MustCompile(`\p{Mn}+`)
	transliterations = strings.NewReplacer("ß", "ss", "æ", "ae", "Æ", "AE", "œ", "oe", "Œ", "OE", "ø", "o", "Ø", "O", "ł", "l", "Ł", "L", "đ", "d", "Đ", "D", "ı", "i")
)

var invalidNameChars = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

// ShortName returns a recognizable name for a command: the name of its program.
func ShortName(command string) string {
	words := strings.Fields(command)
	for i, word := range words {
		name := path.Base(strings.Trim(word, `"'();`))
		if wrappers.MatchString(name) || i > 0 && words[i-1] == "cd" {
			continue
		}
		name, _, _ = strings.Cut(name, ".")
		name = marks.ReplaceAllString(norm.NFKD.String(transliterations.Replace(name)), "")
		if name = strings.Trim(invalidNameChars.ReplaceAllString(name, "-"), "-"); name != "" {
			return name[:min(len(name), 40)]
		}
	}
	return "job"
}
