package workflows

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/csvtable"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

// eachArgument is the parsed value of --each.
type eachArgument struct {
	name    string
	values  []string // in the syntax of submit
	isRange bool
	// mayBeUnsplit is set for a single value that looks like a list, or like the name of a file.
	mayBeUnsplit bool
	identity     string   // determines the default name of the backfill
	notes        []string // describe the lines and values that do not become runs
}

// parseEach parses NAME=VALUES. read returns the text of a file, or of stdin for "-".
func parseEach(text string, read func(path string) (string, error)) (each eachArgument, err error) {
	name, list, _ := strings.Cut(text, "=")
	each.name, list = strings.TrimSpace(name), strings.TrimSpace(list)
	if each.name == "" || list == "" {
		return each, errors.New("use --each to specify the values to run the workflow for, as in --each day=2026-01-01..2026-01-31")
	}
	list, isFile, err := readEachFile(list, read)
	if err != nil {
		return each, err
	}
	var skipped []csvtable.Row
	if isFile {
		each.values, skipped, err = eachFile{each.name}.parse(list)
	} else {
		each.values, err = splitList(list)
	}
	if err != nil {
		return each, fmt.Errorf("--each %s: %w", each.name, err)
	}
	for _, row := range skipped {
		each.notes = append(each.notes, fmt.Sprintf("skipped line %d as a title, a header or a total: %.80q",
			row.Line, strings.Join(row.Cells, " ")))
	}
	isRange := func(value string) bool { return strings.Contains(value, "..") && !json.Valid([]byte(value)) }
	if !isFile && slices.ContainsFunc(each.values, isRange) {
		each.isRange, each.identity = true, text
		each.values, err = expandRange(list)
		return each, err
	}
	each.mayBeUnsplit = len(each.values) == 1 && listLike.MatchString(each.values[0])
	each.identity = each.name + "=" + strings.Join(each.values, ",")
	each.removeDuplicates()
	return each, nil
}

// removeDuplicates keeps the first occurrence of each value, with or without quotes.
func (e *eachArgument) removeDuplicates() {
	seen := map[string]bool{}
	var duplicates []string
	e.values = slices.DeleteFunc(e.values, func(value string) bool {
		if strings.HasPrefix(value, `"`) {
			_ = json.Unmarshal([]byte(value), &value) // other text stays as it is
		}
		isDuplicate := seen[value]
		seen[value] = true
		if isDuplicate {
			duplicates = append(duplicates, value)
		}
		return isDuplicate
	})
	if len(duplicates) > 0 {
		e.notes = append(e.notes, fmt.Sprintf("skipped %s, such as %.80q: each value runs once",
			human.Count(len(duplicates), "duplicate"), duplicates[0]))
	}
}

var listLike = regexp.MustCompile(`^\[.*,|^[^"{].*([;|]| .* |\.(txt|csv)$)`)

