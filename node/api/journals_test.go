package api

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// fakeEntries holds log lines, or metric points and definitions.
type fakeEntries struct {
	mu        sync.Mutex // guards the fields below
	pageSize  int        // entries per page
	list      []journal.Entry
	lastQuery journal.Query // the last query
	slow      bool          // whether queries time out
	signals   []chan struct{}
}

// Query returns pages whose cursor is the number of entries read.
func (f *fakeEntries) Query(_ context.Context, q journal.Query) (page journal.Page, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastQuery = q
	if f.slow {
		return page, context.DeadlineExceeded
	}
	from := 0
	if q.After != "" {
		if _, err := fmt.Sscan(string(q.After), &from); err != nil {
			return page, journal.ErrBadCursor
		}
	}
	for i, e := range f.list {
		if i < from || e.RunID != q.RunID || len(q.Workspaces) > 0 && !slices.Contains(q.Workspaces, e.WorkspaceID) ||
			q.ExecutionID != "" && q.ExecutionID != e.ExecutionID || e.Metric != nil && len(e.Metric.Definition) > 0 {
			continue
		}
		if len(page.Entries) == f.pageSize {
			page.More = true
			break
		}
		page.Entries, page.Cursor = append(page.Entries, e), journal.Cursor(fmt.Sprint(i+1))
	}
	return page, nil
}

func (f *fakeEntries) Definitions(context.Context, string) (out []journal.Entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range f.list {
		if len(e.Metric.Definition) > 0 {
			out = append(out, e)
		}
	}
	return out
}

func (f *fakeEntries) Append(_ string, entries []journal.Entry) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = append(f.list, entries...)
	for _, ch := range f.signals {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
	return nil
}

func (f *fakeEntries) Signal(string) (<-chan struct{}, func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ch := make(chan struct{}, 1)
	f.signals = append(f.signals, ch)
	return ch, func() {}
}

// addLine appends a log line for the run R.
func (f *fakeEntries) addLine(text string) {
	_ = f.Append("", []journal.Entry{{RunID: "R", ExecutionID: "R:1:1", Timestamp: int64(len(f.list)), Level: 1, Template: &text}})
}
