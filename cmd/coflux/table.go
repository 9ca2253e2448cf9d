package main

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
)

// table prints rows in columns; the first row is the header. On a terminal it prints only the
// columns that fit; otherwise it prints all of them.
func (a *app) table(rows [][]string) error {
	maxWidth := 0
	if a.stdoutTTY {
		maxWidth, _ = a.size()
	}
	lines, dropped := term.Table(rows, maxWidth, a.now())
	for _, l := range lines {
		if _, err := fmt.Fprintln(a.stdout, l.Render(maxWidth, a.styled())); err != nil {
			return err
		}
	}
	if len(dropped) > 0 {
		a.logf("%s", term.OmittedNote(dropped))
	}
	if a.pauseMessage != "" {
		a.logf("%s", a.pauseMessage)
	}
	return nil
}

// printFields prints name-value pairs, one per line. On a terminal, long values wrap with a hanging
// indent.
func (a *app) printFields(rows [][]string) error {
	nameWidth := 0
	for _, row := range rows {
		nameWidth = max(nameWidth, term.Width(row[0]))
	}
	for _, row := range rows {
		indent := nameWidth + term.ColumnGap
		text := printable(row[1])
		if a.stdoutTTY {
			maxWidth, _ := a.size()
			text = flaghelp.Wrap(text, maxWidth, indent, indent)
		}
		if _, err := fmt.Fprintln(a.stdout, strings.TrimRight(term.Pad(row[0], indent)+text, " ")); err != nil {
			return err
		}
	}
	return nil
}
