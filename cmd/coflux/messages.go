package main

import (
	"fmt"
	"io"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// logf prints a diagnostic message on stderr.
func (a *app) logf(format string, args ...any) {
	a.write(a.stderr, a.stderrTTY, fmt.Sprintf(format, args...))
}

// note prints a message that is part of the result on stdout.
func (a *app) note(format string, args ...any) {
	a.write(a.stdout, a.stdoutTTY, fmt.Sprintf(format, args...))
}

// write prints text, wrapped to the terminal's width if w is a terminal.
func (a *app) write(w io.Writer, isTerminal bool, text string) {
	text = printable(text)
	if isTerminal {
		width, _ := a.size()
		text = flaghelp.Lines(text, width)
	}
	fmt.Fprintln(w, text)
}

// printable escapes s so that the output of a run cannot control the terminal.
func printable(s string) string { return escape.Text(s) }
