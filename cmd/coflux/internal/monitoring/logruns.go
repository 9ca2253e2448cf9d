package monitoring

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// logTree reads the log lines of a run and of the workflows that it called, which are separate
// runs.
type logTree struct {
	client    *client.Client
	workspace string
	query     client.LogQuery
	runs      map[string]*runLog
}

// runLog buffers the lines of one run that were read ahead.
type runLog struct {
	query client.LogQuery // fetches the page that follows the buffered lines
	lines []client.LogEntry
}

// discover finds the runs that were called since its last invocation and returns them.
func (t *logTree) discover(ctx context.Context, root string) (added []*runLog, err error) {
	queue, seen := []string{root}, map[string]bool{root: true}
	for ; len(queue) > 0; queue = queue[1:] {
		id := queue[0]
		r := t.runs[id]
		if r == nil {
			r = &runLog{query: t.query}
			r.query.Run = id
			t.runs[id], added = r, append(added, r)
		}
		doc, err := t.client.Run(ctx, t.workspace, id)
		if err != nil {
			return added, fmt.Errorf("failed to get run: %w", err)
		}
		for _, called := range calledRuns(&doc.Value) {
			if !seen[called] {
				seen[called] = true
				queue = append(queue, called)
			}
		}
	}
	return added, nil
}

// calledRuns returns the IDs of the runs of the workflows that a run has called.
func calledRuns(doc *client.Run) (ids []string) {
	for _, s := range doc.Steps {
		for _, e := range s.Executions {
			if e.Result != nil && e.Result.Type == client.ResultSpawned && e.Result.Execution != nil {
				id, _, _ := strings.Cut(e.Result.Execution.ExecutionID, ":")
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// fill fetches the next page once all lines of the previous one are consumed. Long lines make pages
// short, so only an empty page marks the end.
func (r *runLog) fill(ctx context.Context, c *client.Client) error {
	if len(r.lines) > 0 {
		return nil
	}
	page, err := nextLogs(ctx, c, &r.query, nil)
	r.lines = page.Logs
	return err
}

// byTime orders runs by their next line.
type byTime []*runLog

func (h byTime) Len() int           { return len(h) }
func (h byTime) Less(i, j int) bool { return compareLines(h[i].lines[0], h[j].lines[0]) < 0 }
func (h byTime) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *byTime) Push(r any)        { *h = append(*h, r.(*runLog)) }
func (h *byTime) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func compareLines(a, b client.LogEntry) int {
	return cmp.Or(cmp.Compare(a.Timestamp, b.Timestamp), cmp.Compare(a.ExecutionID, b.ExecutionID))
}

// read calls f for every existing line, in timestamp order.
func (t *logTree) read(ctx context.Context, f func([]client.LogEntry) error) error {
	var next byTime
	for _, r := range t.runs {
		if err := r.fill(ctx, t.client); err != nil {
			return err
		}
		if len(r.lines) > 0 {
			heap.Push(&next, r)
		}
	}
	for len(next) > 0 {
		r := next[0]
		line := r.lines[:1]
		r.lines = r.lines[1:]
		if err := r.fill(ctx, t.client); err != nil {
			return err
		}
		if len(r.lines) > 0 {
			heap.Fix(&next, 0)
		} else {
			heap.Pop(&next)
		}
		if err := f(line); err != nil {
			return err
		}
	}
	return nil
}

// calledRunsPollInterval is how often a followed log checks for newly called workflows.
const calledRunsPollInterval = time.Second

// follow calls f with the lines that arrive after those already read, until ctx is done. Calls to f
// are serialized.
func (t *logTree) follow(ctx context.Context, root string, f func([]client.LogEntry) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	var mu sync.Mutex
	start := func(r *runLog) {
		wg.Go(func() {
			err := t.client.FollowLogs(ctx, r.query, func(page client.LogPage) error {
				mu.Lock()
				defer mu.Unlock()
				return f(page.Logs)
			})
			if err != nil {
				cancel(err)
			}
		})
	}
	for _, r := range t.runs {
		start(r)
	}
	for wait.Sleep(ctx, calledRunsPollInterval) == nil {
		added, err := t.discover(ctx, root)
		if err != nil && ctx.Err() == nil && !client.IsCode(err, client.CodeNoQuorum) {
			return err
		}
		for _, r := range added {
			start(r)
		}
	}
	return context.Cause(ctx)
}
