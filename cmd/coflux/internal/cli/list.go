package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
)

// PrintList prints a list: the raw document with -o json, and otherwise the rows as a table. If
// there is only the header row, it prints emptyMessage instead of the table.
func (a *App) PrintList(raw []byte, rows [][]string, emptyMessage string) error {
	switch {
	case a.JSON():
		return a.PrintJSON(raw)
	case len(rows) < 2:
		_, err := fmt.Fprintln(a.Stdout, emptyMessage)
		return err
	}
	return a.Table(rows)
}

// PrintItem prints the named item of a list: its part of the document with -o json, and otherwise
// one line per column, or a table if several rows have the name. If the list has no items, it
// prints emptyMessage, if any, before it returns the error.
func (a *App) PrintItem(name string, raw []byte, rows [][]string, emptyMessage string) error {
	notFoundErr := NotFound(name + " not found")
	if a.JSON() {
		doc, err := decodeDocument(raw)
		if err != nil {
			return err
		}
		if item := findItem(doc, name); item != nil {
			return a.PrintJSONValue(item)
		}
		return notFoundErr
	}
	if len(rows) < 2 && emptyMessage != "" {
		fmt.Fprintln(a.Stdout, emptyMessage)
	}
	found := rows[:1:1]
	for _, row := range rows[1:] {
		if strings.TrimSuffix(row[0], " *") == name {
			found = append(found, row)
		}
	}
	switch {
	case len(found) == 1:
		return notFoundErr
	case len(found) > 2:
		return a.Table(found)
	}
	fields := make([][]string, len(rows[0]))
	for i, header := range rows[0] {
		fields[i] = []string{header, found[1][i]}
	}
	return a.PrintFields(fields)
}

// findItem returns the item of a list document that has name as its key, name or ID, or nil.
func findItem(doc any, name string) any {
	byKey, _ := doc.(map[string]any)
	if item, ok := byKey[name]; ok {
		return item
	}
	items, _ := doc.([]any)
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		value := byKey[key]
		if list, ok := value.([]any); ok {
			items = append(items, list...)
		} else {
			items = append(items, value)
		}
	}
	for _, item := range items {
		if fields, ok := item.(map[string]any); ok && (fields["name"] == name || fields["id"] == name) {
			return fields
		}
	}
	return nil
}

// RefreshInterval is how often a live view is refreshed.
const RefreshInterval = time.Second

// ShowTable prints the result of read: the JSON document, or its rows as a table. The first row is
// the header; if there are no other rows, ShowTable prints emptyMessage. With watch, a terminal
// shows the table live until Ctrl-C.
func (a *App) ShowTable(ctx context.Context, watch bool, emptyMessage string, read func() (rows [][]string, raw []byte, err error)) error {
	return a.ShowSummarizedTable(ctx, watch, emptyMessage, new(string), read)
}

// ShowSummarizedTable is like ShowTable, with a summary that read may set. It is shown above a live
// table, and otherwise on stderr.
func (a *App) ShowSummarizedTable(ctx context.Context, watch bool, emptyMessage string, summary *string, read func() (rows [][]string, raw []byte, err error)) error {
	live := watch && a.StdoutTTY && !a.JSON()
	s := a.NewScreen()
	for {
		rows, raw, err := read()
		switch {
		case ctx.Err() != nil && live:
			return nil
		case err != nil:
			return err
		case !live:
			if err = a.PrintList(raw, rows, emptyMessage); err == nil && *summary != "" {
				a.Logf("%s", *summary)
			}
			return err
		}
		lines := []term.Line{{term.Dim(emptyMessage)}}
		if len(rows) > 1 {
			width, _ := a.Size()
			var omitted []string
			if lines, omitted = term.Table(rows, width-1, a.Now()); len(omitted) > 0 {
				lines = append(lines, term.Line{term.Dim(term.OmittedNote(omitted))})
			}
		}
		var heading []term.Line
		for line := range strings.Lines(*summary) {
			heading = append(heading, term.Line{term.Dim(strings.TrimSpace(line))})
		}
		s.Draw(append(heading, lines...))
		if err := wait.Sleep(ctx, RefreshInterval); err != nil {
			return nil
		}
	}
}
