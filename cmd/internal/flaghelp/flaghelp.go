// Package flaghelp formats the flags of a command for its help.
package flaghelp

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
)

// minUsageWidth is the minimum number of columns needed to print a flag's usage beside its name.
const minUsageWidth = 36

// Text returns one line per flag, with its names, value placeholder, usage and default. Long lines
// wrap with a hanging indent.
func Text(width int, flags ...*pflag.Flag) string {
	labels := make([]string, len(flags))
	maxLabelWidth := 0
	for i, f := range flags {
		labels[i] = flagLabel(f)
		maxLabelWidth = max(maxLabelWidth, utf8.RuneCountInString(labels[i]))
	}
	indent := 2 + maxLabelWidth + 3
	if width-indent < minUsageWidth { // put the usage below the names
		indent = 10
	}
	var b strings.Builder
	for i, f := range flags {
		_, usage := pflag.UnquoteUsage(f)
		switch {
		case f.DefValue == "" || f.DefValue == "false" || f.DefValue == "0" || f.DefValue == "[]":
		case f.Value.Type() == "string":
			usage += fmt.Sprintf(" (default %q)", f.DefValue)
		default:
			usage += fmt.Sprintf(" (default %s)", f.DefValue)
		}
		gap := indent - 2 - utf8.RuneCountInString(labels[i])
		if gap < 3 {
			labels[i], gap = labels[i]+"\n", indent
		}
		fmt.Fprintf(&b, "  %s%s%s\n", labels[i], strings.Repeat(" ", gap), Wrap(usage, width, indent, indent))
	}
	return b.String()
}

// Print writes text followed by the flags, wrapped to the terminal width.
func Print(out io.Writer, text string, flags *pflag.FlagSet) {
	width := Width(out)
	fmt.Fprint(out, Prose(text, width)+"\n"+Text(width, Visible(flags)...))
}

// Visible returns the flags of set that are not hidden.
func Visible(set *pflag.FlagSet) []*pflag.Flag {
	var flags []*pflag.Flag
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	return flags
}

func flagLabel(f *pflag.Flag) string {
	label := "    --" + f.Name
	if f.Shorthand != "" {
		label = "-" + f.Shorthand + ", --" + f.Name
	}
	if f.Value.Type() != "bool" {
		name, _ := pflag.UnquoteUsage(f)
		label += " " + name
	}
	return label
}
