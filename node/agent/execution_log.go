package agent

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// runLog writes the lines and metrics of an execution to its run's log, without its secrets.
type runLog struct {
	*assignment
	values *executionValues
	runs   map[string]*runCache // the agent's; guarded by mu

	lines  mask.Lines // only logEntry accesses it
	series *series    // has its own lock
}

// levelWarning is the level of a warning in a run's log.
const levelWarning = 4

// logStoreTimeout bounds the time to store the values of a log line.
const logStoreTimeout = 10 * time.Second

// WarnOnce logs a warning unless an execution of the same run has already logged it on this agent.
func (l *runLog) WarnOnce(text string) {
	l.mu.Lock()
	c := l.runs[l.run]
	first := c != nil && !slices.Contains(c.warnings, text)
	if first {
		c.warnings = append(c.warnings, text)
	}
	l.mu.Unlock()
	if first {
		l.Log(levelWarning, &text, nil)
	}
}

// logWarning logs a warning from the effects queue, which may run at the same time as Log.
func (l *runLog) logWarning(text string) {
	text = l.values.scope.Mask().Text(text)
	l.cfg.Lines.Add(journal.Entry{RunID: l.run, ExecutionID: l.id, WorkspaceID: l.assign.Workspace, Timestamp: time.Now().UnixMilli(), Level: levelWarning, Template: &text})
}

// Log records a line that the function logged. It blocks while the line queue is full.
func (l *runLog) Log(level int, template *string, values map[string]protocol.Value) {
	l.cfg.Lines.Add(l.logEntry(level, template, values))
}

// logEntry masks the secrets in a line, and stores its values.
func (l *runLog) logEntry(level int, template *string, values map[string]protocol.Value) journal.Entry {
	m := l.values.scope.Mask()
	if m != nil && template != nil {
		text := l.lines.Text(m, level, *template)
		template = &text
	}
	line := journal.Entry{RunID: l.run, ExecutionID: l.id, WorkspaceID: l.assign.Workspace, Timestamp: time.Now().UnixMilli(),
		Level: level, Template: template}
	if len(values) > 0 {
		ctx, cancel := context.WithTimeout(l.values.claim.Context(l.agentCtx),
			logStoreTimeout) // a cancelled function may still log
		defer cancel()
		line.Values = map[string]journal.Value{}
		for name, v := range values {
			var stored journal.Value
			v, _, err := l.cfg.Values.Redact(m, v)
			if err == nil {
				stored, err = l.cfg.Values.ToJournal(ctx, &v)
			}
			if err != nil { // keep the line even if the value is lost
				data, _ := json.Marshal("(this value could not be stored: " + err.Error() + ")")
				stored = journal.Value{Type: "raw", Data: data}
			}
			line.Values[name] = stored
		}
	}
	return line
}

// DefineMetric sets how a metric is displayed.
func (l *runLog) DefineMetric(key string, d protocol.MetricDefinition) {
	m := l.values.scope.Mask()
	for _, text := range []**string{&d.Group, &d.GroupUnits, &d.Scale, &d.Units} {
		if m != nil && *text != nil {
			redacted := m.Text(**text)
			*text = &redacted
		}
	}
	l.series.define(m.Text(key), d)
}

// Metric records a point of a metric. It blocks while the metrics queue is full.
func (l *runLog) Metric(key string, value float64, at *float64) {
	l.series.record(l.values.scope.Mask().Text(key), value, at)
}

func (l *runLog) storeMetric(m journal.Metric) {
	l.cfg.Points.Add(journal.Entry{RunID: l.run, ExecutionID: l.id, WorkspaceID: l.assign.Workspace, Timestamp: time.Now().UnixMilli(), Metric: &m})
}

func (l *runLog) warnMetric(msg, key string) {
	l.cfg.Log.Warn(msg, "execution", l.id, "metric", key)
}

// addLines records lines under an execution, or under their caller if that is "".
func (l *runLog) addLines(lines []journal.Entry, owner string) {
	for _, line := range lines {
		if owner != "" {
			line.ExecutionID = owner
		}
		l.cfg.Lines.Add(line)
	}
}

// logRecentStall tells a run about the stall that has probably cost the execution its lease.
func (l *runLog) logRecentStall() {
	if l.cfg.RecentStall == nil {
		return
	}
	if stall := l.cfg.RecentStall(l.cfg.Clock() - l.acceptedAt); stall != "" {
		l.logWarning(stall)
	}
}
