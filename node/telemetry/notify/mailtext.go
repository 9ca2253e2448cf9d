package notify

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

// maxSubjectNames is the number of workflows that the subject of an email lists.
const maxSubjectNames = 3

// mailSubject returns the title, followed by the workflows unless it already names all of them.
func mailSubject(n alerts.NotificationContent) string {
	var names []string
	for _, e := range n.Events {
		name := e.Workflow
		if strings.HasPrefix(name, "coflux.shell/") && hasNamedSchedule(e) {
			name = e.Schedule // all shell commands share one workflow
		}
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	title := Title(n)
	if !slices.ContainsFunc(names, func(name string) bool { return !strings.Contains(title, name+" ") }) {
		return title
	}
	if len(names) > maxSubjectNames || n.Count > len(n.Events) {
		names = append(names[:min(len(names), maxSubjectNames)], "...")
	}
	return title + " (" + escape.Text(strings.Join(names, ", ")) + ")"
}

// mailBody formats each event as a heading, labeled lines, its link and its output.
func mailBody(n alerts.NotificationContent) string {
	var b strings.Builder
	for _, e := range n.Events {
		fmt.Fprintf(&b, "== %s ==\n\n", Title(alerts.NotificationContent{Count: 1, Events: []alerts.AlertEvent{e}}))
		textLabel, schedule := "Details", ""
		if e.Kind == alerts.AlertFailed || e.Kind == alerts.AlertTaskFailed || e.Kind == alerts.AlertRetrying {
			textLabel = "Error"
		}
		if hasNamedSchedule(e) {
			schedule = e.Schedule
		}
		for _, field := range []struct{ label, value string }{
			{textLabel, e.Text}, {"Repeated", describeRepeats(e)}, {"Call", e.Call}, {"Total", describeFailures(e)}, {"Began in", e.FirstVersion}, {"Workflow", e.Workflow}, {"Schedule", schedule}, {"Pool", e.Pool},
			{"Workspace", e.Workspace}, {"Run", e.Run}, {"Time", formatTime(e.At)},
		} {
			if field.value != "" {
				fmt.Fprintf(&b, "%s: %s\n", field.label, field.value)
			}
		}
		if e.Link != "" {
			fmt.Fprintf(&b, "\n%s\n", e.Link)
		}
		if e.Output != "" {
			fmt.Fprintf(&b, "\nLast output:\n    %s\n", strings.ReplaceAll(e.Output, "\n", "\n    "))
		}
		b.WriteString("\n")
	}
	if more := n.Count - len(n.Events); more > 0 {
		fmt.Fprintf(&b, "... and %d more.\n\n", more)
	}
	fmt.Fprintf(&b, "Sent by the alert %q.\n", n.Alert)
	return escape.Text(b.String())
}
