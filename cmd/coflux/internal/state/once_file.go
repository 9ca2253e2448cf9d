package state

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/csvtable"
	"github.com/coflux-mesh/coflux/node/api/client"
)

var (
	// keyColumnTitles are in order of precedence.
	keyColumnTitles   = []*regexp.Regexp{regexp.MustCompile(`(?i)^keys?$`), regexp.MustCompile(`(?i)^([a-z]+[ _])*keys?$`)}
	idColumnTitle     = regexp.MustCompile(`(?i)^([a-z]+[ _])*(id|number|reference)s?$`)
	valueColumnTitle  = regexp.MustCompile(`(?i)^(value|result)s?$`)
	statusColumnTitle = regexp.MustCompile(`(?i)^([a-z]+[ _])*(status|state|outcome)$`)
	failedStatus      = regexp.MustCompile(`(?i)^(fail|error|declin|den[iy]|reject|cancel|void|expire|pending|unpaid|incomplete)`)
	inlineComment     = regexp.MustCompile(`\s(#|//|--)\s|\s#\pL`)
	hexIDLikeFloat    = regexp.MustCompile(`^\d+[eE]\d+$`)
)

// onceFile parses the CSV file of 'coflux once record'.
type onceFile struct {
	fallback  string // the value of rows that have none
	closed    bool
	templates onceTemplates
}

// skippedRow is a title or a total.
type skippedRow struct {
	line  int
	cells []string
}

// onceColumns is the layout of a file. value is -1 if no column has the values.
type onceColumns struct{ key, value, count int }

// parse returns the keys, and the rows that it has skipped as titles or totals.
func (f onceFile) parse(text string) (keys []client.RecordedOnceKey, skipped []skippedRow, err error) {
	isHeader := func(row csvtable.Row) bool { return keyColumn(row) >= 0 }
	table, err := csvtable.Reader{IsHeader: isHeader, IsData: f.hasKnownKey}.Read(text)
	if err != nil {
		return nil, nil, err
	}
	columns := onceColumns{key: 0, value: 1, count: 2}
	if len(table.Header.Cells) > 0 {
		if columns, err = f.columns(table.Header); err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", table.Header.Line, err)
		}
	}
	for _, row := range table.Titles {
		skipped = append(skipped, skippedRow{row.Line, row.Cells})
	}
	rows := table.Rows
	if last := len(rows) - 1; last > 0 && rows[last].HasTotalLabel() && !f.hasKnownKey(rows[last]) {
		skipped = append(skipped, skippedRow{rows[last].Line, rows[last].Cells})
		rows = rows[:last]
	}
	lines := map[string]int{}
	seen := map[string]client.RecordedOnceKey{}
	if err := f.checkStatuses(table.Header, rows); err != nil {
		return nil, nil, err
	}
	for _, row := range rows {
		entry, err := f.parseRow(row, columns)
		if err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", row.Line, err)
		}
		if earlier, ok := seen[entry.Key]; ok && earlier == entry {
			continue
		}
		seen[entry.Key] = entry
		if lines[entry.Key] > 0 {
			return nil, nil, fmt.Errorf(
				"line %d: the key %q has another value in line %d",
				row.Line,
				entry.Key,
				lines[entry.Key],
			)
		}
		lines[entry.Key] = row.Line
		keys = append(keys, entry)
	}
	if len(keys) == 0 {
		return nil, nil, errors.New("there are no keys")
	}
	return keys, skipped, nil
}

// checkStatuses refuses an export that also lists failures, which would be recorded as successes.
func (f onceFile) checkStatuses(header csvtable.Row, rows []csvtable.Row) error {
	column := slices.IndexFunc(header.Cells, statusColumnTitle.MatchString)
	isIgnored := column >= 0 && len(header.Cells) > 2 && !f.closed
	for _, row := range rows {
		if isIgnored && failedStatus.MatchString(row.Cell(column)) {
			return fmt.Errorf(
				"line %d has the status %q, but every key would be recorded as succeeded: remove such rows, or that column",
				row.Line,
				row.Cell(column),
			)
		}
	}
	return nil
}

// keyColumn returns the index of the cell that is the title of the keys, or -1.
func keyColumn(row csvtable.Row) int {
	for _, title := range keyColumnTitles {
		if i := slices.IndexFunc(row.Cells, title.MatchString); i >= 0 {
			return i
		}
	}
	if idColumnTitle.MatchString(row.Cells[0]) {
		return 0
	}
	return -1
}

// columns returns the layout that a header describes.
func (f onceFile) columns(header csvtable.Row) (onceColumns, error) {
	c := onceColumns{
		key:   keyColumn(header),
		value: slices.IndexFunc(header.Cells, valueColumnTitle.MatchString),
		count: max(len(header.Cells), 2),
	}
	switch {
	case c.value >= 0:
	case c.count == 2:
		c.value = 1 - c.key
	case f.fallback == "" && !f.closed:
		return c, fmt.Errorf(`none of the %d columns is named "value": rename the one that has the results, or pass --value null`, c.count)
	}
	return c, nil
}

func (f onceFile) hasKnownKey(row csvtable.Row) bool {
	return slices.ContainsFunc(row.Cells, f.templates.identifies)
}

// parseRow returns the key and the value of a row.
func (f onceFile) parseRow(row csvtable.Row, columns onceColumns) (entry client.RecordedOnceKey, err error) {
	key := row.Cell(columns.key)
	value := row.Cell(columns.value)
	roundingErr := cmp.Or(csvtable.CheckNotRounded(key), csvtable.CheckNotRounded(value))
	entry = client.RecordedOnceKey{Key: key, Value: f.fallback}
	switch {
	case len(row.Cells) > columns.count:
		err = fmt.Errorf(
			`there are %d columns instead of at most %d: remove the others, or add a header with "key" and "value"`,
			len(row.Cells),
			columns.count,
		)
	case key == "":
		err = errors.New("the key is empty")
	case inlineComment.MatchString(key), strings.HasPrefix(value, "# "):
		err = errors.New("it may end with a comment: move that to its own line, or pass the key as an argument")
	case roundingErr != nil:
		err = roundingErr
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
