package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler"
)

// Entries are log lines, or points of metrics, in the journals of all nodes.
type Entries interface {
	Query(ctx context.Context, q journal.Query) (journal.Page, error)
	// Signal fires when there may be new entries of a run, until the returned function is called.
	Signal(run string) (<-chan struct{}, func())
	// Append keeps entries of a worker, a batch that comes again once. It may hold the caller back.
	Append(batch string, entries []journal.Entry) error
}

// entrySource is where entries come from, and how they are written.
type entrySource struct {
	Entries
	write func([]journal.Entry) any
	page  func(entries any, cursor *string, page journal.Page) any // around what write gave
	// narrow leaves out more, as the state is at that moment. It may be nil.
	narrow func(ctx context.Context, q *journal.Query) error
}

// Query narrows the query first.
func (s entrySource) Query(ctx context.Context, q journal.Query) (journal.Page, error) {
	if s.narrow != nil {
		if err := s.narrow(ctx, &q); err != nil {
			return journal.Page{}, err
		}
	}
	return s.Entries.Query(ctx, q)
}

// searchTime is how long a search in journals may take; a client gives up later.
const searchTime = 10 * time.Second

// entries answers with what the executions of a run said or recorded, or streams it.
func (s *Server) entries(w http.ResponseWriter, r *http.Request, q journal.Query, from entrySource) error {
	if err := s.mayRead(r, &q); err != nil {
		return err
	}
	if wantsStream(r) {
		return s.streamEntries(w, r, q, from)
	}
	ctx, cancel := context.WithTimeout(r.Context(), searchTime)
	defer cancel()
	page, err := from.Query(ctx, q)
	if errors.Is(err, context.DeadlineExceeded) {
		return &apitype.Error{Code: apitype.CodeTimeout, Message: fmt.Sprintf("the search took longer than %s, so the node gave it up", searchTime),
			Hint: "search for less: one execution, a higher level, a later start, or a simpler pattern"}
	}
	if err != nil {
		return err
	}
	if page.Back { // the reply is in the order of time
		slices.Reverse(page.Entries)
	}
	var cursor *string
	if page.Cursor != "" && len(page.Entries) > 0 {
		text := string(page.Cursor)
		cursor = &text
	}
	writeJSON(w, http.StatusOK, from.page(from.write(page.Entries), cursor, page))
	return nil
}

// mayRead refuses a run that the caller may not see, and leaves out the lines of workspaces that the caller may not see.
func (s *Server) mayRead(r *http.Request, q *journal.Query) error {
	hidden, err := s.hidden(r, q.RunID)
	if err != nil {
		return err
	}
	if hidden {
		return notFound("run", q.RunID)
	}
	q.Workspaces, err = s.visible(r, q.Workspaces)
	return err
}

// listOf splits a list with commas.
func listOf(text string) (out []string) {
	for part := range strings.SplitSeq(text, ",") {
		if part != "" {
			out = append(out, part)
		}
	}
	return out
}

// streamEntries sends what exists and then what arrives, until the client goes or the node stops.
func (s *Server) streamEntries(w http.ResponseWriter, r *http.Request, q journal.Query, from entrySource) error {
	ctx, done, err := s.stream(r)
	if err != nil {
		return err
	}
	defer done()
	signal, cancel := from.Signal(q.RunID) // before the first look, so that nothing falls in between
	defer cancel()
	// A stream ignores "after", as in Coflux 0.11; "cursor" is how our clients go on after a broken connection.
	q.After, q.Bytes = journal.Cursor(r.URL.Query().Get("cursor")), eventBytes
	page, err := from.Query(ctx, q)
	if err != nil {
		return err
	}
	out := newEvents(w)
	err = out.sendWith(string(page.Cursor), from.write(page.Entries))
	for last := time.Now(); err == nil; {
		if page.Cursor != "" {
			q.After = page.Cursor
		}
		if !page.More {
			waitSignal(ctx, signal)
		}
		if ctx.Err() != nil {
			return nil
		}
		if page, err = from.Query(ctx, q); err != nil {
			break
		}
		switch {
		case len(page.Entries) > 0:
			err, last = out.sendWith(string(page.Cursor), from.write(page.Entries)), time.Now()
		case time.Since(last) >= aliveEvery:
			err, last = out.alive(), time.Now()
		}
	}
	return nil // the client is gone, too slow, or the logs cannot be read now: it comes back
}

// waitSignal waits for a signal, for the time to say that the stream lives, or for the end of ctx.
func waitSignal(ctx context.Context, signal <-chan struct{}) {
	t := time.NewTimer(aliveEvery)
	defer t.Stop()
	select {
	case <-signal:
	case <-t.C:
	case <-ctx.Done():
	}
}

// maxOrigin is the length that the origin of a line may have. It and the number are our own worker's: they tell a line that
// comes twice by different nodes.
const maxOrigin = 64

func notKept(err error) error {
	return &apitype.Error{Code: scheduler.CodeUnavailable, Message: "the entries cannot be kept now: " + err.Error(), Hint: "send them again"}
}

// checkEntries refuses entries of what is no execution of a run of the caller's project, and fills in what was left out.
func (s *Server) checkEntries(r *http.Request, b *fields.Object, field string, entries []journal.Entry) error {
	runs := map[string]bool{} // that were looked at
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
		if runs[e.RunID] {
			continue
		}
		runs[e.RunID] = true
		if hidden, err := s.hidden(r, e.RunID); err != nil {
			return err
		} else if hidden {
			return notFound("run", e.RunID)
		}
	}
	return b.Err()
}

// visible are the workspaces of which entries may be shown, among those that are asked for; none stands for all. Steps of a run may have
// been repeated in other workspaces than its own.
func (s *Server) visible(r *http.Request, asked []string) (ids []string, err error) {
	sees, err := s.scope(r)
	if err != nil || sees.by.SeesAll(sees.project) {
		return asked, err
	}
	reading, err := s.State.Read(r.Context(), true)
	if err != nil {
		return nil, err
	}
	for w := range reading.View.AllWorkspaces(sees.project) {
		if sees.by.Sees(w.Project, w.Name) && (len(asked) == 0 || slices.Contains(asked, w.ID)) {
			ids = append(ids, w.ID)
		}
	}
	if len(ids) == 0 {
		return nil, sees.by.Outside("those that were asked for")
	}
	return ids, nil
}

// hidden tells whether a run belongs to another project. One that is not known here yet is asked for with a quorum, as
// other nodes may have its lines already.
func (s *Server) hidden(r *http.Request, run string) (bool, error) {
	sees, err := s.scope(r)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	for _, stale := range []bool{true, false} {
		reading, err := s.State.Read(ctx, stale)
		if err != nil {
			return false, err
		}
		if w := reading.View.WorkspaceOf(run); w != "" {
			return reading.View.Project(w) != sees.project, sees.run(reading.View, run)
		}
	}
	return false, nil
}
