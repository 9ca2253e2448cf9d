package journal

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/coflux-mesh/coflux/node/text/truncate"
)

// Value is one named value of an entry: raw (Data) or a blob (Key, Size).
type Value struct {
	Type       string          `json:"type"`
	Data       json.RawMessage `json:"data,omitempty"`
	Key        string          `json:"key,omitempty"`
	Size       int64           `json:"size,omitempty"`
	References json.RawMessage `json:"references,omitempty"`
}

// Entry is one line of a run's log.
type Entry struct {
	RunID       string           `json:"runId,omitempty"`
	ExecutionID string           `json:"executionId"`
	WorkspaceID string           `json:"workspaceId"`
	Timestamp   int64            `json:"timestamp"`        // ms
	Origin      string           `json:"origin,omitempty"` // Origin and Seq identify the entry (see Numbering)
	Seq         uint64           `json:"seq,omitempty"`
	Level       int              `json:"level"`
	Template    *string          `json:"template"`
	Values      map[string]Value `json:"values,omitempty"`
	Metric      *Metric          `json:"metric,omitempty"` // set instead of a message
}

// Metric is a point of a series or, if Definition is set, describes how the series is plotted. At
// is the point's x coordinate.
type Metric struct {
	Key        string          `json:"key"`
	Value      float64         `json:"value"`
	At         float64         `json:"at"`
	Definition json.RawMessage `json:"definition,omitempty"`
}

// If an entry's encoding exceeds truncateThreshold, its values are dropped and its text is
// truncated to maxTextBytes. The result is always smaller than maxEntryBytes, however many
// characters have to be escaped.
const (
	maxEntryBytes     = 1 << 20
	truncateThreshold = 512 << 10
	maxTextBytes      = 128 << 10
)

var errNoRun = errors.New("log entry has no run ID: set RunID")

// Line is an encoded entry. It is sent to other nodes and written to disk unchanged, so it includes
// its run ID, even though its record does too.
type Line struct {
	Run  string
	JSON json.RawMessage
}

// Encode encodes an entry as a Line.
func Encode(e Entry) (Line, error) {
	if e.RunID == "" {
		return Line{}, errNoRun
	}
	if len(e.RunID)+len(e.ExecutionID)+len(e.WorkspaceID) > maxTextBytes {
		return Line{}, errors.New("the IDs of a log entry are too long")
	}
	data, err := json.Marshal(e)
	if err == nil && len(data) > truncateThreshold {
		data, err = json.Marshal(truncateEntry(e, len(data)))
	}
	if err != nil {
		return Line{}, fmt.Errorf("cannot encode a log entry of execution %s: %w", e.ExecutionID, err)
	}
	return Line{e.RunID, data}, nil
}

// ReadLine parses a line that another node has encoded.
func ReadLine(data json.RawMessage) (Line, error) {
	var e struct {
		RunID string `json:"runId"`
	}
	switch err := json.Unmarshal(data, &e); {
	case err != nil:
		return Line{}, fmt.Errorf("cannot read a log entry: %w", err)
	case e.RunID == "":
		return Line{}, errNoRun
	case len(data) > maxEntryBytes:
		return Line{}, fmt.Errorf("a log entry of run %s is %d bytes long, and the limit is %d", e.RunID, len(data), maxEntryBytes)
	}
	return Line{e.RunID, data}, nil
}

// AppendList appends a JSON array of lines.
func AppendList(b []byte, lines []Line) []byte {
	b = append(b, '[')
	for i, l := range lines {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, l.JSON...)
	}
	return append(b, ']')
}

// truncateEntry truncates an entry whose encoding has size bytes.
func truncateEntry(e Entry, size int) Entry {
	text := ""
	if e.Template != nil {
		text = *e.Template
	}
	text = truncate.Bytes(text, maxTextBytes, "") + fmt.Sprintf(" [truncated: the entry was %d bytes]", size)
	e.Template, e.Values = &text, nil
	return e
}
