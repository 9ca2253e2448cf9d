package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// logsPage is the response of /logs.
type logsPage struct {
	Logs   []logEntry `json:"logs"`
	Cursor *string    `json:"cursor"` // pass as after for the next page; null if there were no lines
	// Earlier is the value of the before parameter that fetches the preceding lines. It is set only
	// in responses to last, if earlier lines remain.
	Earlier journal.Cursor `json:"earlier,omitempty"`
	// Later is the value of the after parameter that fetches the following lines when cursor is
	// null. Among the responses to last, only the first has it.
	Later journal.Cursor `json:"later,omitempty"`
	More  bool           `json:"more,omitempty"` // some existing lines were not scanned; continue with earlier or later
	// Reached is the timestamp that an incomplete search has reached, in Unix milliseconds.
	Reached      int64 `json:"reached,omitempty"`
	Unresponsive int   `json:"silent,omitempty"` // number of nodes that did not respond; lines that only they have are missing
}

type logEntry struct {
	ID          string              `json:"id,omitempty"` // unique within the run
	ExecutionID string              `json:"executionId"`
	WorkspaceID string              `json:"workspaceId"`
	Timestamp   int64               `json:"timestamp"`
	Level       int                 `json:"level"`    // 0 debug, 1 stdout, 2 info, 3 stderr, 4 warning, 5 error
	Template    *string             `json:"template"` // the message, with {name} placeholders for values
	Values      map[string]valueDoc `json:"values"`
}

// logs serves or streams the log lines of a run.
func (s *Server) logs(w http.ResponseWriter, r *http.Request) error {
	q, err := logQuery(r)
	if err != nil {
		return err
	}
	return s.entries(w, r, q, s.logLines(r))
}

// logLines returns the source of the requested log lines, restricted to certain steps if the
// request names them.
func (s *Server) logLines(r *http.Request) entrySource {
	source := entrySource{Entries: s.Logs,
		encode: func(entries []journal.Entry) any { return newLogEntries(entries) },
		page: func(entries any, cursor *string, page journal.Page) any {
			return newLogsPage(entries.([]logEntry), cursor, page)
		}}
	if steps := r.URL.Query().Get("steps"); steps != "" {
		source.narrow = func(ctx context.Context, q *journal.Query) (err error) {
			q.Steps, err = s.stepSubtree(ctx, q.RunID, steps)
			return err
		}
	}
	return source
}

func newLogsPage(entries []logEntry, cursor *string, page journal.Page) logsPage {
	doc := logsPage{Logs: entries, Cursor: cursor, More: page.More, Unresponsive: page.Unresponsive}
	if page.More {
		doc.Reached = page.LastScanned
	}
	switch {
	case page.Backward && page.More:
		doc.Cursor, doc.Earlier, doc.Later = nil, page.Cursor, page.NewerCursor
	case page.Backward:
		doc.Cursor, doc.Later = nil, page.NewerCursor
	case cursor == nil:
		doc.Later = page.Cursor
	}
	return doc
}

// postLogs stores log lines from a worker's tasks. The optional batch id makes retries idempotent.
func (s *Server) postLogs(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.PostLogsRequest) (*apitype.OKResponse, error) {
	if _, err := s.project(r); err != nil {
		return nil, err
	}
	var entries []journal.Entry
	b.Field("messages", &entries)
	if err := s.checkEntries(r, b, "messages", entries); err != nil {
		return nil, err
	}
	if err := s.Logs.Append(req.Batch, entries); err != nil {
		return nil, appendError(err)
	}
	return &apitype.OKResponse{OK: true}, nil
}

