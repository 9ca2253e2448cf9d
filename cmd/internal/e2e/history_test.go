package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/cmd/internal/checker"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// history records the operations of a mesh's clients and the results that they observed.
type history struct {
	mu     sync.Mutex
	lastID int64
	events []checker.Event
}

func newHistory() *history { return &history{} }

// boottime reads the clock that all processes of the machine share.
func boottime() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(err)
	}
	return ts.Nano()
}

// invoke records the start of an operation. The returned function records its end, with the fields
// that the client observed.
func (h *history) invoke(e checker.Event) (end func(observed checker.Event, err error)) {
	h.mu.Lock()
	h.lastID++
	e.Type, e.ID, e.Phase = checker.TypeOp, h.lastID, "invoke"
	h.mu.Unlock()
	h.add(e)
	return func(observed checker.Event, err error) {
		e.Phase, e.Status, e.Value, e.Index = "ok", observed.Status, observed.Value, observed.Index
		if observed.Run != "" {
			e.Run = observed.Run
		}
		if err != nil {
			e.Phase, e.Error = "info", err.Error()
			var apiErr *client.Error
			if errors.As(err, &apiErr) && apiErr.Status < 500 {
				e.Phase, e.Error = "fail", apiErr.Code
			}
		}
		h.add(e)
	}
}

func (h *history) add(e checker.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e.At = boottime()
	h.events = append(h.events, e)
}

// nemesis records a fault.
func (h *history) nemesis(event string, n *node) {
	h.add(checker.Event{Type: checker.TypeNemesis, Event: event, Node: n.name})
}

// all returns the history so far.
func (h *history) all() []checker.Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]checker.Event(nil), h.events...)
}

// arguments returns the JSON encodings of a call's arguments.
func arguments(values ...any) (encoded []string) {
	for _, v := range values {
		b, err := json.Marshal(v)
		if err != nil {
			panic(err)
		}
		encoded = append(encoded, string(b))
	}
	return encoded
}

// trySubmit submits a run whose first argument is the token, and records the submission.
func (m *mesh) trySubmit(ctx context.Context, n *node, target, token string, extraArgs ...any) (run string, err error) {
	end := m.hist.invoke(checker.Event{Op: "submit", Client: token, Node: n.name, Token: token})
	resp, err := n.client.Submit(ctx, client.SubmitRequest{WorkspaceID: m.workspace, Module: "flows", Target: target,
		Arguments: arguments(append([]any{token}, extraArgs...)...)})
	end(checker.Event{Run: resp.RunID}, err)
	return resp.RunID, err
}

// submitWithFailover submits a run like a client with several nodes: if one does not respond, it
// tries the next with the same request ID.
func (m *mesh) submitWithFailover(ctx context.Context, nodes []*node, target, token string, extraArgs ...any) (run string, err error) {
	return m.submitWithKey(ctx, nodes, "", target, token, extraArgs...)
}

// submitWithKey is like submitWithFailover, with an idempotency key.
func (m *mesh) submitWithKey(ctx context.Context, nodes []*node, key, target, token string, extraArgs ...any) (run string, err error) {
	end := m.hist.invoke(checker.Event{Op: "submit", Client: token, Node: nodes[0].name, Token: token, Key: key})
	req := client.SubmitRequest{WorkspaceID: m.workspace, Module: "flows", Target: target, RequestID: ulid.Make().String(), IdempotencyKey: key,
		Arguments: arguments(append([]any{token}, extraArgs...)...)}
	if target == "timed_steps" {
		req.Options = map[string]json.RawMessage{"durable": json.RawMessage("true")}
	}
	for i := 0; ; i++ {
		attemptCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
		resp, err := nodes[i%len(nodes)].client.Submit(attemptCtx, req)
		cancel()
		var apiErr *client.Error
		if err == nil || ctx.Err() != nil || errors.As(err, &apiErr) && apiErr.Status < 500 {
			end(checker.Event{Run: resp.RunID}, err)
			return resp.RunID, err
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// submit submits a run that must be accepted.
func (m *mesh) submit(n *node, target, token string, extraArgs ...any) string {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), waitTimeout)
	defer cancel()
	run, err := m.trySubmit(ctx, n, target, token, extraArgs...)
	if err != nil {
		m.t.Fatalf("submit %s through %s: %v", token, n.name, err)
	}
	return run
}

// result waits for the outcome of a run, across leader changes, and records it.
func (m *mesh) result(n *node, run string, timeout time.Duration) (*client.Result, error) {
	end := m.hist.invoke(checker.Event{Op: "result", Client: run, Node: n.name, Run: run})
	r, err := awaitResult(m.t.Context(), n, m.workspace, run, timeout)
	end(finalOutcome(r), err)
	return r, err
}

func awaitResult(ctx context.Context, n *node, workspace, run string, timeout time.Duration) (*client.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var lastErr error
	for ctx.Err() == nil {
		resp, err := n.client.AwaitRun(ctx, workspace, run, 10*time.Second)
		switch {
		case err == nil && resp.Done:
			return resp.Result, nil
		case client.IsCode(err, client.CodeNotFound):
			return nil, err
		case err != nil:
			lastErr = err
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
			}
		}
	}
	return nil, fmt.Errorf("run %s has no outcome after %s on %s; last error: %w", run, timeout, n.name, errors.Join(lastErr, ctx.Err()))
}

// outcome converts a result to a checker event.
func outcome(r *client.Result) checker.Event {
	switch {
	case r == nil:
		return checker.Event{}
	case r.Value != nil:
		return checker.Event{Status: r.Type, Value: compact(string(r.Value.Data))}
	case r.Error != nil:
		return checker.Event{Status: r.Type, Value: r.Error.Type + ": " + r.Error.Message}
	}
	return checker.Event{Status: r.Type}
}

// finalOutcome returns the outcome that a waiting client sees: the result at the end of the chain
// of links, or "unfinished" if there is none yet.
func finalOutcome(r *client.Result) checker.Event {
	for r != nil && !r.Open() && r.Execution != nil {
		r = r.Result
	}
	if r == nil || r.Open() {
		return checker.Event{Status: "unfinished"}
	}
	return outcome(r)
}

// value waits for a run that must succeed and returns its value as JSON.
func (m *mesh) value(n *node, run string) string {
	m.t.Helper()
	r, err := m.result(n, run, waitTimeout)
	if err != nil {
		m.t.Fatal(err)
	}
	if r.Type != client.ResultValue || r.Value == nil || r.Value.Type != "raw" {
		m.t.Fatalf("run %s ended with %s", run, r.Raw)
	}
	return string(r.Value.Data)
}

// document reads the current state of a run from a node.
func (m *mesh) document(n *node, run string) *client.Run {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), waitTimeout)
	defer cancel()
	doc, err := n.client.Run(ctx, m.workspace, run)
	if err != nil {
		m.t.Fatalf("read run %s through %s: %v", run, n.name, err)
	}
	return &doc.Value
}
