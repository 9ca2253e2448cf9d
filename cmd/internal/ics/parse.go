package ics

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	ical "github.com/arran4/golang-ical"

	"github.com/coflux-mesh/coflux/node/text/decode"
)

var fold = regexp.MustCompile(`\r*\n[ \t]`)

var errNotCalendar = errors.New("not an iCalendar file: it must start with BEGIN:VCALENDAR. " +
	"Export the calendar as .ics, and extract it if it is a .zip")

// parse returns the calendars in a file, which may contain several in sequence (RFC 5545, 3.4).
func parse(data []byte) (calendars []*ical.Calendar, err error) {
	if strings.HasPrefix(string(data), "PK\x03\x04") { // Google Calendar exports a ZIP file
		return nil, errNotCalendar
	}
	content, err := decode.Text(data)
	if err != nil { // a fold may split a character (3.1)
		var unfoldedErr error
		if content, unfoldedErr = decode.Text(fold.ReplaceAll(data, nil)); unfoldedErr != nil {
			return nil, err
		}
	}
	if !strings.Contains(content, "\n") { // the line endings of the classic Mac OS
		content = strings.ReplaceAll(content, "\r", "\n")
	}
	content = strings.TrimSpace(fold.ReplaceAllString(content, ""))
	if !strings.HasPrefix(strings.ToUpper(content), "BEGIN:VCALENDAR") {
		return nil, errNotCalendar
	}
	var text strings.Builder
	for line := range strings.Lines(content) {
		if line = normalize(line); line == "" {
			continue
		}
		if text.WriteString(line + "\r\n"); line != "END:VCALENDAR" {
			continue
		}
		calendar, err := ical.ParseCalendarWithOptions(strings.NewReader(text.String()), ical.WithUnknownPropertyHandler(ical.AcceptUnknownPropertyHandler))
		if err != nil {
			return nil, fmt.Errorf("cannot parse the file: %w", err)
		}
		calendars = append(calendars, calendar)
		text.Reset()
	}
	if text.Len() > 0 {
		return nil, errors.New("the file does not end with END:VCALENDAR, so it may be truncated. Export it again")
	}
	return calendars, nil
}

// normalize converts property and component names to upper case, as the parser expects.
func normalize(line string) string {
	line = strings.TrimSpace(strings.TrimPrefix(line, "\uFEFF")) // concatenated files may each start with a BOM
	end := max(strings.IndexAny(line, ";:"), 0)
	name := strings.ToUpper(line[:end])
	if name == "BEGIN" || name == "END" {
		return strings.ToUpper(line)
	}
	return name + line[end:]
}

// value returns the value of a component's first property with the given name, or "".
func value(c *ical.ComponentBase, name ical.ComponentProperty) string {
	if p := c.GetProperty(name); p != nil {
		return strings.TrimSpace(p.Value)
	}
	return ""
}

// parameter returns the value of a property's parameter, or "". p may be nil.
func parameter(p *ical.IANAProperty, name string) string {
	if p == nil {
		return ""
	}
	for key, values := range p.ICalParameters {
		if strings.EqualFold(key, name) {
			return strings.Join(values, ",")
		}
	}
	return ""
}
