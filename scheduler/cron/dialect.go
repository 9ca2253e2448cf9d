package cron

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Syntax used by other schedulers.
var (
	intervalPattern        = regexp.MustCompile(`^(?:@?every |rate\()(\d+) ?(s|m|h|d)[a-z]*\)?$`)
	clockTimePattern       = regexp.MustCompile(`^(\d{1,2}):(\d\d)$`)
	zonePrefixPattern      = regexp.MustCompile(`^(?:cron_tz|tz)=(\S+) (.+)$`)
	cronCallPattern        = regexp.MustCompile(`^cron\((.+)\)$`)
	jenkinsHashPattern     = regexp.MustCompile(`\bh\b(?:\((\d+)-(\d+)\))?`)
	twelveHourPattern      = regexp.MustCompile(`\b(\d{1,2})(am|pm)\b`)
	numberedWeekdayPattern = regexp.MustCompile(` \d\S*$`)
	weekdaysPattern        = regexp.MustCompile(`\bweek ?days?\b`)
	yearFieldPattern       = regexp.MustCompile(`^(\*|\?|\d{4}([-,/]\d+)*)$`)
)

// suggestSyntax suggests how to write an expression from another scheduler in this syntax. It
// returns "" if the expression is not recognized.
func suggestSyntax(text string) string {
	text = strings.Join(strings.Fields(strings.ToLower(text)), " ")
	if match := intervalPattern.FindStringSubmatch(text); match != nil {
		return fmt.Sprintf("for an interval, use every %s%s instead of an expression", match[1], match[2])
	}
	if text == "@reboot" {
		return "a mesh has no boot event, so submit the workflow from a service on that machine"
	}
	if phrase := weekdaysPattern.ReplaceAllString(text, "working day"); phrase != text {
		if _, err := parsePhrase(phrase); err == nil {
			if strings.HasPrefix(phrase, "working") {
				phrase = "every " + phrase
			}
			return fmt.Sprintf("write %q", phrase)
		}
	}
	if match := zonePrefixPattern.FindStringSubmatch(text); match != nil && isValid(match[2]) {
		return fmt.Sprintf("write %q, and specify the time zone separately", match[2])
	}
	if translated := translate(text); translated != text && isValid(translated) {
		if strings.Contains(text, "?") && numberedWeekdayPattern.MatchString(translated) {
			return fmt.Sprintf("write %q, but name the day of the week: 1 is Monday here, and Sunday in Quartz and AWS", translated)
		}
		return fmt.Sprintf("write %q", translated)
	}
	return ""
}

// translate converts an expression to this package's syntax, as far as possible.
func translate(text string) string {
	if shortcuts["@"+text] != "" {
		return "@" + text
	}
	if match := clockTimePattern.FindStringSubmatch(text); match != nil {
		hour, _ := strconv.Atoi(match[1])
		minute, _ := strconv.Atoi(match[2])
		return fmt.Sprintf("%d %d * * *", minute, hour)
	}
	if inner := cronCallPattern.FindStringSubmatch(text); inner != nil {
		text = inner[1]
	}
	text = strings.ReplaceAll(text, "h/", "*/") // Jenkins chooses a number for each job
	text = jenkinsHashPattern.ReplaceAllString(text, "$1~$2")
	text = twelveHourPattern.ReplaceAllStringFunc(text, func(hour string) string {
		n, _ := strconv.Atoi(hour[:len(hour)-2])
		if n %= 12; strings.HasSuffix(hour, "pm") {
			n += 12
		}
		return strconv.Itoa(n)
	})
	parts := strings.Fields(text)
	if n := len(parts); n > len(fields) {
		switch last := parts[n-1]; {
		case n == len(fields)+2 && isValid(strings.Join(parts[1:n-1], " ")): // seconds first, years last
			parts = parts[1 : n-1]
		case n == len(fields)+1 && yearFieldPattern.MatchString(last) && (last != "*" || parts[2] == "?" || parts[4] == "?"):
			parts = parts[:n-1]
		case n == len(fields)+1 && last == "*" && parts[3] == "*" && parts[4] != "*":
			parts = parts[:n-1] // days of the week and a year are likelier than seconds and months
		case n == len(fields)+1 && isValid(strings.Join(parts[1:], " ")):
			parts = parts[1:]
		default: // a crontab line followed by its command
			parts = parts[:len(fields)]
		}
	}
	return strings.Join(parts, " ")
}

// isValid reports whether text is a valid expression.
func isValid(text string) bool {
	parts, err := split(ResolveRandom(text, text))
	if err == nil {
		_, err = parseFields(parts)
	}
	return err == nil
}
