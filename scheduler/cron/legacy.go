package cron

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Legacy reports whether commit 4ed3e10, which used another parser, interpreted an expression
// differently. If so, it returns an equivalent expression that preserves the old meaning.
func Legacy(text string) (equivalent string, changed bool) {
	parts, err := split(text)
	if err != nil {
		return "", false
	}
	current, currentErr := parseFields(parts)
	var entries []string
	for entry := range strings.SplitSeq(parts[4], ",") {
		entries = append(entries, legacyWeekdays(entry))
	}
	parts[4] = strings.Join(entries, ",")
	for _, i := range []int{2, 4} { // a wildcard anywhere in a list left the day unrestricted
		if list := strings.Split(parts[i], ","); slices.Contains(list, "*") || slices.Contains(list, "?") {
			parts[i] = "*"
		}
	}
	old, err := parseFields(parts)
	if err != nil || currentErr == nil && sameDays(old, current) {
		return "", false
	}
	return strings.Join(parts, " "), true
}

// legacyWeekdays translates one entry of the day of the week. The old parser read 7 and all numbers
// with a leading zero as 0, and ended a range at Saturday if its end was 0. It added Sunday only to
// a range that ended in 7 or a name, and had no step.
func legacyWeekdays(entry string) string {
	if len(entry) > 1 && entry[0] == '0' && '0' <= entry[1] && entry[1] <= '7' {
		entry = "0" + entry[2:]
	}
	span, step, stepped := strings.Cut(entry, "/")
	first, last, ranged := strings.Cut(span, "-")
	from, fromOK := fields[4].value(first)
	to, toOK := fields[4].value(last)
	if !ranged || !fromOK || !toOK || to%7 != 0 && last[0] != '0' {
		return entry
	}
	span = strconv.Itoa(from%7) + "-6"
	switch {
	case stepped:
		return span + "/" + step
	case last[0] != '0':
		return span + ",0"
	}
	return span
}

// sameDays reports whether two expressions allow the same days. 28 years contain every combination
// of a month, its length and its first weekday.
func sameDays(a, b *expression) bool {
	weekday := func(day time.Time) bool { return day.Weekday() != time.Saturday && day.Weekday() != time.Sunday }
	for i := range 28 * 12 {
		first := time.Date(2001, time.Month(1+i), 1, 0, 0, 0, 0, time.UTC)
		if a.allowed(first, weekday) != b.allowed(first, weekday) {
			return false
		}
	}
	return true
}
