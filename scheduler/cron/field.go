package cron

import (
	"fmt"
	"strconv"
	"strings"
)

// field is one of the five parts of an expression.
type field struct {
	name     string
	min, max int
	last     int      // the greatest distinct value; for weekdays, both 0 and 7 mean Sunday
	names    []string // names of the values from min on; three letters suffice
	valid    string   // for error messages
}

var fields = [5]field{
	{name: "minute", max: 59, last: 59, valid: "numbers from 0 to 59"},
	{name: "hour", max: 23, last: 23, valid: "numbers from 0 to 23"},
	{name: "day of the month", min: 1, max: 31, last: 31, valid: "numbers from 1 to 31"},
	{name: "month", min: 1, max: 12, last: 12, valid: "numbers from 1 to 12, or names from jan to dec", names: []string{
		"january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november", "december"}},
	{name: "day of the week", max: 7, last: 6, valid: "numbers from 0 to 7, or names from sun to sat", names: []string{
		"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"}},
}

// value parses a number or name.
func (f *field) value(text string) (n int, ok bool) {
	for i, name := range f.names {
		if text == name || text == name[:3] {
			return f.min + i, true
		}
	}
	n, ok = parseNumber(text)
	return n, ok && f.min <= n && n <= f.max
}

// parseNumber parses digits. Numbers that are too large for any field are clamped to one value.
func parseNumber(text string) (n int, ok bool) {
	for _, c := range []byte(text) {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = min(n*10+int(c-'0'), 1000)
	}
	return n, text != ""
}

// add parses an entry of the field's list into set: `*`, a number or a range, with an optional
// step.
func (f *field) add(set *uint64, entry string) error {
	from, to, step, ok := f.parseRange(entry)
	switch {
	case strings.Contains(entry, "~"):
		return fmt.Errorf("%q must be a range from a lower to a higher value, using %s", entry, f.valid)
	case !ok:
		return f.invalidEntryError(entry)
	case step == 0:
		return fmt.Errorf("%q requires a step of at least 1", entry)
	case from > to:
		return fmt.Errorf("%q ends before it starts, so write %s", entry, f.wrapped(from, to, step))
	}
	for n := from; n <= to; n += step {
		*set |= 1 << n
	}
	return nil
}

// parseRange parses the first and last number that an entry allows, and its step.
func (f *field) parseRange(entry string) (from, to, step int, ok bool) {
	text, stepText, stepped := strings.Cut(entry, "/")
	step, ok = 1, true
	if stepped {
		step, ok = parseNumber(stepText)
	}
	if text == "*" || text == "?" {
		return f.min, f.last, step, ok
	}
	first, second, ranged := strings.Cut(text, "-")
	from, valid := f.value(first)
	to, ok = from, ok && valid
	if ranged {
		to, valid = f.value(second)
		ok = ok && valid
	} else if stepped {
		to = f.last
	}
	switch { // Sunday is the first day of the week or the last one, whichever fits
	case from > to && to == f.min && f.last < f.max:
		to = f.max
	case from > to && from > f.last:
		from = f.min
	}
	return from, to, step, ok
}

// wrapped rewrites a range that wraps around the end of the field in valid cron syntax: nov-feb
// becomes 11,12,1,2.
func (f *field) wrapped(from, to, step int) string {
	count := f.last - f.min + 1
	if step == 1 && to+count-from > 6 {
		return strings.TrimPrefix(fmt.Sprintf("%d-%d,%d-%d", from, f.last, f.min, to), fmt.Sprintf("%d-", f.last))
	}
	var numbers []string
	for n := from; n <= to+count; n += step {
		numbers = append(numbers, strconv.Itoa((n-f.min)%count+f.min))
	}
	return strings.Join(numbers, ",")
}

// invalidEntryError returns an error that lists the field's valid values.
func (f *field) invalidEntryError(entry string) error {
	return fmt.Errorf("%q must consist of %s", entry, f.valid)
}
