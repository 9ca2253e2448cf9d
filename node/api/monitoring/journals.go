package monitoring

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// entrySource is a source of entries together with their response encoding.
type entrySource struct {
	base.Entries
	encode func([]journal.Entry) any
	page   func(entries any, cursor *string, page journal.Page) any // wraps the result of encode
	// narrow restricts the query further, based on the current state. It may be nil.
	narrow func(ctx context.Context, q *journal.Query) error
}

// Query applies narrow and then runs the query.
func (s entrySource) Query(ctx context.Context, q journal.Query) (journal.Page, error) {
	if s.narrow != nil {
		if err := s.narrow(ctx, &q); err != nil {
			return journal.Page{}, err
		}
	}
	return s.Entries.Query(ctx, q)
}

// newJournalQuery returns the query for the entries of a run that match a filter.
func newJournalQuery(run string, f apitype.EntryFilter) journal.Query {
	return journal.Query{RunID: run, ExecutionID: f.Execution, Workspaces: splitCommas(f.Workspaces), From: f.From, After: journal.Cursor(f.After)}
}

// SearchTimeout limits a journal search. It is shorter than the client's timeout.
const SearchTimeout = 10 * time.Second

// entries serves or streams the log lines or metric points of a run's executions. A search checks
// the request's context on each line, and stops when it is done.
func entries(s *base.Service, w http.ResponseWriter, r *http.Request, q journal.Query, streamCursor string, source entrySource) error {
	if err := authorizeQuery(s, r, &q); err != nil {
		return err
	}
	if base.WantsStream(r) {
		// A stream ignores "after", as in Coflux 0.11. Our clients use "cursor" to resume after a
		// broken connection.
		q.After = journal.Cursor(streamCursor)
		return streamEntries(s, w, r, q, source)
	}
	ctx, cancel := context.WithTimeout(r.Context(), SearchTimeout)
	defer cancel()
	page, err := source.Query(ctx, q)
	if errors.Is(err, context.DeadlineExceeded) {
		return &apitype.Error{Code: apitype.CodeTimeout, Message: fmt.Sprintf("the search took longer than %s, so the node aborted it", SearchTimeout),
			Hint: "narrow the search: use a single execution, a higher log level, a later start time, or a simpler pattern"}
	}
	if err != nil {
		return err
	}
	if page.Backward { // the response is in chronological order
		slices.Reverse(page.Entries)
	}
	var cursor *string
	if page.Cursor != "" && len(page.Entries) > 0 {
		text := string(page.Cursor)
		cursor = &text
	}
	base.WriteJSON(w, http.StatusOK, source.page(source.encode(page.Entries), cursor, page))
	return nil
}

// authorizeQuery refuses a run that the caller may not see, and restricts q to the workspaces that
// the caller may see.
func authorizeQuery(s *base.Service, r *http.Request, q *journal.Query) error {
	hidden, err := runs.IsRunHidden(s, r, q.RunID)
	if err != nil {
		return err
	}
	if hidden {
		return base.NotFound("run", q.RunID)
	}
	q.Workspaces, err = visibleWorkspaces(s, r, q.Workspaces)
	return err
}

// splitCommas splits a comma-separated list, dropping empty elements.
func splitCommas(list string) (out []string) {
	for part := range strings.SplitSeq(list, ",") {
		if part != "" {
			out = append(out, part)
		}
	}
	return out
}

// streamEntries sends the existing entries and then new ones, until the client disconnects or the
// node stops. Our clients resume from an event's cursor, and page through the rest of a log once
// its run has finished.
func streamEntries(s *base.Service, w http.ResponseWriter, r *http.Request, q journal.Query, source entrySource) error {
	ctx, done, err := s.BeginStream(r)
	if err != nil {
		return err
	}
	defer done()
	signal, cancel := source.Signal(q.RunID) // subscribe before the first query, to miss nothing
	defer cancel()
	q.Bytes = base.EventBytes
	page, err := source.Query(ctx, q)
	if err != nil {
		return err
	}
	out := base.NewEventWriter(w)
	err = out.SendWithCursor(string(page.Cursor), source.encode(page.Entries))
	for lastSent := time.Now(); err == nil; {
		if page.Cursor != "" {
			q.After = page.Cursor
		}
		if !page.More {
			waitSignal(ctx, signal)
		}
		if ctx.Err() != nil {
			return nil
		}
		if page, err = source.Query(ctx, q); err != nil {
			break
		}
		switch {
		case len(page.Entries) > 0:
			err, lastSent = out.SendWithCursor(string(page.Cursor), source.encode(page.Entries)), time.Now()
		case time.Since(lastSent) >= base.KeepAliveInterval:
			err, lastSent = out.KeepAlive(), time.Now()
		}
	}
	return nil // the client disconnected or was too slow, or the logs are unreadable; the client reconnects
}

// waitSignal blocks until a signal arrives, a keep-alive is due, or ctx is done.
func waitSignal(ctx context.Context, signal <-chan struct{}) {
	t := time.NewTimer(base.KeepAliveInterval)
	defer t.Stop()
	select {
	case <-signal:
	case <-t.C:
	case <-ctx.Done():
	}
}

// maxOrigin is the maximum length of a line's origin. Our own worker sets the origin and the
// sequence number, which identify a line that arrives twice through different nodes.
const maxOrigin = 64

func appendError(err error) error {
	return &apitype.Error{Code: core.CodeUnavailable, Message: "the entries cannot be stored right now: " + err.Error(), Hint: "send them again"}
}

// checkEntries refuses entries that do not belong to an execution of a run in the caller's project,
// and fills in omitted fields.
func checkEntries(s *base.Service, r *http.Request, b *fields.Object, field string, entries []journal.Entry) error {
	checked := map[string]bool{} // runs already checked
	for i, e := range entries {
		if id, ok := state.ParseExecutionID(e.ExecutionID); !ok || id.Run != e.RunID {
			b.Invalid(fmt.Sprintf("%s.%d.executionId", field, i), "the id of an execution of the run, as RUN:STEP:ATTEMPT")
			break
		}
		if e.Origin == "" {
			entries[i].Seq = 0
		}
		if e.Timestamp == 0 {
			entries[i].Timestamp = time.Now().UnixMilli()
		}
		if len(e.Origin) > maxOrigin {
			name := fmt.Sprintf("%s.%d.origin", field, i)
			b.Reject(name, "too_long", fmt.Sprintf("%s is longer than %d bytes", name, maxOrigin))
			break
		}
		if checked[e.RunID] {
			continue
		}
		checked[e.RunID] = true
		if hidden, err := runs.IsRunHidden(s, r, e.RunID); err != nil {
			return err
		} else if hidden {
			return base.NotFound("run", e.RunID)
		}
	}
	return b.Err()
}

// visibleWorkspaces returns the requested workspaces whose entries the caller may see. An empty
// list means all. Steps of a run may have been rerun in workspaces other than the run's own.
func visibleWorkspaces(s *base.Service, r *http.Request, requested []string) (ids []string, err error) {
	access, err := s.Scope(r)
	if err != nil || access.Principal.CanAccessAll(access.Project) {
		return requested, err
	}
	snap, err := s.State.Read(r.Context(), true)
	if err != nil {
		return nil, err
	}
	for w := range snap.View.AllWorkspaces(access.Project) {
		if access.Principal.CanAccess(w.Project, w.Name) && (len(requested) == 0 || slices.Contains(requested, w.ID)) {
			ids = append(ids, w.ID)
		}
	}
	if len(ids) == 0 {
		return nil, access.Principal.OutOfScope("the requested workspaces")
	}
	return ids, nil
}
