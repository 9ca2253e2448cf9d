package term

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/text/escape"
)

// optionalColumns are the columns that a table omits when the terminal is too narrow, least
// important first.
var optionalColumns = []string{
	"Pool", "Version", "Blob key", "Resources", "Requires", "Dependencies", "Files", "Removed", "Size", "Steps", "Tags", "Type", "Address", "Client", "Slots", "Provides",
	"Goal", "Gate", "p99", "p90", "Usually", "From", "Node", "Workspace", "Executions", "Modules", "By", "Set", "In the code", "On", "Took", "Arguments", "Started", "Since",
	"Description", "Created", "When", "Audiences", "Workflow",
}

// minWidths holds the minimum width of a truncated column. Other columns use DefaultMinWidth.
var minWidths = map[string]int{"Error or question": 20, "Question": 24, "Workflow": 20, "Target": 18, "State": 20, "Waits for": 20, "Status": 12, "Command": 24, "Request": 24}

const (
	ColumnGap       = 2 // spaces between two columns
	DefaultMinWidth = 14
	narrowestWidth  = 4
)

// OmittedNote returns a note that lists the omitted columns.
func OmittedNote(omitted []string) string {
	return "Hidden columns: " + strings.Join(omitted, ", ") + "."
}

// flattenCell keeps a cell on a single line.
var flattenCell = strings.NewReplacer("\n", " ", "\t", " ")

// Table lays out rows to fit maxWidth (0 = unlimited), and returns the names of the columns that
// did not fit. The header is bold on a terminal.
func Table(rows [][]string, maxWidth int, now time.Time) (lines []Line, omitted []string) {
	clean := make([][]string, len(rows))
	for i, row := range rows {
		clean[i] = make([]string, len(row))
		for j, cell := range row {
			clean[i][j] = escape.Text(flattenCell.Replace(cell))
		}
	}
	widths := ColumnWidths(clean)
	if maxWidth > 0 && totalWidth(widths) > maxWidth {
		shortenTimes(clean, now)
		widths = ColumnWidths(clean)
		omitted = fitColumns(clean, widths, maxWidth)
	}
	for n, row := range clean {
		var l Line
		for i, cell := range row {
			if widths[i] == 0 {
				continue
			}
			text := Truncate(cell, widths[i])
			style := cellStyle(clean[0][i], cell)
			if n == 0 {
				style = StyleBold
			}
			l = append(l, Span{style, text}, Plain(strings.Repeat(" ", widths[i]+ColumnGap-Width(text))))
		}
		for len(l) > 0 && strings.TrimRight(l[len(l)-1].Text, " ") == "" { // no trailing spaces after empty cells
			l = l[:len(l)-1]
		}
		lines = append(lines, l)
	}
	return lines, omitted
}

// statusColumns are the columns that show an outcome.
var statusColumns = []string{"Status", "Latest", "Last run", "State"}

func cellStyle(header, cell string) string {
	if slices.Contains(statusColumns, header) && failurePattern.MatchString(cell) {
		return StyleRed
	}
	return StylePlain
}

// failurePattern matches an outcome that needs attention.
var failurePattern = regexp.MustCompile(`(^|\s)(failed|abandoned|timed out)($|,|\s)`)

// ColumnWidths returns the width of the widest cell of each column.
func ColumnWidths(rows [][]string) []int {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], Width(cell))
		}
	}
	return widths
}

// totalWidth returns the width of a table. Columns of width 0 are omitted.
func totalWidth(widths []int) int {
	total := -ColumnGap
	for _, w := range widths {
		if w > 0 {
			total += w + ColumnGap
		}
	}
	return total
}

// fitColumns shrinks widths until the table fits in maxWidth, and returns the names of the columns
// that it dropped.
func fitColumns(rows [][]string, widths []int, maxWidth int) (omitted []string) {
	header, minimum := rows[0], make([]int, len(widths))
	for i := range widths {
		if minimum[i] = min(widths[i], cmp.Or(minWidths[header[i]], DefaultMinWidth)); i == 0 { // the first column identifies the row in other commands
			minimum[i] = widths[i]
		}
	}
	fullWidths := slices.Clone(widths)
	drop := func(i int) { widths[i], minimum[i] = 0, 0 }
	for i := 1; i < len(widths); i++ { // drop empty columns
		if totalWidth(widths) > maxWidth && !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[i] != "" && row[i] != "-" }) {
			drop(i)
		}
	}
	for _, name := range optionalColumns {
		if i := slices.Index(header, name); i > 0 && widths[i] > 0 && totalWidth(minimum) > maxWidth {
			drop(i)
			omitted = append(omitted, name)
		}
	}
	for n, name := range slices.Backward(omitted) { // a narrow column dropped early may fit after all
		i := slices.Index(header, name)
		if need := min(fullWidths[i], cmp.Or(minWidths[name], DefaultMinWidth)); totalWidth(minimum)+ColumnGap+need <= maxWidth {
			widths[i], minimum[i] = fullWidths[i], need
			omitted = slices.Delete(omitted, n, n+1)
		}
	}
	if totalWidth(minimum) > maxWidth { // on a very narrow terminal
		for i := range minimum {
			minimum[i] = min(minimum[i], narrowestWidth)
		}
	}
	for totalWidth(widths) > maxWidth {
		longest := -1
		for i, w := range widths {
			if w > minimum[i] && (longest < 0 || w > widths[longest]) {
				longest = i
			}
		}
		if longest < 0 {
			break
		}
		widths[longest]--
	}
	return omitted
}

// fullTimePattern matches a time in the format of FormatTime.
var fullTimePattern = regexp.MustCompile(`^(\d{4})-(\d\d-\d\d \d\d:\d\d):\d\d( [A-Z+-]\w+)?$`)

// shortenTimes shortens the timestamps in rows: it omits the seconds, and the year if it is the
// current one.
func shortenTimes(rows [][]string, now time.Time) {
	for _, row := range rows {
		for i, cell := range row {
			switch parts := fullTimePattern.FindStringSubmatch(cell); {
			case parts == nil:
			case parts[1] == now.Format("2006"):
				row[i] = parts[2] + parts[3]
			default:
				row[i] = parts[1] + "-" + parts[2][:5]
			}
		}
	}
}
