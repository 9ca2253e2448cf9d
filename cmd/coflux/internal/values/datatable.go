package values

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// dataTable holds the first rows of tabular data. For a DataFrame, Python stores this preview
// alongside the value.
type dataTable struct {
	Columns []json.RawMessage   `json:"columns"`
	Rows    [][]json.RawMessage `json:"rows"`
	Total   int                 `json:"total"` // rows
	Width   int                 `json:"width"` // columns
}

// maxShownRows is the maximum number of rows of a list of dicts shown on a terminal, the same as
// for a DataFrame.
const maxShownRows = 100

// PrintReadable prints a result on a terminal if it would be hard to read as JSON: a table, a
// multi-line string, or a dict that contains either. It reports whether it printed the result.
// Non-terminal output is always JSON.
func PrintReadable(ctx context.Context, a *cli.App, c *client.Client, header string, r *client.Result) (shown bool, err error) {
	for r.Result != nil {
		r = r.Result
	}
	if !a.StdoutTTY || a.JSON() || r.Value == nil || r.Value.Key == client.ExpiredKey {
		return false, nil
	}
	renderer, data, err := human.NewRenderer(ctx, c, r.Value)
	if err != nil {
		return true, err
	}
	value, _ := render.Decode(data) // the caller reports invalid JSON
	pairs := dictItems(value)
	if pairs == nil {
		pairs = []any{"", value}
	}
	for i := 1; i < len(pairs); i += 2 {
		shown = shown || asDataTable(renderer, pairs[i]) != nil || isMultiline(pairs[i])
	}
	if !shown {
		return false, nil
	}
	fmt.Fprint(a.Stdout, header)
	for i := 0; i < len(pairs) && err == nil; i += 2 {
		name, part := cli.Printable(formatCell(renderer, pairs[i])), pairs[i+1]
		table := asDataTable(renderer, part)
		if table == nil && !isMultiline(part) {
			fmt.Fprintf(a.Stdout, "%s: %s\n", name, renderer.Any(part))
			continue
		}
		if name != "" {
			fmt.Fprintf(a.Stdout, "%s:\n", name)
		}
		if text, ok := part.(string); ok {
			fmt.Fprintln(a.Stdout, cli.Printable(strings.TrimRight(text, "\n")))
		} else {
			err = printDataTable(a, table)
		}
		if i+2 < len(pairs) {
			fmt.Fprintln(a.Stdout)
		}
	}
	return true, cmp.Or(err, renderer.Err)
}

func isMultiline(v any) bool {
	text, _ := v.(string)
	return strings.Contains(strings.TrimRight(text, "\n"), "\n")
}

// dictItems returns the alternating keys and values of a dict, or nil for any other value.
func dictItems(v any) []any {
	m, _ := v.(map[string]any)
	if items, _ := m["items"].([]any); m["type"] == "dict" && len(items) > 0 && len(items)%2 == 0 {
		return items
	}
	return nil
}

// formatCell returns a string without its quotes, and any other value as JSON.
func formatCell(r *render.Renderer, v any) string {
	if text, ok := v.(string); ok {
		return text
	}
	return human.OneLine(r.Any(v))
}

// asDataTable returns v as a table if it is a DataFrame, or a list of several flat dicts with the
// same keys. Otherwise it returns nil.
func asDataTable(r *render.Renderer, v any) *dataTable {
	var t *dataTable
	if m, ok := v.(map[string]any); ok && m["type"] == "ref" {
		if data, err := json.Marshal(m["table"]); err != nil || json.Unmarshal(data, &t) != nil {
			return nil
		}
		return t
	}
	list, _ := v.([]any)
	if len(list) < 2 {
		return nil
	}
	t = &dataTable{Total: len(list)}
	for n, record := range list {
		var columns, row []json.RawMessage
		for pair := range slices.Chunk(dictItems(record), 2) {
			value := "null"
			if n < maxShownRows { // rendering may have to load the value
				value = r.Any(pair[1])
			}
			if value[0] == '{' || value[0] == '[' {
				return nil
			}
			columns, row = append(columns, json.RawMessage(r.Any(pair[0]))), append(row, json.RawMessage(value))
		}
		if n == 0 {
			t.Columns = columns
		}
		if len(columns) == 0 || !slices.EqualFunc(columns, t.Columns, slices.Equal) {
			return nil
		}
		if n < maxShownRows {
			t.Rows = append(t.Rows, row)
		}
	}
	return t
}

// printDataTable prints a table with as many columns as fit the terminal.
func printDataTable(a *cli.App, t *dataTable) error {
	rows := [][]string{formatCells(t.Columns)}
	for _, row := range t.Rows {
		cells := make([]string, len(t.Columns))
		copy(cells, formatCells(row))
		rows = append(rows, cells)
	}
	available, _ := a.Size()
	columns := 0
	for _, width := range term.ColumnWidths(rows) {
		if available -= min(width, term.DefaultMinWidth) + term.ColumnGap; available < -term.ColumnGap && columns > 0 {
			break
		}
		columns++
	}
	for i := range rows {
		rows[i] = rows[i][:columns]
	}
	if err := a.Table(rows); err != nil {
		return err
	}
	var omitted []string
	if len(t.Rows) < t.Total {
		omitted = append(omitted, fmt.Sprintf("%d of %s", len(t.Rows), human.Count(t.Total, "row")))
	}
	if totalColumns := max(t.Width, len(t.Columns)); columns < totalColumns {
		omitted = append(omitted, fmt.Sprintf("%d of %s", columns, human.Count(totalColumns, "column")))
	}
	if len(omitted) == 0 {
		return nil
	}
	_, err := fmt.Fprintln(a.Stdout, strings.Join(omitted, ", "))
	return err
}

func formatCells(cells []json.RawMessage) (formatted []string) {
	for _, cell := range cells {
		var text string
		if json.Unmarshal(cell, &text) != nil {
			text = string(cell)
		}
		formatted = append(formatted, strings.TrimSpace(human.OneLine(text)))
	}
	return formatted
}
