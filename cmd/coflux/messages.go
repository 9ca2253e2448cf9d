package main

import (
	"fmt"
	"io"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// say tells people something that is no result, on stderr.
func (a *app) say(format string, args ...any) {
	a.write(a.stderr, a.stderrTTY, fmt.Sprintf(format, args...))
}

// note tells people something that belongs to the result, on stdout.
func (a *app) note(format string, args ...any) {
	a.write(a.stdout, a.stdoutTTY, fmt.Sprintf(format, args...))
}

// write prints lines, which a terminal gets as wide as it is.
func (a *app) write(w io.Writer, terminal bool, text string) {
	text = printable(text)
	if terminal {
		width, _ := a.size()
		text = flaghelp.Lines(text, width)
	}
	fmt.Fprintln(w, text)
}

// printable is for what a run printed, which must not steer the terminal.
func printable(s string) string { return escape.Text(s) }
