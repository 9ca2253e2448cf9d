// Package csvtable reads a list or a table as people save it: a spreadsheet's export, a pasted query
// result, or lines typed by hand. It separates the rows of data from everything around them.
package csvtable

import (
	"encoding/csv"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
)

var (
	totalLabel    = regexp.MustCompile(`(?i)^(grand |sub)?(totals?|sum):?( .*)?$`)
	roundedNumber = regexp.MustCompile(`(^|[^\pL\pN])\d[.,]\d+E\+\d\d$`)
)

// Row is a row that is not empty. Its cells are trimmed, and the last one is not empty.
type Row struct {
	Line  int
	Cells []string
	// Literal is the text of the line, with any quotes, if Reader.IsLiteral has accepted it.
	Literal string
	// IsUnderlined reports whether the next line is a rule, as below the header of a query result.
	IsUnderlined bool
}

// Cell returns the text in a column, or "" if the row has no such column.
func (r Row) Cell(column int) string {
	if column < 0 || column >= len(r.Cells) {
		return ""
	}
	return r.Cells[column]
}

// HasTotalLabel reports whether the row starts with a word such as "Total".
func (r Row) HasTotalLabel() bool {
	i := slices.IndexFunc(r.Cells, func(cell string) bool { return cell != "" })
	return totalLabel.MatchString(r.Cell(i))
}

// Table is the content of a file.
type Table struct {
	Titles []Row // the rows above the header
	Header Row   // it has no cells if the file has no header
	Rows   []Row // without repetitions of the header
}

// Reader describes what its caller expects in a file.
type Reader struct {
	// IsHeader reports whether a row names the columns.
	IsHeader func(Row) bool
	// IsData reports whether a row is certainly data, so that no header can follow it. It is optional.
	IsData func(Row) bool
	// IsLiteral reports whether a line is a single value that is not CSV, such as JSON. It is optional.
	IsLiteral func(line string) bool
}

// Read returns the table in text, without comments and decoration. It prefers a separator that
// gives a header, because a title may contain another one.
func (r Reader) Read(text string) (Table, error) {
	content := r.scan(text)
	first := content.firstSeparator()
	for _, separator := range []rune{first, ',', ';', '\t', '|'} {
		rows, _ := content.rows(separator) // none after an error
		if i := r.findHeader(rows); i >= 0 {
			t := Table{Titles: slices.Clone(rows[:i]), Header: rows[i]}
			t.Rows = slices.DeleteFunc(rows[i+1:], func(row Row) bool { // several exports in one file
				return slices.Equal(row.Cells, t.Header.Cells)
			})
			return t, nil
		}
	}
	rows, err := content.rows(first)
	return Table{Rows: rows}, err
}

// findHeader returns the index of the row that names the columns, or -1. Only titles may precede it.
func (r Reader) findHeader(rows []Row) int {
	widest := 0 // of the preceding rows that could also be data
	for i, row := range rows {
		if r.IsData != nil && r.IsData(row) {
			break
		}
		if len(row.Cells) > widest && r.IsHeader(row) {
			return i
		}
		if isText := strings.Contains(row.Cells[0], " "); !isText {
			widest = max(widest, len(row.Cells))
		}
	}
	return -1
}

// CheckNotRounded returns an error for a long number that a spreadsheet has saved as 1.23E+15.
func CheckNotRounded(cell string) error {
	if roundedNumber.MatchString(cell) {
		return errors.New("a spreadsheet has rounded a number: format its column as text, and export the file again")
	}
	return nil
}

// rows parses the lines as CSV.
func (c content) rows(separator rune) (rows []Row, err error) {
	reader := csv.NewReader(strings.NewReader(c.csv))
	reader.Comma = separator
	reader.FieldsPerRecord = -1
	reader.TrimLeadingSpace = separator != '\t'
	rows = slices.Clone(c.literals)
	for {
		cells, err := reader.Read()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		for i, cell := range cells {
			cells[i] = strings.TrimSpace(cell)
		}
		for len(cells) > 0 && cells[len(cells)-1] == "" { // spreadsheets pad rows
			cells = cells[:len(cells)-1]
		}
		if len(cells) > 0 {
			line, _ := reader.FieldPos(0)
			rows = append(rows, Row{Line: line, Cells: cells})
		}
	}
	slices.SortFunc(rows, func(a, b Row) int { return a.Line - b.Line })
	for i := range rows {
		rows[i].IsUnderlined = c.rules[rows[i].Line+1]
	}
	return rows, nil
}

// firstSeparator returns the first comma, semicolon or tab outside of quotes, which is how
// spreadsheets in different locales separate columns. A table that is drawn with rules uses bars.
func (c content) firstSeparator() rune {
	if c.hasColumnRule {
		return '|'
	}
	isQuoted := false
	for _, r := range c.csv {
		isQuoted = isQuoted != (r == '"')
		if !isQuoted && strings.ContainsRune(",;\t", r) {
			return r
		}
	}
	return ','
}
