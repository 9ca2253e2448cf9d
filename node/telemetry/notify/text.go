package notify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

// reminderKind is the key in titleFormats for events that stand for repeated failures.
const reminderKind = "reminder"

// titleFormats holds the singular and plural format string for each kind of event.
var titleFormats = map[string][2]string{
	alerts.AlertFailed:        {"a run of %s failed", "%d runs failed"},
	alerts.AlertTaskFailed:    {"a run of %s has an unhandled failure", "%d failures were not handled"},
	alerts.AlertRetrying:      {"%s keeps failing, and is being retried", "%d errors keep recurring, and are being retried"},
	reminderKind:              {"%s has failed again", "%d failures have repeated"},
	alerts.AlertRecovered:     {"%s succeeded again", "%d jobs succeeded again"},
	alerts.AlertMissed:        {"a run of %s was missed", "%d runs were missed"},
	alerts.AlertTrigger:       {"the trigger of %s is not starting runs", "%d triggers are not starting runs"},
	alerts.AlertNotStarted:    {"a run of %s has not started", "%d runs have not started"},
	alerts.AlertNotFinished:   {"a run of %s has not finished", "%d runs have not finished"},
	alerts.AlertHeld:          {"a run of %s is held until its once= key is checked", "calls with once= are held in %d workspaces"},
	alerts.AlertQuestion:      {"%s is waiting for an answer", "%d questions are waiting for an answer"},
	alerts.AlertNode:          {"node %s is not responding", "%d nodes are not responding"},
	alerts.AlertNodeRecovered: {"node %s is back", "%d nodes are back"},
	alerts.AlertFault:         {"something is wrong with node %s", "something is wrong with %d nodes"},
	alerts.AlertDisk:          {"the disk of node %s is full", "the disks of %d nodes are full"},
	alerts.AlertDiskForecast:  {"the disk of node %s is filling up", "the disks of %d nodes are filling up"},
	alerts.AlertSkipped:       {"%s is blocked by an unfinished run", "%d schedules are blocked by unfinished runs"},
	alerts.AlertQuota:         {"%s is at or near a quota", "%d quotas are nearly or completely used"},
	alerts.AlertPool:          {"pool %s cannot provide workers", "pools have %d problems"},
	alerts.AlertAlive:         {"the mesh is working%s", "%d heartbeats"},
	alerts.AlertTest:          {"a test%s", "%d tests"},
}

// Title returns a one-line summary of a notification.
func Title(n alerts.NotificationContent) string {
	var kinds []string
	byKind := map[string][]alerts.AlertEvent{}
	for _, e := range n.Events {
		if e.Repeats > 0 && e.Kind != alerts.AlertRecovered {
			e.Kind = reminderKind
		}
		if byKind[e.Kind] == nil {
			kinds = append(kinds, e.Kind)
		}
		byKind[e.Kind] = append(byKind[e.Kind], e)
	}
	var parts []string
	for _, kind := range kinds {
		events, formats := byKind[kind], titleFormats[kind]
		count := len(events)
		if len(kinds) == 1 {
			count = n.Count // n.Events may be truncated
		}
		if count == 1 {
			parts = append(parts, fmt.Sprintf(formats[0], subject(events[0])))
		} else {
			parts = append(parts, fmt.Sprintf(formats[1], count))
		}
	}
	if more := n.Count - len(n.Events); more > 0 && len(kinds) > 1 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return escape.Text(strings.Join(parts, ", "))
}

// subject returns the subject of an event. Many schedules may run the same workflow, so the
// workflow's name alone does not identify a scheduled run.
func subject(e alerts.AlertEvent) string {
	if hasNamedSchedule(e) {
		return "schedule " + e.Schedule
	}
	if e.Kind == alerts.AlertQuota {
		if e.Workspace == "" {
			return "the mesh"
		}
		return "workspace " + e.Workspace
	}
	return e.Workflow + e.Node + e.Pool
}

// hasNamedSchedule reports whether the schedule of an event has its own name. A schedule declared
// in code has the name of its workflow.
func hasNamedSchedule(e alerts.AlertEvent) bool {
	return e.Schedule != "" && e.Schedule != e.Workflow
}

func describeRepeats(e alerts.AlertEvent) string {
	prefix := ""
	if e.Kind == alerts.AlertRecovered {
		prefix = "had failed "
	}
	switch e.Repeats {
	case 0:
		return ""
	case 1:
		return prefix + "once since the last message"
	}
	return fmt.Sprintf("%s%d times since the last message", prefix, e.Repeats)
}

func describeFailures(e alerts.AlertEvent) string {
	switch {
	case e.Runs == 1:
		return "1 run in group " + e.Group
	case e.Runs > 1:
		return fmt.Sprintf("%d runs in group %s", e.Runs, e.Group)
	case e.Failures > 1:
		return fmt.Sprintf("%d failed tasks", e.Failures)
	}
	return ""
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05 UTC") }

// formatLines formats the events for a chat message, one per line.
func formatLines(n alerts.NotificationContent) (lines []string) {
	for _, e := range n.Events {
		schedule := ""
		if hasNamedSchedule(e) && e.Kind != alerts.AlertMissed { // the text of that event already names the schedule
			schedule = "schedule " + e.Schedule
		}
		call := ""
		if e.Call != "" {
			call = "in " + e.Call
		}
		began := ""
		if e.FirstVersion != "" {
			began = "began in " + e.FirstVersion
		}
		parts := []string{formatTime(e.At), e.Kind, e.Workspace, e.Workflow, schedule, e.Node, e.Pool, e.Run, e.Text, describeRepeats(e), call, describeFailures(e), began, e.Link}
		lines = append(lines, escape.Text(strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), "  ")))
		if e.Output != "" {
			for line := range strings.SplitSeq(e.Output, "\n") {
				lines = append(lines, "    "+escape.Text(line))
			}
		}
	}
	if more := n.Count - len(n.Events); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return lines
}
