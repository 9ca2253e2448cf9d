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
	"net/url"
	"strconv"
	"strings"
	"time"
)

// streamSilence is how long a stream may be silent before it counts as broken; nodes send a comment
// every 15 s.
const streamSilence = 45 * time.Second

// ErrStop, returned by a callback, ends a stream without error.
var ErrStop = errors.New("stop the stream")

// WatchRun calls f with the run document and then with each change. It returns when f does not
// return nil, when the context ends, or when the node refuses; a broken connection is opened again.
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
	Level      int      // lower ones are left out
	Grep       string   // regular expression (RE2) that lines match, or empty
	Last       int      // only the newest so many, at most 1000; 0 = the first
	Before     string   // with Last: LogPage.Earlier of the page behind them
	// Patience is how long a search may take before it answers with More. Without it, a search that
	// takes too long is refused.
	Patience time.Duration
}

func (q LogQuery) path() string {
	v := url.Values{"run": {q.Run}}
	if q.Execution != "" {
		v.Set("execution", q.Execution)
	}
	if len(q.Workspaces) > 0 {
		v.Set("workspaces", strings.Join(q.Workspaces, ","))
	}
	if q.After != "" {
		v.Set("after", q.After)
	}
	if q.From > 0 {
		v.Set("from", strconv.FormatInt(q.From, 10))
	}
	if q.Level > 0 {
		v.Set("level", strconv.Itoa(q.Level))
	}
	if q.Grep != "" {
		v.Set("grep", q.Grep)
	}
	if q.Last > 0 {
		v.Set("last", strconv.Itoa(q.Last))
	}
	if q.Before != "" {
		v.Set("before", q.Before)
	}
	if q.Patience > 0 {
		v.Set("patience", strconv.FormatInt(q.Patience.Milliseconds(), 10))
	}
	return withQuery("/logs", v)
}

// Logs reads at most 1000 entries.
func (c *Client) Logs(ctx context.Context, q LogQuery) (Document[LogPage], error) {
	return read[LogPage](ctx, c, q.path(), nil)
}

// FollowLogs calls f with the entries that exist and then with those that arrive, in pages whose
// Cursor asks for what comes behind them. It begins behind q.After, and after a broken connection
// behind the last page.
func (c *Client) FollowLogs(ctx context.Context, q LogQuery, f func(LogPage) error) error {
	cursor := q.After
	q.After = ""
	path := func() string { return q.path() + "&cursor=" + url.QueryEscape(cursor) }
	return c.followFrom(ctx, path, func(e event) error {
		var page LogPage
		if err := json.Unmarshal(e.data, &page.Logs); err != nil {
			return fmt.Errorf("decode log entries: %w", err)
		}
		if e.cursor != "" {
			cursor, page.Cursor = e.cursor, &e.cursor
		}
		return f(page)
	})
}

// event is a server-sent event. The cursor asks for what comes behind it; not every stream has one.
type event struct {
	data   []byte
	cursor string
}

func (c *Client) follow(ctx context.Context, path string, f func([]byte) error) error {
	return c.followFrom(ctx, func() string { return path }, func(e event) error { return f(e.data) })
}

// followFrom reads an event stream and opens it again when it breaks, each time at the path that it
// is given then.
func (c *Client) followFrom(ctx context.Context, path func() string, f func(event) error) error {
	failures, since := 0, time.Time{}
	for {
		got := false
		err := c.stream(ctx, path(), func(e event) error {
			got = true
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
		if got {
			failures = 0
		}
		if failures++; failures == 1 {
			since = time.Now()
		}
		var refused *Error
		if errors.As(err, &refused) && refused.Status != http.StatusServiceUnavailable {
			return err
		}
		if failures > 2*readAttempts && !c.patient(time.Since(since)) {
			return err
		}
		if !pause(ctx, backoff(failures, err)) {
			return ctx.Err()
		}
	}
}

// callbackError tells an error of the reader's callback from one of the stream.
type callbackError struct{ err error }

func (e *callbackError) Error() string { return e.err.Error() }
func (e *callbackError) Unwrap() error { return e.err }

// stream reads one connection's events until it ends; the end itself is io.ErrUnexpectedEOF.
func (c *Client) stream(ctx context.Context, path string, f func(event) error) error {
	heard, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(streamSilence, func() {
		cancel(fmt.Errorf("nothing heard on %s for %s", path, streamSilence))
	})
	defer watchdog.Stop()
	node := c.node()
	res, err := c.send(heard, call{node: node, method: http.MethodGet, path: path, accept: "text/event-stream"}, nil)
	if err == nil {
		defer func() { _ = res.Body.Close() }()
		err = readEvents(res.Body, func() { watchdog.Reset(streamSilence) }, f)
	}
	var stopped *callbackError
	if !errors.As(err, &stopped) && elsewhere(ctx, err) {
		c.Mesh.leave(node)
	}
	return err
}

// readEvents calls f with each server-sent event, and alive with each line.
func readEvents(r io.Reader, alive func(), f func(event) error) error {
	br := bufio.NewReaderSize(r, 64<<10)
	var e event
	has := false
	for {
		line, err := br.ReadBytes('\n')
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return fmt.Errorf("request failed: event stream ended: %w", err)
		}
		alive()
		line = bytes.TrimRight(line, "\r\n")
		switch {
		case len(line) == 0:
			if has {
				if err := f(e); err != nil {
					return &callbackError{err}
				}
			}
			e, has = event{}, false
		case bytes.HasPrefix(line, []byte("cursor:")):
			e.cursor = string(bytes.TrimSpace(line[len("cursor:"):]))
		case bytes.HasPrefix(line, []byte("data:")):
			part := bytes.TrimPrefix(line[len("data:"):], []byte(" "))
			if has {
				e.data = append(e.data, '\n')
			}
			e.data, has = append(e.data, part...), true
		}
	}
}
