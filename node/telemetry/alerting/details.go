package alerting

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// maxDetailedRuns is how many failed runs in a notification include their last output lines.
	// maxOutputLines is the number of lines per run, and maxLineWidth the maximum length of each.
	maxDetailedRuns, maxOutputLines, maxLineWidth = 5, 10, 300
	// outputTimeout is how long a notification waits for those lines.
	outputTimeout = 3 * time.Second
)

// withDetails adds context for failures to a notification: the run's URL in the web UI, the failed
// call, and its last output.
func (n *Notifier) withDetails(ctx context.Context, content []byte) []byte {
	var notification alerts.NotificationContent
	if json.Unmarshal(content, &notification) != nil {
		return content // the receiver reports the error
	}
	ctx, cancel := context.WithTimeout(ctx, outputTimeout)
	defer cancel()
	view, failed := n.cfg.Store.View(), 0
	for i := range notification.Events {
		e := &notification.Events[i]
		if e.Run == "" {
			continue
		}
		if e.Link = n.cfg.PageURL("run", e.Run, e.Workspace); e.Group != "" {
			e.Link = n.cfg.PageURL("failures", e.Group, e.Workspace)
		}
		if e.Kind != alerts.AlertFailed && e.Execution == "" || failed == maxDetailedRuns {
			continue
		}
		failed++
		if origin := failedCall(view, e); origin != nil {
			e.Call = formatCall(view, origin)
			e.Output = strings.Join(n.lastOutput(ctx, origin), "\n")
		}
	}
	data, err := json.Marshal(notification)
	if err != nil {
		return content
	}
	return data
}

// failedCall returns the execution that raised the error of an event, or nil.
func failedCall(v *state.View, e *alerts.AlertEvent) *state.Execution {
	if id, ok := state.ParseExecutionID(e.Execution); ok {
		return v.Execution(id)
	}
	return query.Origin(v, e.Run)
}

// formatCall formats an execution's call and step, showing the arguments that are short strings,
// numbers, dates, paths and the like, as in read("b.csv"). Notifications leave the mesh, so they
// omit dicts and shell commands, which may contain passwords.
func formatCall(v *state.View, e *state.Execution) string {
	step := v.Step(state.StepID{Run: e.Run, Number: e.Step})
	if step == nil {
		return ""
	}
	var arguments []string
	for i := range step.Arguments {
		text := "…"
		if e.Module != "coflux.shell" {
			text = preview.Scalar(&step.Arguments[i])
		}
		arguments = append(arguments, text)
	}
	return fmt.Sprintf("%s(%s), step %s:%d", e.Target, strings.Join(arguments, ", "), e.Run, e.Step)
}

// lastOutput returns the last lines of an execution's log, if they can be read in time.
func (n *Notifier) lastOutput(ctx context.Context, e *state.Execution) (lines []string) {
	page, err := n.cfg.Logs.Query(ctx, journal.Query{RunID: e.Run, ExecutionID: e.ID().String(), Last: maxOutputLines})
	if err != nil {
		n.cfg.Log.Warn("sending a notification without its run's last output lines", "run", e.Run, "error", err)
		return nil
	}
	for _, entry := range page.Entries[max(0, len(page.Entries)-maxOutputLines):] {
		line := strings.ReplaceAll(journal.Text(entry), "\n", " ")
		lines = append(lines, truncate.FitRunes(line, maxLineWidth, "…"))
	}
	return lines
}
