package csvtable

import (
	"regexp"
	"strings"
)

var (
	// comment needs a space after its marker, because #1001 is an order number.
	comment = regexp.MustCompile(`^(#+|//|--)( |$)`)
	// rule matches the lines that database clients and Markdown draw around a header.
	rule       = regexp.MustCompile(`^[-=+|: ]*(---|===|\| ?:?--|--\+)[-=+|: ]*$`)
	columnRule = regexp.MustCompile(`[-=: ][+|][-=: ]`)
	// decoration matches a Markdown fence, Excel's hint for the separator, and a count of rows.
	decoration = regexp.MustCompile("(?i)^(```.*|~~~\\w*|\"?sep=.?\"?|" +
		`\(\d+ rows?( affected)?\)|\d+ rows? (in set.*|selected\.?))$`)
)

// content is a file without its comments and decoration.
type content struct {
	csv           string // the removed lines are blank, so that the others keep their numbers
	literals      []Row
	rules         map[int]bool // by line number
	hasColumnRule bool
}

func (r Reader) scan(text string) content {
	c := content{rules: map[int]bool{}}
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
	isQuoted := false // within a cell that spans lines
	for i, line := range lines {
		if !isQuoted {
			// Concatenated files may each start with a byte order mark.
			line = c.add(i+1, strings.TrimPrefix(line, "\ufeff"), r.IsLiteral)
		}
		isQuoted = isQuoted != (strings.Count(line, `"`)%2 == 1)
		lines[i] = line
	}
	c.csv = strings.Join(lines, "\n")
	return c
}

// add records a line that is not CSV, and returns what is left to parse.
func (c *content) add(number int, line string, isLiteral func(string) bool) string {
	bare := strings.TrimSpace(strings.TrimRight(line, ",;\t ")) // spreadsheets pad rows
	switch {
	case rule.MatchString(bare):
		c.rules[number] = true
		c.hasColumnRule = c.hasColumnRule || columnRule.MatchString(bare)
	case comment.MatchString(bare), decoration.MatchString(bare):
	case bare != "" && isLiteral != nil && isLiteral(bare):
		c.literals = append(c.literals, Row{Line: number, Cells: []string{strings.Trim(bare, `"'`)}, Literal: bare})
	case strings.HasPrefix(bare, "|") && strings.HasSuffix(bare[1:], "|"): // the border of a table
		return bare[1 : len(bare)-1]
	default:
		return line
	}
	return ""
}
