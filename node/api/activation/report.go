// Package activation reports what new code or variables have done to the schedules and triggers of
// a workspace. A node serves the report to the web UI. The CLI computes it from the documents that
// it reads.
package activation

import (
	"fmt"
	"slices"
)

// Reporter prints the parts of a report.
type Reporter struct {
	Print func(text string, warning bool)
	// HowTo completes "activate it" or "pause that", given a command such as "schedules resume NAME".
	HowTo func(command string) string
	// AlertHint is appended to the warning about a missing alert.
	AlertHint string
}

func (r Reporter) printf(format string, args ...any) {
	r.Print(fmt.Sprintf(format, args...), false)
}

func (r Reporter) warnf(format string, args ...any) {
	r.Print(fmt.Sprintf(format, args...), true)
}

func addedOrResumed(name string, resumed []string) string {
	if slices.Contains(resumed, name) {
		return "resumed"
	}
	return "added"
}
