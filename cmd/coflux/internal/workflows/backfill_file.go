package workflows

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/csvtable"
)

var (
	titleSuffix = regexp.MustCompile(`^(s|es|(id|key|number|no|nr|reference|code|name)s?)?$`)
	bareIDTitle = regexp.MustCompile(`(?i)^(id|key|number|reference)s?$`)
	idTitle     = regexp.MustCompile(`^\pL[\pL _]*([ _](?i:id|key|number|reference)s?|[a-z]I[dD]s?)$`)
	// countedTotal matches a total that has nothing but its label and numbers.
	countedTotal = regexp.MustCompile(`(?i)^(grand |sub)?(totals?|sum|summe|gesamt)[\s:=]\PL*\d\PL*$`)
	// moreColumns matches a value that another column follows.
	moreColumns = regexp.MustCompile(`[;\t│]|\S {2,}\S`)
	// annotated matches a value with a bullet, a comment or a spreadsheet's markup, and placeholders
	// for a missing value.
	annotated = regexp.MustCompile(
		"^([-*•] |\\d+[.)] |=\"|`.*`$|(NULL|#?N/A|#[A-Z/0]+[!?]|-+|\\.\\.\\.|…)$)|\\s(#|//|--)\\s",
	)
)

// eachFile parses the file of --each NAME=@FILE.
type eachFile struct{ name string }

// parse returns the values in the syntax of submit, and the rows that it has skipped as titles, a
// header or totals.
func (f eachFile) parse(text string) (list []string, skipped []csvtable.Row, err error) {
	if line := strings.TrimSpace(text); strings.Contains(line, ",") && !strings.ContainsAny(line, "\r\n") {
		list, err = splitList(line)
		if slices.ContainsFunc(list, f.isNamedBy) {
			return nil, nil, errors.New("there are no values below the header")
		}
		return list, nil, err
	}
	t, err := csvtable.Reader{IsHeader: f.isHeader, IsLiteral: isLiteralLine}.Read(text)
	if err != nil {
		return nil, nil, err
	}
	column, err := f.column(t)
	if err != nil {
		return nil, nil, err
	}
	skipped = t.Titles
	if len(t.Header.Cells) > 0 {
		skipped = append(skipped, t.Header)
	}
	var rows []csvtable.Row
	for _, row := range t.Rows {
		if row.Literal == "" && countedTotal.MatchString(strings.TrimSpace(strings.Join(row.Cells, " "))) {
			skipped = append(skipped, row)
		} else {
			rows = append(rows, row)
		}
	}
	if len(rows) == 0 {
		return nil, nil, errors.New("there are no values")
	}
	c := newEachColumn(f.name, t.Header, column, rows)
	for i, row := range rows {
		value, err := c.value(i)
		if err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", row.Line, err)
		}
		list = append(list, value)
	}
	return list, skipped, nil
}

// isLiteralLine reports whether a line is one value with quotes or brackets that CSV would misread.
func isLiteralLine(line string) bool {
	if strings.ContainsAny(line[:1], `"'[{`) {
		return json.Valid([]byte(line)) || literalString.FindString(line) == line
	}
	return strings.Contains(line, `"`) && !strings.ContainsAny(line, ",;\t|")
}

// foldTitle makes "Order ID", "orderId" and "order_id" equal.
func foldTitle(title string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune(` _-.:#*"`+"\u00a0", r) {
			return -1
		}
		return unicode.ToLower(r)
	}, title)
}

// isNamedBy reports whether a cell is the title of the argument, as "Order no." is for order.
func (f eachFile) isNamedBy(cell string) bool {
	title := foldTitle(cell)
	name := foldTitle(f.name)
	suffix, hasName := strings.CutPrefix(title, name)
	return (hasName && titleSuffix.MatchString(suffix)) || (title != "" && title+"id" == name)
}

func (f eachFile) isHeader(row csvtable.Row) bool {
	if row.IsUnderlined && !slices.ContainsFunc(row.Cells, hasDigitOrAt) {
		return true
	}
	if len(row.Cells) == 1 && idTitle.MatchString(row.Cells[0]) {
		return true
	}
	return slices.ContainsFunc(row.Cells, f.isNamedBy) || slices.ContainsFunc(row.Cells, bareIDTitle.MatchString)
}

// column returns the index of the column that has the values.
func (f eachFile) column(t csvtable.Table) (int, error) {
	header := t.Header
	if len(header.Cells) == 0 {
		return 0, nil
	}
	isExact := func(cell string) bool { return foldTitle(cell) == foldTitle(f.name) }
	if len(header.Cells) == 1 {
		// Among words, "id" may be a language and "user_id" the name of a column.
		hasCodes := slices.ContainsFunc(t.Rows, func(row csvtable.Row) bool { return hasDigitOrAt(row.Cell(0)) })
		if len(t.Rows) > 0 && !hasCodes && !header.IsUnderlined && !f.isNamedBy(header.Cells[0]) {
			return 0, fmt.Errorf("line %d: %w", header.Line, errMayBeHeader(header.Cells[0], f.name))
		}
		return 0, nil
	}
	for _, matches := range []func(string) bool{isExact, f.isNamedBy, bareIDTitle.MatchString} {
		i := slices.IndexFunc(header.Cells, matches)
		if i < 0 {
			continue
		}
		if !slices.ContainsFunc(header.Cells[i+1:], matches) {
			return i, nil
		}
		break
	}
	return 0, fmt.Errorf("line %d: it is unclear which of the %d columns has the values: name only that one %q",
		header.Line, len(header.Cells), f.name)
}