func logQuery(r *http.Request) (q journal.Query, err error) {
	values := r.URL.Query()
	q.RunID, q.ExecutionID = values.Get("run"), values.Get("execution")
	if q.RunID == "" {
		return q, &apitype.Error{Code: apitype.CodeRunRequired, Message: "the query does not specify a run", Hint: "pass the run's id with ?run="}
	}
	if !fields.PlainText.MatchString(q.RunID) {
		return q, notFound("run", q.RunID)
	}
	q.Workspaces = splitCommas(values.Get("workspaces"))
	q.After = journal.Cursor(values.Get("after"))
	q.Grep = values.Get("grep")
	level, err := fields.IntParam(r.URL.Query(), "level", 0, 0, 5)
	if err != nil {
		return q, err
	}
	q.Level = int(level)
	if q.From, err = fields.IntParam(r.URL.Query(), "from", 0, 0, 1<<53); err != nil {
		return q, err
	}
	return q, parseTailQuery(r, &q)
}

// parseTailQuery parses the parameters of a request that reads backward from the end of the log.
// The "patience" parameter is a timeout in milliseconds.
func parseTailQuery(r *http.Request, q *journal.Query) error {
	last, err := fields.IntParam(r.URL.Query(), "last", 0, 1, journal.MaxPage)
	if err != nil {
		return err
	}
	if q.Until, err = fields.IntParam(r.URL.Query(), "until", 0, 0, 1<<53); err != nil {
		return err
	}
	timeoutMs, err := fields.IntParam(r.URL.Query(), "patience", 0, 1, searchTimeout.Milliseconds())
	if err != nil {
		return err
	}
	q.Timeout = time.Duration(timeoutMs) * time.Millisecond
	before := r.URL.Query().Get("before")
	switch {
	case last > 0 && q.After != "":
		return invalid("after", "invalid", "parameters after and last cannot be combined: omit one of them, or use before instead of after")
	case last == 0 && before != "":
		return invalid("last", "required", "parameter before requires parameter last, the number of lines to read backward")
	case last > 0:
		q.Backward, q.Limit, q.After = true, int(last), journal.Cursor(before)
	}
	return nil
}

func newLogEntries(entries []journal.Entry) []logEntry {
	out := []logEntry{}
	for _, e := range entries {
		entry := logEntry{lineID(e), e.ExecutionID, e.WorkspaceID, e.Timestamp, e.Level, e.Template, map[string]valueDoc{}}
		for name, v := range e.Values {
			entry.Values[name] = newLogValue(v)
		}
		out = append(out, entry)
	}
	return out
}

// lineID returns the id of a log line, or "" if it was stored by a build that did not number lines.
func lineID(e journal.Entry) string {
	if e.Origin == "" {
		return ""
	}
	return fmt.Sprintf("%s.%d", e.Origin, e.Seq)
}

func newLogValue(v journal.Value) valueDoc {
	out := valueDoc{Type: v.Type, Key: v.Key, Size: v.Size, References: []any{}}
	if v.Type == "raw" {
		out.Data = rawJSON(v.Data)
	}
	var references []json.RawMessage
	_ = json.Unmarshal(v.References, &references) // anything but a list means no references
	for _, raw := range references {
		out.References = append(out.References, newLogReference(raw))
	}
	return out
}

// newLogReference converts a reference from the array form that executors write to an object.
// Anything else is returned unchanged.
func newLogReference(raw json.RawMessage) any {
	var kind, format, key string
	var size int64
	var metadata json.RawMessage
	fields := []any{&kind, &format, &key, &size, &metadata}
	if json.Unmarshal(raw, &fields) == nil && kind == "fragment" {
		return fragmentReference{kind, format, key, size, rawJSON(metadata)}
	}
	a := logAsset{}
	fields = []any{&a.Type, &a.AssetID, &a.Name, &a.TotalCount, &a.TotalSize}
	if json.Unmarshal(raw, &fields) == nil && a.Type == state.KindAsset {
		return a
	}
	var parts []string
	if json.Unmarshal(raw, &parts) == nil && len(parts) >= 2 && parts[0] == "input" {
		return inputReference{parts[0], parts[1]}
	}
	if json.Unmarshal(raw, &parts) != nil || len(parts) < 2 || parts[0] != "execution" {
		return raw
	}
	parts = append(parts, "", "")
	return executionReference{parts[0], apitype.ExecRef{ExecutionID: parts[1], Module: parts[2], Target: parts[3]}}
}
