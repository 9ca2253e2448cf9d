package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// Logs serves or streams the log lines of a run.
func Logs(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	params, q, err := parseLogsQuery(r)
	if err != nil {
		return err
	}
	return entries(s, w, r, q, params.Cursor, logLines(s, params.Steps))
}

// logLines returns the source of log lines, restricted to the selected steps unless steps is empty.
func logLines(s *base.Service, steps string) entrySource {
	source := entrySource{Entries: s.Logs,
		encode: func(entries []journal.Entry) any { return newLogEntries(entries) },
		page: func(entries any, cursor *string, page journal.Page) any {
			return newLogsPage(entries.([]apitype.LogEntryDoc), cursor, page)
		}}
	if steps != "" {
		source.narrow = func(ctx context.Context, q *journal.Query) (err error) {
			q.Steps, err = StepSubtree(ctx, s, q.RunID, steps)
			return err
		}
	}
	return source
}

func newLogsPage(entries []apitype.LogEntryDoc, cursor *string, page journal.Page) apitype.LogPageDoc {
	doc := apitype.LogPageDoc{Logs: entries, Cursor: cursor, More: page.More, Unresponsive: page.Unresponsive}
	if page.More {
		doc.Reached = page.LastScanned
	}
	switch {
	case page.Backward && page.More:
		doc.Cursor, doc.Earlier, doc.Later = nil, string(page.Cursor), string(page.NewerCursor)
	case page.Backward:
		doc.Cursor, doc.Later = nil, string(page.NewerCursor)
	case cursor == nil:
		doc.Later = string(page.Cursor)
	}
	return doc
}

// PostLogs stores log lines from a worker's tasks. The optional batch id makes retries idempotent.
func PostLogs(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.PostLogsRequest) (*apitype.OKResponse, error) {
	if _, err := s.ProjectOf(r); err != nil {
		return nil, err
	}
	var entries []journal.Entry
	b.Field("messages", &entries)
	if err := checkEntries(s, r, b, "messages", entries); err != nil {
		return nil, err
	}
	if err := s.Logs.Append(req.Batch, entries); err != nil {
		return nil, appendError(err)
	}
	return &apitype.OKResponse{OK: true}, nil
}

// parseLogsQuery returns the parameters of a request for log lines, and the journal query for them.
func parseLogsQuery(r *http.Request) (params apitype.LogsQuery, q journal.Query, err error) {
	err = fields.DecodeQuery(r.URL.Query(), &params, "level", "from", "last")
	switch {
	case params.Run == "":
		err = &apitype.Error{Code: apitype.CodeRunRequired, Message: "the query does not specify a run", Hint: "pass the run's id with ?run="}
	case !fields.PlainText.MatchString(params.Run):
		err = base.NotFound("run", params.Run)
	case err != nil:
	case params.Last > 0 && params.After != "":
		err = base.Invalid("after", "invalid", "parameters after and last cannot be combined: omit one of them, or use before instead of after")
	case params.Last == 0 && params.Before != "":
		err = base.Invalid("last", "required", "parameter before requires parameter last, the number of lines to read backward")
	}
	q = newJournalQuery(params.Run, params.EntryFilter)
	q.Level, q.Grep, q.Until = int(params.Level), params.Grep, params.Until
	q.Timeout = time.Duration(params.Patience) * time.Millisecond
	if params.Last > 0 {
		q.Backward, q.Limit, q.After = true, int(params.Last), journal.Cursor(params.Before)
	}
	return params, q, err
}

func newLogEntries(entries []journal.Entry) []apitype.LogEntryDoc {
	out := []apitype.LogEntryDoc{}
	for _, e := range entries {
		entry := apitype.LogEntryDoc{ID: lineID(e), ExecutionID: e.ExecutionID, WorkspaceID: e.WorkspaceID, Timestamp: e.Timestamp, Level: e.Level, Template: e.Template, Values: map[string]apitype.ValueDoc{}}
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

func newLogValue(v journal.Value) apitype.ValueDoc {
	out := apitype.ValueDoc{Type: v.Type, Key: v.Key, Size: v.Size, References: []any{}}
	if v.Type == "raw" {
		out.Data = values.RawJSON(v.Data)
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
		return apitype.FragmentReference{Type: kind, Format: format, BlobKey: key, Size: size, Metadata: values.RawJSON(metadata)}
	}
	a := apitype.LogAsset{}
	fields = []any{&a.Type, &a.AssetID, &a.Name, &a.TotalCount, &a.TotalSize}
	if json.Unmarshal(raw, &fields) == nil && a.Type == state.KindAsset {
		return a
	}
	var parts []string
	if json.Unmarshal(raw, &parts) == nil && len(parts) >= 2 && parts[0] == "input" {
		return apitype.InputReference{Type: parts[0], InputID: parts[1]}
	}
	if json.Unmarshal(raw, &parts) != nil || len(parts) < 2 || parts[0] != "execution" {
		return raw
	}
	parts = append(parts, "", "")
	return apitype.ExecutionReference{Type: parts[0], ExecRef: apitype.ExecRef{ExecutionID: parts[1], Module: parts[2], Target: parts[3]}}
}