func errMayBeHeader(cell, name string) error {
	return fmt.Errorf("%q may be a header: remove it or, if it is a value, add the line %q above it", cell, name)
}

func hasDigitOrAt(text string) bool { return strings.ContainsAny(text, "0123456789@") }

// isCode reports whether a value looks like an ID, a date or an address.
func isCode(text string) bool {
	return hasDigitOrAt(text) && !strings.ContainsFunc(text, unicode.IsSpace)
}

// eachColumn is the column of a file that has the values. A line that is unlike most of the others
// may be a title, a note or a comment, so it is refused unless it is quoted.
type eachColumn struct {
	name   string
	header csvtable.Row
	index  int
	rows   []csvtable.Row

	// The numbers of values that are codes, have a digit or @, start with #, and are literals.
	codes, withDigit, withHash, literals int
}

func newEachColumn(name string, header csvtable.Row, index int, rows []csvtable.Row) eachColumn {
	c := eachColumn{name: name, header: header, index: index, rows: rows}
	for _, row := range rows {
		cell := row.Cell(index)
		if isCode(cell) {
			c.codes++
		}
		if hasDigitOrAt(cell) {
			c.withDigit++
		}
		if strings.HasPrefix(cell, "#") {
			c.withHash++
		}
		if row.Literal != "" {
			c.literals++
		}
	}
	return c
}

// value returns the value of a row, in the syntax of submit.
func (c eachColumn) value(i int) (string, error) {
	row := c.rows[i]
	cell := row.Cell(c.index)
	width := max(len(c.header.Cells), 1)
	isQuoted := row.Literal != "" && strings.ContainsAny(row.Literal[:1], `"'[{`)
	isFirstWithoutHeader := i == 0 && len(c.header.Cells) == 0
	switch {
	case len(row.Cells) > width:
		return "", c.errMoreColumns(row)
	case isFirstWithoutHeader && c.isOnlyWord(cell) && (!isQuoted || c.literals == len(c.rows)):
		return "", errMayBeHeader(cell, c.name)
	case isQuoted && c.index == 0 && row.Literal[0] == '\'':
		return values.Quoted(row.Literal[1 : len(row.Literal)-1]), nil
	case isQuoted && c.index == 0:
		return row.Literal, csvtable.CheckNotRounded(cell)
	case cell == "":
		return "", fmt.Errorf("the column %q is empty: fill it in, or remove the line", c.header.Cell(c.index))
	case width == 1 && moreColumns.MatchString(cell), len(c.header.Cells) == 0 && strings.Contains(cell, "|"):
		return "", c.errMoreColumns(row)
	case row.Literal != "":
		cell = row.Literal
	}
	if c.mayNotBeValue(i, cell) {
		return "", fmt.Errorf("%q may not be a value: remove it, or put it in double quotes on a line of its own", cell)
	}
	return cell, csvtable.CheckNotRounded(cell)
}

func (c eachColumn) errMoreColumns(row csvtable.Row) error {
	text := strings.Join(row.Cells, ", ")
	if len(c.header.Cells) > 1 {
		return fmt.Errorf("%.80q has more columns than the header: put values with a separator in double quotes", text)
	}
	return fmt.Errorf("%.80q has several columns: keep one, or add a header that names one of them %q. "+
		"If it is one value, put it in double quotes", text, c.name)
}

// isOnlyWord reports whether all values but this one have a digit or an @.
func (c eachColumn) isOnlyWord(cell string) bool {
	return len(c.rows) > 1 && c.withDigit == len(c.rows)-1 && !hasDigitOrAt(cell)
}

// mayNotBeValue reports whether the unquoted cell of row i may be decoration, a comment or a note.
func (c eachColumn) mayNotBeValue(i int, cell string) bool {
	row := c.rows[i]
	hasSpace := strings.ContainsFunc(cell, unicode.IsSpace)
	isLast := i == len(c.rows)-1
	isFootnote := isLast && hasSpace && len(row.Cells) == 1 && len(c.header.Cells) > 1
	isTotal := isLast && row.HasTotalLabel() && slices.ContainsFunc(row.Cells, hasDigitOrAt)
	isCommentedOut := cell[0] == '#' && c.withHash < len(c.rows)
	isOpenJSON := (cell[0] == '[' && !strings.Contains(cell, "]")) || (cell[0] == '{' && !strings.Contains(cell, "}"))
	isAmongCodes := (hasSpace && 2*c.codes >= len(c.rows)) || (isLast && len(c.rows) > 2 && c.isOnlyWord(cell))
	isTitle := eachFile{c.name}.isNamedBy(cell) // below a title that could be a value
	return isTitle || isFootnote || isTotal || isCommentedOut || isOpenJSON || isAmongCodes ||
		annotated.MatchString(cell)
}
