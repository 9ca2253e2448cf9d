package cli

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
)

// Table prints rows in columns; the first row is the header. On a terminal it prints only the
// columns that fit; otherwise it prints all of them.
func (a *App) Table(rows [][]string) error {
	maxWidth := 0
	if a.StdoutTTY {
		maxWidth, _ = a.Size()
	}
	lines, dropped := term.Table(rows, maxWidth, a.Now())
	for _, l := range lines {
		if _, err := fmt.Fprintln(a.Stdout, l.Render(maxWidth, a.Styled())); err != nil {
			return err
		}
	}
	if len(dropped) > 0 {
		a.Logf("%s", term.OmittedNote(dropped))
	}
	if a.pauseMessage != "" {
		a.Logf("%s", a.pauseMessage)
	}
	return nil
}

// PrintFields prints name-value pairs, one per line. On a terminal, long values wrap with a hanging
// indent.
func (a *App) PrintFields(rows [][]string) error {
	nameWidth := 0
	for _, row := range rows {
		nameWidth = max(nameWidth, term.Width(row[0]))
	}
	for _, row := range rows {
		indent := nameWidth + term.ColumnGap
		text := Printable(row[1])
		if a.StdoutTTY {
			maxWidth, _ := a.Size()
			text = flaghelp.Wrap(text, maxWidth, indent, indent)
		}
		if _, err := fmt.Fprintln(a.Stdout, strings.TrimRight(term.Pad(row[0], indent)+text, " ")); err != nil {
			return err
		}
	}
	return nil
}

func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
