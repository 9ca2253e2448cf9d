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
	"github.com/coflux-mesh/coflux/scheduler"
)

// notebook is a journal that entries are written to in batches.
type notebook struct {
	*journal.Journal
	numbering *journal.Numbering
}

// keep writes entries of one execution.
func (m *mesh) keep(to *notebook, p *play, entries ...journal.Entry) error {
	var lines []journal.Line
	for _, e := range entries {
		e.RunID, e.ExecutionID, e.WorkspaceID = p.id.Run, p.id.String(), m.workspace
		to.numbering.Stamp(&e)
		line, err := journal.Encode(e)
		if err != nil {
			return err
		}
		lines = append(lines, line)
	}
	return to.Keep(m.ctx, lines...)
}

// print is a line of text.
func (m *mesh) print(p *play, at int64, level int, text string) error {
	return m.keep(m.lines, p, journal.Entry{Timestamp: at, Level: level, Template: &text})
}

// longLog is how many lines the longest log has.
const longLog = 200_000

// chatter is what a workflow prints by itself.
func (m *mesh) chatter(p *play) error {
	n, lasts := p.flow.lines, p.flow.rest.Milliseconds()
	if p.flow.name == "export_table" && m.end-m.now < 80*minute {
		n = longLog
	}
	var entries []journal.Entry
	for i := range n {
		text := fmt.Sprintf("row %d: %s, %d.%02d EUR", i+1, []string{"lamp", "chair", "desk", "shelf"}[i%4], 10+i*7%400, i%100)
		level := 1
		if i%5000 == 4321 {
			text, level = fmt.Sprintf("row %d has no price", i+1), 4
		}
		entries = append(entries, journal.Entry{Timestamp: m.now + lasts*int64(i)/int64(n), Level: level, Template: &text})
	}
	return m.keep(m.lines, p, entries...)
}

// record writes the points of a training.
func (m *mesh) record(p *play, lasts int64) error {
	group := "training"
	definition, err := json.Marshal(apitype.MetricDefinition{Group: &group})
	if err != nil {
		return err
	}
	entries := []journal.Entry{{Timestamp: m.now, Metric: &journal.Metric{Key: p.call.metric, Definition: definition}}}
	const points = 400
	for i := range points {
		value := 2*math.Exp(-float64(i)/90) + .1 + .06*m.random.Float64()
		entries = append(entries, journal.Entry{Timestamp: m.now + lasts*int64(i)/points, Metric: &journal.Metric{Key: p.call.metric, Value: value, At: float64(i)}})
	}
	return m.keep(m.points, p, entries...)
}

// result ends a workflow with its value, which may have a file.
func (m *mesh) result(p *play) error {
	if p.flow.file == "" {
		return m.finish(p, nil, fmt.Sprintf(`{"type":"dict","items":["done",%d]}`, p.requests))
	}
	text := "product,pieces\nlamp,12\nchair,7\n"
	key, size, err := m.blobs.Put(m.ctx, strings.NewReader(text))
	if err != nil {
		return err
	}
	list, err := asset.Encode(asset.List{Name: &p.flow.file, Entries: map[string]asset.Entry{p.flow.file: {BlobKey: key, Size: size, Metadata: map[string]any{"type": "text/csv"}}}})
	if err != nil {
		return err
	}
	listKey, _, err := m.blobs.Put(m.ctx, bytes.NewReader(list))
	if err != nil {
		return err
	}
	made, err := m.ask(nil, &scheduler.PersistAsset{Session: p.on.session, Execution: p.id.String(), Name: p.flow.file, Count: 1, Size: size, BlobKey: listKey,
		Entry: &state.AssetEntry{Path: p.flow.file, BlobKey: key, Size: size, Metadata: []byte(`{"type":"text/csv"}`)}})
	if err != nil {
		return err
	}
	_, err = m.decide(&scheduler.ReportResult{Session: p.on.session, Execution: p.id.String(), Result: state.Result{Type: state.ResultValue,
		Value: &state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{*made.Asset}}}})
	return err
}
