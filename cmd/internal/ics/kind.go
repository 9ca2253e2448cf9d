package ics

import (
	"regexp"
	"strings"
)

// Kind classifies a day in a holiday calendar by how widely it is observed as a day off. Higher
// values apply to fewer people.
type Kind int

// The kinds of days.
const (
	General    Kind = iota // a public holiday; the default for days not marked otherwise
	Regional               // a holiday in some regions only
	Observance             // a working day, such as Valentine's Day
)

// String returns "regional", "observance", or "" for a general day.
func (k Kind) String() string { return [...]string{"", "regional", "observance"}[k] }

// RFC 5545 has no property for the kind, so Google and Thunderbird put it at the start of the
// description. In every language, Google adds a line on how to hide observances in its settings.
var (
	observanceLabel = regexp.MustCompile(`(?i)^((\pL+ ){0,2}observances?( in .*)?|season|clock change.*|gedenktag( in .*)?)$`)
	regionalLabel   = regexp.MustCompile(`(?i)^((common )?(local|regional|state) holidays?|(public holiday|feiertag) in .*)$`)
	regionalName    = regexp.MustCompile(`(?i)\((regional holiday|regionaler feiertag)\)`)
	googleHint      = regexp.MustCompile(`\n.*Google.*>`)
)

func (e *event) kind() Kind {
	description := e.value("DESCRIPTION")
	label, _, _ := strings.Cut(description, "\n")
	label, _, _ = strings.Cut(label, " -")
	labels := []string{strings.TrimSpace(label)}
	for category := range values(e.ComponentBase, "CATEGORIES") {
		labels = append(labels, category)
	}
	regional := regionalName.MatchString(e.name)
	for _, label := range labels {
		if observanceLabel.MatchString(label) {
			return Observance
		}
		regional = regional || regionalLabel.MatchString(label)
	}
	switch {
	case regional:
		return Regional
	case googleHint.MatchString(description):
		return Observance
	}
	return General
}
