package cli

import (
	"fmt"
	"io"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// Logf prints a diagnostic message on stderr.
func (a *App) Logf(format string, args ...any) {
	a.write(a.Stderr, a.StderrTTY, fmt.Sprintf(format, args...))
}

// Note prints a message that is part of the result on stdout.
func (a *App) Note(format string, args ...any) {
	a.write(a.Stdout, a.StdoutTTY, fmt.Sprintf(format, args...))
}

// write prints text, wrapped to the terminal's width if w is a terminal.
func (a *App) write(w io.Writer, isTerminal bool, text string) {
	text = Printable(text)
	if isTerminal {
		width, _ := a.Size()
		text = flaghelp.Lines(text, width)
	}
	fmt.Fprintln(w, text)
}

// Printable escapes s so that the output of a run cannot control the terminal.
func Printable(s string) string { return escape.Text(s) }
