package term

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/text/escape"
)

// optionalColumns are the columns that a table leaves out on a terminal that is too narrow for all,
// the least important one first.
var optionalColumns = []string{
	"Pool", "Version", "Blob key", "Resources", "Requires", "Dependencies", "Files", "Removed", "Size", "Steps", "Tags", "Type", "Address", "Client", "Slots", "Provides",
	"Goal", "Gate", "p99", "p90", "Usually", "From", "Node", "Workspace", "Executions", "Modules", "By", "Set", "In the code", "On", "Took", "Arguments", "Started", "Since",
	"Description", "Created", "When", "Audiences", "Workflow",
}

// minWidths is how many characters of a column should be left if it is cut. For others it is usual.
var minWidths = map[string]int{"Error or question": 20, "Question": 24, "Workflow": 20, "Target": 18, "State": 20, "Waits for": 20, "Status": 12, "Command": 24, "Request": 24}

const (
	ColumnGap       = 2 // spaces between two columns
	DefaultMinWidth = 14
	narrowestWidth  = 4
)

// OmittedNote says which columns were left out.
func OmittedNote(left []string) string { return "Too narrow for: " + strings.Join(left, ", ") + "." }

// flattenCell keeps a cell on its line.
var flattenCell = strings.NewReplacer("\n", " ", "\t", " ")

// Table lays a table out for a width, 0 = any, and names the columns for which there is no room. A
// terminal gets a bold head.
func Table(rows [][]string, room int, now time.Time) (lines []Line, left []string) {
	clean := make([][]string, len(rows))
	for i, row := range rows {
		clean[i] = make([]string, len(row))
		for j, cell := range row {
			clean[i][j] = escape.Text(flattenCell.Replace(cell))
		}
	}
	widths := ColumnWidths(clean)
	if room > 0 && totalWidth(widths) > room {
		shortenTimes(clean, now)
		widths = ColumnWidths(clean)
		left = fitColumns(clean, widths, room)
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
	return lines, left
}

// statusColumns are the columns that say how something ended.
var statusColumns = []string{"Status", "Latest", "Last run", "State"}

func cellStyle(head, cell string) string {
	if slices.Contains(statusColumns, head) && failurePattern.MatchString(cell) {
		return StyleRed
	}
	return StylePlain
}

// failurePattern matches an outcome that somebody has to look at.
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

// totalWidth is how wide a table is. A column of the width 0 is left out.
func totalWidth(widths []int) int {
	all := -ColumnGap
	for _, w := range widths {
		if w > 0 {
			all += w + ColumnGap
		}
	}
	return all
}

// fitColumns shrinks widths until the table fits in maxWidth, and returns the names of the columns
// that it dropped.
func fitColumns(rows [][]string, widths []int, maxWidth int) (left []string) {
	head, minimum := rows[0], make([]int, len(widths))
	for i := range widths {
		if minimum[i] = min(widths[i], cmp.Or(minWidths[head[i]], DefaultMinWidth)); i == 0 { // identifies the row in other commands
			minimum[i] = widths[i]
		}
	}
	fullWidths := slices.Clone(widths)
	drop := func(i int) { widths[i], minimum[i] = 0, 0 }
	for i := 1; i < len(widths); i++ { // a column that says nothing
		if totalWidth(widths) > maxWidth && !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[i] != "" && row[i] != "-" }) {
			drop(i)
		}
	}
	for _, name := range optionalColumns {
		if i := slices.Index(head, name); i > 0 && widths[i] > 0 && totalWidth(minimum) > maxWidth {
			drop(i)
			left = append(left, name)
		}
	}
	for n, name := range slices.Backward(left) { // a narrow column dropped early may fit after all
		i := slices.Index(head, name)
		if need := min(fullWidths[i], cmp.Or(minWidths[name], DefaultMinWidth)); totalWidth(minimum)+ColumnGap+need <= maxWidth {
			widths[i], minimum[i] = fullWidths[i], need
			left = slices.Delete(left, n, n+1)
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
	return left
}

// fullTimePattern matches a time as FormatTime writes it.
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
