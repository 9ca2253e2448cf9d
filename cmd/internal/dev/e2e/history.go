package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/checker"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/pyexec/platform"
	"github.com/oklog/ulid/v2"
)

// History records the operations of a mesh's clients and the results that they observed.
type History struct {
	mu     sync.Mutex
	lastID int64
	events []checker.Event
}

func newHistory() *History { return &History{} }

// boottime reads the clock that all processes of the machine share.
func boottime() int64 { return int64(platform.Boottime()) }

// Invoke records the start of an operation. The returned function records its end, with the fields
// that the client observed.
func (h *History) Invoke(e checker.Event) (end func(observed checker.Event, err error)) {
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

func (h *History) add(e checker.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e.At = boottime()
	h.events = append(h.events, e)
}

// Nemesis records a fault.
func (h *History) Nemesis(event string, n *Node) {
	h.add(checker.Event{Type: checker.TypeNemesis, Event: event, Node: n.Name})
}

// All returns the history so far.
func (h *History) All() []checker.Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]checker.Event(nil), h.events...)
}

// Arguments returns the JSON encodings of a call's arguments.
func Arguments(values ...any) (encoded []string) {
	for _, v := range values {
		b, err := json.Marshal(v)
		if err != nil {
			panic(err)
		}
		encoded = append(encoded, string(b))
	}
	return encoded
}

// TrySubmit submits a run whose first argument is the token, and records the submission.
func (m *Mesh) TrySubmit(ctx context.Context, n *Node, target, token string, extraArgs ...any) (run string, err error) {
	end := m.History.Invoke(checker.Event{Op: "submit", Client: token, Node: n.Name, Token: token})
	resp, err := n.Client.Submit(ctx, client.SubmitRequest{WorkspaceID: m.Workspace, Module: "flows", Target: target,
		Arguments: Arguments(append([]any{token}, extraArgs...)...)})
	end(checker.Event{Run: resp.RunID}, err)
	return resp.RunID, err
}

// SubmitWithFailover submits a run like a client with several nodes: if one does not respond, it
// tries the next with the same request ID.
func (m *Mesh) SubmitWithFailover(ctx context.Context, nodes []*Node, target, token string, extraArgs ...any) (run string, err error) {
	return m.SubmitWithKey(ctx, nodes, "", target, token, extraArgs...)
}

// SubmitWithKey is like SubmitWithFailover, with an idempotency key.
func (m *Mesh) SubmitWithKey(ctx context.Context, nodes []*Node, key, target, token string, extraArgs ...any) (run string, err error) {
	end := m.History.Invoke(checker.Event{Op: "submit", Client: token, Node: nodes[0].Name, Token: token, Key: key})
	req := client.SubmitRequest{WorkspaceID: m.Workspace, Module: "flows", Target: target, RequestID: ulid.Make().String(), IdempotencyKey: key,
		Arguments: Arguments(append([]any{token}, extraArgs...)...)}
	if target == "timed_steps" {
		req.Options = map[string]json.RawMessage{"durable": json.RawMessage("true")}
	}
	for i := 0; ; i++ {
		attemptCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
		resp, err := nodes[i%len(nodes)].Client.Submit(attemptCtx, req)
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

// Submit submits a run that must be accepted.
func (m *Mesh) Submit(n *Node, target, token string, extraArgs ...any) string {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.T.Context(), WaitTimeout)
	defer cancel()
	run, err := m.TrySubmit(ctx, n, target, token, extraArgs...)
	if err != nil {
		m.T.Fatalf("submit %s through %s: %v", token, n.Name, err)
	}
	return run
}

// Result waits for the outcome of a run, across leader changes, and records it.
func (m *Mesh) Result(n *Node, run string, timeout time.Duration) (*client.Result, error) {
	end := m.History.Invoke(checker.Event{Op: "result", Client: run, Node: n.Name, Run: run})
	r, err := AwaitResult(m.T.Context(), n, m.Workspace, run, timeout)
	end(FinalOutcome(r), err)
	return r, err
}

// AwaitResult waits for the result of a run, without recording it in the history.
func AwaitResult(ctx context.Context, n *Node, workspace, run string, timeout time.Duration) (*client.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var lastErr error
	for ctx.Err() == nil {
		resp, err := n.Client.AwaitRun(ctx, workspace, run, 10*time.Second)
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
	return nil, fmt.Errorf("run %s has no outcome after %s on %s; last error: %w", run, timeout, n.Name, errors.Join(lastErr, ctx.Err()))
}

// outcome converts a result to a checker event.
func outcome(r *client.Result) checker.Event {
	switch {
	case r == nil:
		return checker.Event{}
	case r.Value != nil:
		return checker.Event{Status: r.Type, Value: Compact(string(r.Value.Data))}
	case r.Error != nil:
		return checker.Event{Status: r.Type, Value: r.Error.Type + ": " + r.Error.Message}
	}
	return checker.Event{Status: r.Type}
}

// FinalOutcome returns the outcome that a waiting client sees: the result at the end of the chain
// of links, or "unfinished" if there is none yet.
func FinalOutcome(r *client.Result) checker.Event {
	for r != nil && !r.Open() && r.Execution != nil {
		r = r.Result
	}
	if r == nil || r.Open() {
		return checker.Event{Status: "unfinished"}
	}
	return outcome(r)
}

// Value waits for a run that must succeed and returns its value as JSON.
func (m *Mesh) Value(n *Node, run string) string {
	m.T.Helper()
	r, err := m.Result(n, run, WaitTimeout)
	if err != nil {
		m.T.Fatal(err)
	}
	if r.Type != client.ResultValue || r.Value == nil || r.Value.Type != "raw" {
		m.T.Fatalf("run %s ended with %s", run, r.Raw)
	}
	return string(r.Value.Data)
}

// Document reads the current state of a run from a node.
func (m *Mesh) Document(n *Node, run string) *client.Run {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.T.Context(), WaitTimeout)
	defer cancel()
	doc, err := n.Client.Run(ctx, m.Workspace, run)
	if err != nil {
		m.T.Fatalf("read run %s through %s: %v", run, n.Name, err)
	}
	return &doc.Value
}
