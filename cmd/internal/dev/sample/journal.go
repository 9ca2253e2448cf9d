package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// journalWriter writes entries to a journal in batches.
type journalWriter struct {
	*journal.Journal
	numbering *journal.Numbering
}

// writeEntries writes journal entries for one execution.
func (m *mesh) writeEntries(writer *journalWriter, exec *execution, entries ...journal.Entry) error {
	var lines []journal.Line
	for _, e := range entries {
		e.RunID, e.ExecutionID, e.WorkspaceID = exec.id.Run, exec.id.String(), m.workspace
		writer.numbering.Stamp(&e)
		line, err := journal.Encode(e)
		if err != nil {
			return err
		}
		lines = append(lines, line)
	}
	return writer.Append(m.ctx, lines...)
}

// print writes one log line.
func (m *mesh) print(exec *execution, at int64, level int, text string) error {
	return m.writeEntries(m.lines, exec, journal.Entry{Timestamp: at, Level: level, Template: &text})
}

// longLogLines is the number of lines in the longest log.
const longLogLines = 200_000

// printOutput writes the log lines that the workflow itself prints.
func (m *mesh) printOutput(exec *execution) error {
	n, duration := exec.flow.lines, exec.flow.selfTime.Milliseconds()
	if exec.flow.name == "export_table" && m.end-m.now < 80*minute {
		n = longLogLines
	}
	var entries []journal.Entry
	for i := range n {
		text := fmt.Sprintf("row %d: %s, %d.%02d EUR", i+1, []string{"lamp", "chair", "desk", "shelf"}[i%4], 10+i*7%400, i%100)
		level := 1
		if i%5000 == 4321 {
			text, level = fmt.Sprintf("row %d has no price", i+1), 4
		}
		entries = append(entries, journal.Entry{Timestamp: m.now + duration*int64(i)/int64(n), Level: level, Template: &text})
	}
	return m.writeEntries(m.lines, exec, entries...)
}

// recordMetric writes the metric points of a training task.
func (m *mesh) recordMetric(exec *execution, duration int64) error {
	group := "training"
	definition, err := json.Marshal(apitype.MetricDefinition{Group: &group})
	if err != nil {
		return err
	}
	entries := []journal.Entry{{Timestamp: m.now, Metric: &journal.Metric{Key: exec.call.metric, Definition: definition}}}
	const points = 400
	for i := range points {
		value := 2*math.Exp(-float64(i)/90) + .1 + .06*m.random.Float64()
		entries = append(entries, journal.Entry{Timestamp: m.now + duration*int64(i)/points, Metric: &journal.Metric{Key: exec.call.metric, Value: value, At: float64(i)}})
	}
	return m.writeEntries(m.points, exec, entries...)
}

// finishWorkflow finishes a workflow with its value, which may include a file.
func (m *mesh) finishWorkflow(exec *execution) error {
	if exec.flow.file == "" {
		return m.finish(exec, nil, fmt.Sprintf(`{"type":"dict","items":["done",%d]}`, exec.requests))
	}
	text := "product,quantity\nlamp,12\nchair,7\n"
	key, size, err := m.blobs.Put(m.ctx, strings.NewReader(text))
	if err != nil {
		return err
	}
	list, err := asset.Encode(asset.List{Name: &exec.flow.file, Entries: map[string]asset.Entry{exec.flow.file: {BlobKey: key, Size: size, Metadata: map[string]any{"type": "text/csv"}}}})
	if err != nil {
		return err
	}
	listKey, _, err := m.blobs.Put(m.ctx, bytes.NewReader(list))
	if err != nil {
		return err
	}
	persisted, err := m.request(nil, &assets.PersistAsset{Session: exec.agent.session, Execution: exec.id.String(), Name: exec.flow.file, Count: 1, Size: size, BlobKey: listKey,
		Entry: &state.AssetEntry{Path: exec.flow.file, BlobKey: key, Size: size, Metadata: []byte(`{"type":"text/csv"}`)}})
	if err != nil {
		return err
	}
	_, err = m.decide(&executions.ReportResult{Session: exec.agent.session, Execution: exec.id.String(), Result: state.Result{Type: state.ResultValue,
		Value: &state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{*persisted.Asset}}}})
	return err
}
