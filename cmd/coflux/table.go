package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/width"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
)

// lesser are the columns that a table leaves out on a terminal that is too narrow for all, the least important one first.
var lesser = []string{
	"Pool", "Version", "Blob key", "Resources", "Requires", "Dependencies", "Files", "Removed", "Size", "Steps", "Tags", "Type", "Address", "Client", "Slots", "Provides",
	"Goal", "Gate", "p99", "p90", "Usually", "From", "Node", "Workspace", "Executions", "Modules", "By", "Set", "In the code", "On", "Took", "Arguments", "Started", "Since",
	"Description", "Created", "When", "Audiences", "Workflow",
}

// enough is how many characters of a column should be left if it is cut. For others it is usual.
var enough = map[string]int{"Error or question": 20, "Question": 24, "Workflow": 20, "Target": 18, "State": 20, "Waits for": 20, "Status": 12, "Command": 24, "Request": 24}

const (
	between   = 2 // spaces between two columns
	usual     = 14
	narrowest = 4
)

// table prints rows in columns; the first row is the head. A terminal gets what fits, anything else gets all.
func (a *app) table(rows [][]string) error {
	room := 0
	if a.stdoutTTY {
		room, _ = a.size()
	}
	lines, left := tableLines(rows, room, a.now())
	for _, l := range lines {
		if _, err := fmt.Fprintln(a.stdout, l.render(room, a.styled())); err != nil {
			return err
		}
	}
	if len(left) > 0 {
		a.say("%s", tooNarrow(left))
	}
	if a.paused != "" {
		a.say("%s", a.paused)
	}
	return nil
}

// tooNarrow says which columns were left out.
func tooNarrow(left []string) string { return "Too narrow for: " + strings.Join(left, ", ") + "." }

// oneRow keeps a cell on its line.
var oneRow = strings.NewReplacer("\n", " ", "\t", " ")

// facts prints names with what they mean, one a line. Long texts go on below themselves on a terminal.
func (a *app) facts(rows [][]string) error {
	names := 0
	for _, row := range rows {
		names = max(names, cells(row[0]))
	}
	for _, row := range rows {
		indent := names + between
		text := printable(row[1])
		if a.stdoutTTY {
			room, _ := a.size()
			text = flaghelp.Wrap(text, room, indent, indent)
		}
		if _, err := fmt.Fprintln(a.stdout, strings.TrimRight(padTo(row[0], indent)+text, " ")); err != nil {
			return err
		}
	}
	return nil
}

// tableLines lays a table out for a width, 0 = any, and names the columns for which there is no room. A terminal gets a bold head.
func tableLines(rows [][]string, room int, now time.Time) (lines []line, left []string) {
	clean := make([][]string, len(rows))
	for i, row := range rows {
		clean[i] = make([]string, len(row))
		for j, cell := range row {
			clean[i][j] = printable(oneRow.Replace(cell))
		}
	}
	widths := widest(clean)
	if room > 0 && total(widths) > room {
		shortenTimes(clean, now)
		widths = widest(clean)
		left = fit(clean, widths, room)
	}
	for n, row := range clean {
		var l line
		for i, cell := range row {
			if widths[i] == 0 {
				continue
			}
			text := shortened(cell, widths[i])
			style := cellStyle(clean[0][i], cell)
			if n == 0 {
				style = bold
			}
			l = append(l, span{style, text}, span{plain, strings.Repeat(" ", widths[i]+between-cells(text))})
		}
		for len(l) > 0 && strings.TrimRight(l[len(l)-1].text, " ") == "" { // an empty cell at the end leaves no spaces
			l = l[:len(l)-1]
		}
		lines = append(lines, l)
	}
	return lines, left
}

// outcomes are the columns that say how something ended.
var outcomes = []string{"Status", "Latest", "Last run", "State"}

func cellStyle(head, cell string) string {
	if slices.Contains(outcomes, head) && bad.MatchString(cell) {
		return red
	}
	return plain
}

// bad matches an outcome that somebody has to look at.
var bad = regexp.MustCompile(`(^|\s)(failed|abandoned|timed out)($|,|\s)`)

func widest(rows [][]string) []int {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], cells(cell))
		}
	}
	return widths
}

// total is how wide a table is. A column of the width 0 is left out.
func total(widths []int) int {
	all := -between
	for _, w := range widths {
		if w > 0 {
			all += w + between
		}
	}
	return all
}

// fit narrows columns until they have room, and names those that it leaves out.
func fit(rows [][]string, widths []int, room int) (left []string) {
	head, least := rows[0], make([]int, len(widths))
	for i := range widths {
		if least[i] = min(widths[i], cmp.Or(enough[head[i]], usual)); i == 0 { // it names the row in other commands
			least[i] = widths[i]
		}
	}
	whole := slices.Clone(widths)
	drop := func(i int) { widths[i], least[i] = 0, 0 }
	for i := 1; i < len(widths); i++ { // a column that says nothing
		if total(widths) > room && !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[i] != "" && row[i] != "-" }) {
			drop(i)
		}
	}
	for _, name := range lesser {
		if i := slices.Index(head, name); i > 0 && widths[i] > 0 && total(least) > room {
			drop(i)
			left = append(left, name)
		}
	}
	for n, name := range slices.Backward(left) { // what was left out first may have been small
		i := slices.Index(head, name)
		if need := min(whole[i], cmp.Or(enough[name], usual)); total(least)+between+need <= room {
			widths[i], least[i] = whole[i], need
			left = slices.Delete(left, n, n+1)
		}
	}
	if total(least) > room { // on a very narrow terminal
		for i := range least {
			least[i] = min(least[i], narrowest)
		}
	}
	for total(widths) > room {
		longest := -1
		for i, w := range widths {
			if w > least[i] && (longest < 0 || w > widths[longest]) {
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

// wholeTime matches a time as timeText writes it.
var wholeTime = regexp.MustCompile(`^(\d{4})-(\d\d-\d\d \d\d:\d\d):\d\d( [A-Z+-]\w+)?$`)

// shortenTimes leaves out the seconds, and the year if it is the present one.
func shortenTimes(rows [][]string, now time.Time) {
	for _, row := range rows {
		for i, cell := range row {
			switch parts := wholeTime.FindStringSubmatch(cell); {
			case parts == nil:
			case parts[1] == now.Format("2006"):
				row[i] = parts[2] + parts[3]
			default:
				row[i] = parts[1] + "-" + parts[2][:5]
			}
		}
	}
}

// cells is how many columns of a terminal a text takes.
func cells(text string) (n int) {
	for _, r := range text {
		n += cellsOf(r)
	}
	return n
}

func cellsOf(r rune) int {
	if r < 0x300 {
		return 1
	}
	if unicode.In(r, unicode.Mn, unicode.Me) {
		return 0
	}
	if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}
	return 1
}

// shortened is the beginning of a text, as far as there is room for it.
func shortened(text string, room int) string {
	if cells(text) <= room {
		return text
	}
	for i, r := range text {
		if room -= cellsOf(r); room < 1 {
			return text[:i] + "…"
		}
	}
	return text
}

func padTo(text string, width int) string {
	return text + strings.Repeat(" ", max(width-cells(text), 0))
}
