package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// streamIdleTimeout is how long a stream may be idle before it is considered broken. Nodes send a
// comment every 15 s.
const streamIdleTimeout = 45 * time.Second

// ErrStop, returned by a callback, ends a stream without error.
var ErrStop = errors.New("stop the stream")

// WatchRun calls f with the run document and then with each change. It returns when f returns an
// error, the context is done, or the node refuses the request. It reconnects if the connection
// breaks.
func (c *Client) WatchRun(ctx context.Context, workspace, run string, f func(RunEvent) error) error {
	path := topic("workspaces", workspace, "runs", run)
	return c.follow(ctx, path, func(data []byte) error {
		var event RunEvent
		if err := json.Unmarshal(data, &event); err != nil {
			return fmt.Errorf("decode an event of %s: %w", path, err)
		}
		return f(event)
	})
}

// LogQuery selects log entries.
type LogQuery struct {
	Run        string
	Execution  string   // or empty
	Workspaces []string // or empty = all
	After      string   // cursor
	From       int64    // ms, or 0
	Level      int      // minimum level
	Grep       string   // regular expression (RE2) that lines match, or empty
	Last       int      // only the last N lines, at most 1000; 0 = start from the first
	Before     string   // with Last: LogPage.Earlier of the following page
	// Patience is the search timeout, after which the node returns a partial page with More set. If
	// it is zero, a search that takes too long is refused.
	Patience time.Duration
}

func (q LogQuery) params() apitype.LogsQuery {
	return apitype.LogsQuery{
		Run: q.Run, Last: int64(max(q.Last, 0)), Before: q.Before, Patience: max(q.Patience.Milliseconds(), 0),
		EntryFilter: apitype.EntryFilter{Execution: q.Execution, Workspaces: strings.Join(q.Workspaces, ","), From: max(q.From, 0), After: q.After},
		LineFilter:  apitype.LineFilter{Level: int64(max(q.Level, 0)), Grep: q.Grep},
	}
}

// Logs reads at most 1000 entries.
func (c *Client) Logs(ctx context.Context, q LogQuery) (Document[LogPage], error) {
	return read[LogPage](ctx, c, "/logs", q.params())
}

// FollowLogs calls f with the existing entries and then with new ones, in pages whose Cursor
// selects the entries that follow. It starts after q.After, and resumes after the last page if the
// connection breaks.
func (c *Client) FollowLogs(ctx context.Context, q LogQuery, f func(LogPage) error) error {
	params := q.params()
	params.After, params.Cursor = "", q.After
	path := func() string { return withQuery("/logs", fields.EncodeQuery(params)) }
	return c.followFrom(ctx, path, func(e event) error {
		var page LogPage
		if err := json.Unmarshal(e.data, &page.Logs); err != nil {
			return fmt.Errorf("decode log entries: %w", err)
		}
		if e.cursor != "" {
			params.Cursor, page.Cursor = e.cursor, &e.cursor
		}
		return f(page)
	})
}

// event is a server-sent event. Its cursor resumes the stream after the event; not every stream has
// cursors.
type event struct {
	data   []byte
	cursor string
}

func (c *Client) follow(ctx context.Context, path string, f func([]byte) error) error {
	return c.followFrom(ctx, func() string { return path }, func(e event) error { return f(e.data) })
}

// followFrom reads an event stream and reconnects when it breaks, calling path for each connection.
func (c *Client) followFrom(ctx context.Context, path func() string, f func(event) error) error {
	failures, firstFailure := 0, time.Time{}
	for {
		received := false
		err := c.stream(ctx, path(), func(e event) error {
			received = true
			return f(e)
		})
		if errors.Is(err, ErrStop) {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var cb *callbackError
		if errors.As(err, &cb) {
			return cb.err
		}
		if received {
			failures = 0
		}
		if failures++; failures == 1 {
			firstFailure = time.Now()
		}
		var apiErr *Error
		if errors.As(err, &apiErr) && apiErr.Status != http.StatusServiceUnavailable {
			return err
		}
		if failures > 2*readAttempts && !c.withinFailoverTimeout(time.Since(firstFailure)) {
			return err
		}
		if !sleepContext(ctx, backoff(failures, err)) {
			return ctx.Err()
		}
	}
}

// callbackError distinguishes an error of the reader's callback from an error of the stream.
type callbackError struct{ err error }

func (e *callbackError) Error() string { return e.err.Error() }
func (e *callbackError) Unwrap() error { return e.err }

// stream reads the events of one connection until it ends, which is reported as
// io.ErrUnexpectedEOF.
func (c *Client) stream(ctx context.Context, path string, f func(event) error) error {
	streamCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(streamIdleTimeout, func() {
		cancel(fmt.Errorf("no data received on %s for %s", path, streamIdleTimeout))
	})
	defer watchdog.Stop()
	node := c.node()
	streamCtx, stop := c.untilSilent(streamCtx, node)
	defer stop()
	res, err := c.send(streamCtx, call{node: node, method: http.MethodGet, path: path, accept: "text/event-stream"}, nil)
	if err == nil {
		defer func() { _ = res.Body.Close() }()
		err = readEvents(res.Body, func() { watchdog.Reset(streamIdleTimeout) }, f)
	}
	var callbackErr *callbackError
	if !errors.As(err, &callbackErr) && shouldFailOver(ctx, err) {
		c.Mesh.failOver(node)
	}
	return err
}

// readEvents calls f for each server-sent event, and onLine for each line that it reads.
func readEvents(r io.Reader, onLine func(), f func(event) error) error {
	br := bufio.NewReaderSize(r, 64<<10)
	var e event
	hasData := false
	for {
		line, err := br.ReadBytes('\n')
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return fmt.Errorf("request failed: event stream ended: %w", err)
		}
		onLine()
		line = bytes.TrimRight(line, "\r\n")
		switch {
		case len(line) == 0:
			if hasData {
				if err := f(e); err != nil {
					return &callbackError{err}
				}
			}
			e, hasData = event{}, false
		case bytes.HasPrefix(line, []byte("cursor:")):
			e.cursor = string(bytes.TrimSpace(line[len("cursor:"):]))
		case bytes.HasPrefix(line, []byte("data:")):
			part := bytes.TrimPrefix(line[len("data:"):], []byte(" "))
			if hasData {
				e.data = append(e.data, '\n')
			}
			e.data, hasData = append(e.data, part...), true
		}
	}
}
