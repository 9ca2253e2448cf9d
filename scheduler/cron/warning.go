package cron

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Warning explains a valid expression that probably does not mean what its author intends, and how
// to write either meaning. It returns "" for any other text.
func Warning(text string) string {
	parts, err := split(ResolveRandom(text, text))
	if err != nil || !isValid(text) {
		return ""
	}
	return cmp.Or(weekdayStepWarning(parts[4]), stepWarning(parts), eitherDayWarning(parts[2], parts[4]), everyMinuteWarning(parts[0], parts[1]))
}

const everyOtherWeekHint = "For every other week, see 'coflux docs every other Friday'"

// weekdayStepWarning detects a step that is meant to count weeks, as in `fri/2` and `*/14`.
func weekdayStepWarning(list string) string {
	f := &fields[4]
	for entry := range strings.SplitSeq(list, ",") {
		from, to, step, ok := f.parseRange(entry)
		followsOneDay := from == to || !strings.ContainsAny(entry, "*-")
		countsWeeks := followsOneDay && step > 1 || step > 7
		if !ok || !countsWeeks {
			continue
		}
		var days []string
		for day := from; day <= max(from, to); day += step {
			days = append(days, f.names[day%7][:3])
		}
		return fmt.Sprintf("%s means %s in every week, because a step counts days within one week. For twice a month, write %s#1,%[3]s#3. %s",
			entry, strings.Join(days, ","), days[0], everyOtherWeekHint)
	}
	return ""
}

// stepFields describes the fields in which `*/N` may be mistaken for an interval. Steps below
// minUneven are common, and close enough to one.
var stepFields = [4]struct {
	period, once, unit string
	minUneven          int
}{{"hour", "an hour", "m", 31}, {"day", "a day", "h", 13}, {"month", "a month", "d", 7}, {"year", "a year", "", 7}}

// stepWarning detects a step that is far from an interval, because it starts again in each period.
func stepWarning(parts []string) string {
	for i, s := range stepFields {
		f := &fields[i]
		from, to, step, ok := f.parseRange(parts[i])
		isWholeField := ok && from == f.min && to == f.last
		if !isWholeField || step < s.minUneven || step == to-from+1 {
			continue
		}
		_, typed, _ := strings.Cut(parts[i], "/") // step is clamped
		var values []string
		for n := from; n <= to; n += step {
			values = append(values, strconv.Itoa(n))
		}
		meaning := "once " + s.once
		if len(values) > 1 {
			meaning = strings.Join(values, ",") + " in each " + s.period
		}
		warning := fmt.Sprintf("as in cron, %s as the %s means %s", parts[i], f.name, meaning)
		if s.unit == "" {
			return warning + ". List the months instead"
		}
		return fmt.Sprintf("%s. For a fixed interval, use every %s%s instead of an expression", warning, typed, s.unit)
	}
	return ""
}

// eitherDayWarning detects one week of the month with a day of the week, as in `1-7 * mon`.
func eitherDayWarning(monthDays, weekDays string) string {
	first, _, _ := strings.Cut(monthDays, ",")
	from, to, step, ok := fields[2].parseRange(first)
	day, isOneDay := fields[4].value(weekDays)
	isOneWeek := ok && step == 1 && to-from == 6
	if !isOneWeek || !isOneDay {
		return ""
	}
	name := fields[4].names[day%7][:3]
	return fmt.Sprintf("as in cron, either day field may match, so it runs on each of the days %s and also on every %s. For one %[2]s of the month, write * as the day of the month, and %[2]s#1 to %[2]s#5 or %dL as the day of the week",
		monthDays, name, day%7)
}

// everyMinuteWarning detects a forgotten minute, as in `* 2 * * *` and `* */6 * * *`.
func everyMinuteWarning(minutes, hours string) string {
	from, to, step, ok := fields[1].parseRange(hours)
	if isSingleHours := ok && (from == to || step > 1); minutes != "*" || !isSingleHours {
		return ""
	}
	return fmt.Sprintf("* as the minute means 60 runs in the hour %s. Write 0 for one run, or */1 if you mean every minute", hours)
}