// readEachFile returns the content of the file that list refers to, or else list itself.
func readEachFile(list string, read func(path string) (string, error)) (text string, isFile bool, err error) {
	path, hasPrefix := strings.CutPrefix(list, "@")
	if !hasPrefix && list != "-" || strings.ContainsAny(path, ",\n") {
		return list, false, nil
	}
	text, err = read(path)
	if errors.Is(err, fs.ErrNotExist) {
		if isHandle := !strings.ContainsAny(path, `./\`); isHandle { // such as @joe
			return list, false, nil
		}
		err = clierr.WithHint(err, fmt.Sprintf("if %s is a value and not a file, put it in double quotes: '%[1]q'", list))
	}
	return text, true, err
}

// splitList splits a list at either commas or line breaks. It ignores blank lines and trailing commas.
func splitList(text string) (list []string, err error) {
	if err := decode.RequireUTF8(text); err != nil {
		return nil, err
	}
	isSeparator := func(r rune) bool { return r == ',' || r == '\ufeff' || unicode.IsSpace(r) }
	hasCommas, hasLines := false, false
	for {
		rest := strings.TrimLeftFunc(text, isSeparator)
		if rest == "" {
			break
		}
		commas := strings.Count(text[:len(text)-len(rest)], ",")
		if commas > min(len(list), 1) {
			return nil, fmt.Errorf(`value %d is empty: remove the extra comma, or write "" for an empty string`, len(list)+1)
		}
		hasCommas, hasLines = hasCommas || commas > 0, hasLines || commas == 0 && len(list) > 0
		if hasCommas && hasLines {
			return nil, fmt.Errorf("both commas and line breaks separate the values near %q: use a single column, and put values that contain a comma in double quotes", list[len(list)-1])
		}
		var value string
		if value, text, err = cutValue(rest); err != nil {
			return nil, err
		}
		list = append(list, value)
	}
	if len(list) == 0 {
		return nil, errors.New("there are no values")
	}
	return list, nil
}

var (
	valueEnd      = regexp.MustCompile(`^[ \t]*([,\r\n]|$)`)
	literalString = regexp.MustCompile(`^("[^"\n]*"|'[^'\n]*')`)
)

// cutValue returns the first value of a list, and the text after it.
func cutValue(text string) (value, rest string, err error) {
	kind := strings.IndexByte(`"[{`, text[0])
	var raw json.RawMessage
	if kind >= 0 && json.NewDecoder(strings.NewReader(text)).Decode(&raw) == nil && valueEnd.MatchString(text[len(raw):]) {
		return string(raw), text[len(raw):], nil
	}
	if literal := literalString.FindString(text); literal != "" && valueEnd.MatchString(text[len(literal):]) {
		return values.Quoted(literal[1 : len(literal)-1]), text[len(literal):], nil
	}
	end := strings.IndexAny(text+",", ",\r\n")
	value = strings.TrimSpace(text[:end])
	if kind >= 0 && strings.IndexByte(value[1:], `"]}`[kind]) < 0 {
		err = fmt.Errorf("the value %s has no closing %c: write a list without brackets, as in eu,us", value, `"]}`[kind])
	} else if strings.Contains(value, "\t") {
		err = fmt.Errorf("the value %q contains a tab: use a single column", value)
	}
	return value, text[end:], err
}

// zeroPadded matches an integer with leading zeros.
var zeroPadded = regexp.MustCompile(`^-?0\d`)

// expandRange returns the values of FIRST..LAST.
func expandRange(list string) (values []string, err error) {
	from, to, _ := strings.Cut(list, "..")
	from, to = strings.TrimSpace(from), strings.TrimSpace(to)
	next := func(int) (string, bool) { return "", false }
	if first, err := strconv.Atoi(from); err == nil {
		if last, err := strconv.Atoi(to); err == nil {
			width := 0
			if zeroPadded.MatchString(from) || zeroPadded.MatchString(to) { // like {007..012} in a shell
				width = max(len(from), len(to))
			}
			next = func(i int) (string, bool) { return fmt.Sprintf("%0*d", width, first+i), first+i <= last }
		}
	}
	for layout, months := range map[string]int{time.DateOnly: 0, "20060102": 0, "2006-01": 1} {
		first, err := time.Parse(layout, from)
		last, err2 := time.Parse(layout, to)
		if layout == "20060102" && (first.Year() < 1900 || last.Year() >= 2200) {
			continue // 10480520 is an order number, not a date in the year 1048
		}
		if err == nil && err2 == nil {
			next = func(i int) (string, bool) {
				at := first.AddDate(0, i*months, i*(1-months))
				return at.Format(layout), !at.After(last)
			}
		}
	}
	for {
		value, inRange := next(len(values))
		if !inRange {
			break
		}
		if values = append(values, value); len(values) > 1000 {
			return nil, errors.New("a backfill can have at most 1000 values: split it into several")
		}
	}
	if len(values) == 0 {
		return nil, fmt.Errorf("%q is not a valid range: use 2026-01-01..2026-01-31, 2026-01..2026-12 or 1..10, with the smaller value first", list)
	}
	return values, nil
}
