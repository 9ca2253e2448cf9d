package state

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/node/api/client"
)

var (
	// keyColumnTitles are in order of precedence.
	keyColumnTitles   = []*regexp.Regexp{regexp.MustCompile(`(?i)^keys?$`), regexp.MustCompile(`(?i)^([a-z]+[ _])*keys?$`)}
	idColumnTitle     = regexp.MustCompile(`(?i)^([a-z]+[ _])*(id|number|reference)s?$`)
	valueColumnTitle  = regexp.MustCompile(`(?i)^(value|result)s?$`)
	statusColumnTitle = regexp.MustCompile(`(?i)^([a-z]+[ _])*(status|state|outcome)$`)
	failedStatus      = regexp.MustCompile(`(?i)^(fail|error|declin|den[iy]|reject|cancel|void|expire|pending|unpaid|incomplete)`)
	totalLabel        = regexp.MustCompile(`(?i)^(grand |sub)?(totals?|sum):?( .*)?$`)
	roundedNumber     = regexp.MustCompile(`(^|[^\pL\pN])\d[.,]\d+E\+\d\d$`)
	hexIDLikeFloat    = regexp.MustCompile(`^\d+[eE]\d+$`)
)

// onceFile parses the CSV file of 'coflux once record'.
type onceFile struct {
	fallback  string // the value of rows that have none
	closed    bool
	templates onceTemplates
}

// csvRow is a row that is not empty. Its cells are trimmed, and the last one is not empty.
type csvRow struct {
	line  int
	cells []string
}

func (r csvRow) cell(column int) string {
	if column < 0 || column >= len(r.cells) {
		return ""
	}
	return r.cells[column]
}

// onceColumns is the layout of a file. value is -1 if no column has the values.
type onceColumns struct{ key, value, count int }

// parse returns the keys, and the rows that it has skipped as titles or totals.
func (f onceFile) parse(text string) (keys []client.RecordedOnceKey, skipped []csvRow, err error) {
	rows, headerIndex, err := f.readTable(strings.ReplaceAll(text, "\r", "\n"))
	if err != nil {
		return nil, nil, err
	}
	columns, header := onceColumns{key: 0, value: 1, count: 2}, csvRow{}
	if headerIndex >= 0 {
		skipped, header, rows = slices.Clone(rows[:headerIndex]), rows[headerIndex], rows[headerIndex+1:]
		if columns, err = f.columns(header); err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", header.line, err)
		}
	}
	if last := len(rows) - 1; last > 0 && f.isTotal(rows[last]) {
		skipped, rows = append(skipped, rows[last]), rows[:last]
	}
	lines := map[string]int{}
	if err := f.checkStatuses(header, rows); err != nil {
		return nil, nil, err
	}
	for _, row := range rows {
		if slices.Equal(row.cells, header.cells) { // several exports in one file
			continue
		}
		entry, err := f.parseRow(row, columns)
		if err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", row.line, err)
		}
		if lines[entry.Key] > 0 {
			return nil, nil, fmt.Errorf("line %d: the key %q is also in line %d", row.line, entry.Key, lines[entry.Key])
		}
		lines[entry.Key], keys = row.line, append(keys, entry)
	}
	if len(keys) == 0 {
		return nil, nil, errors.New("there are no keys")
	}
	return keys, skipped, nil
}

// checkStatuses refuses an export that also lists failures, which would be recorded as successes.
func (f onceFile) checkStatuses(header csvRow, rows []csvRow) error {
	column := slices.IndexFunc(header.cells, statusColumnTitle.MatchString)
	isIgnored := column >= 0 && len(header.cells) > 2 && !f.closed
	for _, row := range rows {
		if isIgnored && failedStatus.MatchString(row.cell(column)) {
			return fmt.Errorf("line %d has the status %q, but every key would be recorded as succeeded: remove such rows, or that column", row.line, row.cell(column))
		}
	}
	return nil
}

// readTable returns the rows, and the index of the header or -1. It prefers a separator that gives
// a header, because a title may contain another one.
func (f onceFile) readTable(text string) (rows []csvRow, headerIndex int, err error) {
	first := csvSeparator(text)
	for _, separator := range []rune{first, ',', ';', '\t'} {
		rows, _ := readCSV(text, separator) // none after an error
		if i := f.findHeader(rows); i >= 0 {
			return rows, i, nil
		}
	}
	rows, err = readCSV(text, first)
	return rows, -1, err
}

