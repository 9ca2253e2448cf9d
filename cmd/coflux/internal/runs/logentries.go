package runs

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// LevelNames are the names of the levels 0 to 5, as accepted by --level.
var LevelNames = []string{"debug", "stdout", "info", "stderr", "warning", "error"}

// Level is the name of a log level and the style of its bullet on a terminal.
type Level struct{ Name, Style string }

// Levels holds the levels 0 to 5.
var Levels = []Level{
	{"DEBUG", term.StyleDim}, {"STDOUT", term.StylePlain}, {"INFO", term.StyleCyan}, {"STDERR", term.StyleYellow}, {"WARN", term.StyleYellow}, {"ERROR", term.StyleRed},
}

var placeholderPattern = regexp.MustCompile(`\{[A-Za-z_][A-Za-z0-9_]*\}`)

// FormatLogEntry returns an entry's message: the template with its placeholders filled in, followed
// by any other values.
func FormatLogEntry(ctx context.Context, c *client.Client, e client.LogEntry) (text string, err error) {
	if e.Template != nil {
		text = *e.Template
	}
	used := map[string]bool{}
	text = placeholderPattern.ReplaceAllStringFunc(text, func(m string) string {
		name := m[1 : len(m)-1]
		v, ok := e.Values[name]
		if !ok || err != nil {
			return m
		}
		used[name] = true
		var formatted string
		formatted, err = human.ValueText(ctx, c, &v)
		return formatted
	})
	for _, name := range slices.Sorted(maps.Keys(e.Values)) {
		if v := e.Values[name]; err == nil && !used[name] {
			var formatted string
			formatted, err = human.ValueJSON(ctx, c, &v)
			text = strings.TrimSpace(text + " " + name + "=" + human.OneLine(formatted))
		}
	}
	return text, err
}
