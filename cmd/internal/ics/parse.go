package ics

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	ical "github.com/arran4/golang-ical"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var fold = regexp.MustCompile(`\r*\n[ \t]`)

// parse returns the calendars in a file, which may contain several in sequence (RFC 5545, 3.4).
func parse(data []byte) (calendars []*ical.Calendar, err error) {
	data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if !bytes.Contains(data, []byte("\n")) { // the line endings of the classic Mac OS
		data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	}
	data = fold.ReplaceAll(data, nil) // unfold first, because a fold may split a character (3.1)
	if err == nil && !utf8.Valid(data) {
		data, err = charmap.Windows1252.NewDecoder().Bytes(data)
	}
	if data = bytes.TrimSpace(data); err != nil || !bytes.HasPrefix(bytes.ToUpper(data), []byte("BEGIN:VCALENDAR")) {
		return nil, errors.New("not an iCalendar file: it must start with BEGIN:VCALENDAR. Export the calendar as .ics, and extract it if it is a .zip")
	}
	var text strings.Builder
	for line := range strings.Lines(string(data)) {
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