// findHeader returns the index of the row that names the columns, or -1. Only titles may precede it.
func (f onceFile) findHeader(rows []csvRow) int {
	widest := 0 // of the preceding rows that could also be keys
	for i, row := range rows {
		if f.hasKnownKey(row) {
			break
		}
		if keyColumn(row) >= 0 && len(row.cells) > widest {
			return i
		}
		if isText := strings.Contains(row.cells[0], " "); !isText {
			widest = max(widest, len(row.cells))
		}
	}
	return -1
}

// keyColumn returns the index of the cell that is the title of the keys, or -1.
func keyColumn(row csvRow) int {
	for _, title := range keyColumnTitles {
		if i := slices.IndexFunc(row.cells, title.MatchString); i >= 0 {
			return i
		}
	}
	if idColumnTitle.MatchString(row.cells[0]) {
		return 0
	}
	return -1
}

// columns returns the layout that a header describes.
func (f onceFile) columns(header csvRow) (onceColumns, error) {
	c := onceColumns{key: keyColumn(header), value: slices.IndexFunc(header.cells, valueColumnTitle.MatchString), count: max(len(header.cells), 2)}
	switch {
	case c.value >= 0:
	case c.count == 2:
		c.value = 1 - c.key
	case f.fallback == "" && !f.closed:
		return c, fmt.Errorf(`none of the %d columns is named "value": rename the one that has the results, or pass --value null`, c.count)
	}
	return c, nil
}

func (f onceFile) hasKnownKey(row csvRow) bool {
	return slices.ContainsFunc(row.cells, f.templates.identifies)
}

func (f onceFile) isTotal(row csvRow) bool {
	label := row.cells[slices.IndexFunc(row.cells, func(cell string) bool { return cell != "" })]
	return totalLabel.MatchString(label) && !f.hasKnownKey(row)
}

// parseRow returns the key and the value of a row.
func (f onceFile) parseRow(row csvRow, columns onceColumns) (entry client.RecordedOnceKey, err error) {
	key, value := row.cell(columns.key), row.cell(columns.value)
	entry = client.RecordedOnceKey{Key: key, Value: f.fallback}
	switch {
	case len(row.cells) > columns.count:
		err = fmt.Errorf(`there are %d columns instead of at most %d: remove the others, or add a header with "key" and "value"`, len(row.cells), columns.count)
	case key == "":
		err = errors.New("the key is empty")
	case !utf8.ValidString(key + value):
		err = errors.New("the text is not UTF-8")
	case roundedNumber.MatchString(key), roundedNumber.MatchString(value):
		err = errors.New("a spreadsheet has rounded a number: format its column as text, and export the file again")
	case value != "":
		if entry.Value, err = parseOnceValue(value); err != nil {
			err = fmt.Errorf("the value is not valid JSON: %w", err)
		}
	}
	return entry, err
}

// parseOnceValue parses a result like an argument, but keeps an ID such as 12e3 a string.
func parseOnceValue(text string) (string, error) {
	if hexIDLikeFloat.MatchString(text) {
		return `"` + text + `"`, nil
	}
	return values.ParseArgument(text, client.Parameter{})
}

func readCSV(text string, separator rune) (rows []csvRow, err error) {
	reader := csv.NewReader(strings.NewReader(text))
	reader.Comma, reader.FieldsPerRecord, reader.TrimLeadingSpace = separator, -1, separator != '\t'
	for {
		cells, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return rows, nil
		} else if err != nil {
			return nil, err
		}
		for i, cell := range cells {
			cells[i] = strings.TrimSpace(strings.TrimPrefix(cell, "\ufeff")) // concatenated files may each start with a BOM
		}
		for len(cells) > 0 && cells[len(cells)-1] == "" { // spreadsheets pad rows
			cells = cells[:len(cells)-1]
		}
		isMarkdownFence := len(cells) == 1 && strings.HasPrefix(cells[0], "```")
		if line, _ := reader.FieldPos(0); len(cells) > 0 && !isMarkdownFence {
			rows = append(rows, csvRow{line, cells})
		}
	}
}

// csvSeparator returns the first comma, semicolon or tab outside of quotes, which is how spreadsheets
// in different locales separate columns.
func csvSeparator(text string) rune {
	isQuoted := false
	for _, r := range text {
		if isQuoted = isQuoted != (r == '"'); !isQuoted && strings.ContainsRune(",;\t", r) {
			return r
		}
	}
	return ','
}
