package main

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
)

// liveEvery is how often a live view looks again.
const liveEvery = time.Second

// showTable prints what read gives: the JSON document, or its rows as a table, whose first row is the head; empty is said
// when there are no others. With watch a terminal shows the table live until Ctrl-C.
func (a *app) showTable(ctx context.Context, watch bool, empty string, read func() (rows [][]string, raw []byte, err error)) error {
	live := watch && a.stdoutTTY && !a.json()
	s := a.newScreen()
	for {
		rows, raw, err := read()
		switch {
		case ctx.Err() != nil && live:
			return nil
		case err != nil:
			return err
		case !live:
			return a.printList(raw, rows, empty)
		}
		lines := []term.Line{{term.Dim(empty)}}
		if len(rows) > 1 {
			width, _ := a.size()
			var left []string
			if lines, left = term.Table(rows, width-1, a.now()); len(left) > 0 {
				lines = append(lines, term.Line{term.Dim(term.OmittedNote(left))})
			}
		}
		s.Draw(lines)
		if err := wait.Sleep(ctx, liveEvery); err != nil {
			return nil
		}
	}
}
