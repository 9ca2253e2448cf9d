package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
)

// SubmitRequest starts a run. Options is passed through as it is: waitFor, cache, delay and so on
// with their names in the interface.
type SubmitRequest struct {
	WorkspaceID    string
	Workspace      string // its name, if the id is not known
	Module, Target string
	Arguments      []string          // JSON texts
	Named          map[string]string // JSON texts by the name of the parameter
	Typed          bool              // they are as on a command line: the node knows what the parameters make of them
	Options        map[string]json.RawMessage
	IdempotencyKey string
	RequestID      string // empty = a new ULID
}

// Submit starts a run. It is sent again with the same request id until it is answered or the context
// ends, so that a lost connection or a lost leader never starts the run twice.
func (c *Client) Submit(ctx context.Context, r SubmitRequest) (Submitted, error) {
	body := map[string]any{}
	for k, v := range r.Options {
		body[k] = v
	}
	body["module"], body["target"] = r.Module, r.Target
	if r.WorkspaceID != "" {
		body["workspaceId"] = r.WorkspaceID
	} else {
		body["workspace"] = r.Workspace
	}
	kind := "json"
	if r.Typed {
		kind = "typed"
	}
	addArguments(body, kind, r.Arguments, r.Named)
	if r.IdempotencyKey != "" {
		body["idempotencyKey"] = r.IdempotencyKey
	}
	if r.RequestID != "" {
		body["requestId"] = r.RequestID
	}
	var out struct {
		Submitted
		WorkspaceID string `json:"workspaceId"`
	}
	err := c.change(ctx, "/api/submit_workflow", body, &out)
	out.Submitted.WorkspaceID = cmp.Or(out.WorkspaceID, r.WorkspaceID)
	return out.Submitted, err
}

// addArguments puts the texts of arguments into the body of a request.
func addArguments(body map[string]any, kind string, texts []string, byName map[string]string) {
	arguments := make([][2]string, len(texts))
	for i, a := range texts {
		arguments[i] = [2]string{kind, a}
	}
	body["arguments"] = arguments
	if len(byName) > 0 || kind == "typed" { // with it, the workflow has to be registered
		named := map[string][2]string{}
		for name, a := range byName {
			named[name] = [2]string{kind, a}
		}
		body["namedArguments"] = named
	}
}

// RerunStep runs a step once more, in its own workspace or one that inherits from it. It is repeated as a submission is.
func (c *Client) RerunStep(ctx context.Context, workspace, step string) (out Rerun, err error) {
	return out, c.change(ctx, "/api/rerun_step", map[string]any{"workspaceId": workspace, "stepId": step}, &out)
}

// RerunSameVersion is RerunStep with the version of deployed code that the latest attempt had, instead of the current one.
func (c *Client) RerunSameVersion(ctx context.Context, workspace, step string) (out Rerun, err error) {
	return out, c.change(ctx, "/api/rerun_step", map[string]any{"workspaceId": workspace, "stepId": step, "sameVersion": true}, &out)
}

// change asks for what must not be done twice. It is sent again with the same request id (a new ULID, unless the body has
// one) until it is answered or the context ends.
func (c *Client) change(ctx context.Context, path string, body map[string]any, out any) error {
	return c.changeBy(ctx, call{path: path, idempotent: true, untilDone: true}, body, out)
}

// changeBy is change by a call that says how often it is sent, and how long an attempt may take.
func (c *Client) changeBy(ctx context.Context, cl call, body map[string]any, out any) error {
	began := time.Now()
	_, given := body["requestId"]
	if !given {
		body["requestId"] = ulid.MustNew(ulid.Timestamp(began), rand.Reader).String()
	}
	cl.body = body
	err := c.post(ctx, cl, out)
	if at, ok := logTime(err); ok && !given && time.Since(began) < time.Minute {
		// The id was fresh, so the clocks differ: it was not executed, and is made once more from the mesh's time.
		body["requestId"] = ulid.MustNew(at, rand.Reader).String()
		err = c.post(ctx, cl, out)
	}
	return err
}

// logTime is the mesh's time, milliseconds, in the refusal of an expired id.
func logTime(err error) (ms uint64, ok bool) {
	var refused *Error
	if !errors.As(err, &refused) || refused.Code != "expired" {
		return 0, false
	}
	var details struct{ LogTime string }
	if json.Unmarshal(refused.Details, &details) != nil {
		return 0, false
	}
	ms, perr := strconv.ParseUint(details.LogTime, 10, 64)
	return ms, perr == nil && ms <= ulid.MaxTime()
}

// CancelExecution cancels an execution and all that descends from it.
func (c *Client) CancelExecution(ctx context.Context, workspace, execution string) error {
	body := map[string]string{"workspaceId": workspace, "executionId": execution}
	return c.post(ctx, call{path: "/api/cancel_execution", body: body, idempotent: true}, nil)
}

func (c *Client) post(ctx context.Context, cl call, out any) error {
	cl.method = http.MethodPost
	rep, err := c.withRetries(ctx, cl)
	if err != nil || out == nil {
		return err
	}
	if err := json.Unmarshal(rep.body, out); err != nil {
		return fmt.Errorf("decode the reply to %s: %w", cl.path, err)
	}
	return nil
}

// Run reads a run document.
func (c *Client) Run(ctx context.Context, workspace, run string) (Document[Run], error) {
	return read[Run](ctx, c, topic("workspaces", workspace, "runs", run), nil)
}

// RunQuery selects runs. The zero value selects all.
type RunQuery struct {
	Statuses     []string
	Workflow     string // its name, or module/name
	Search       string // words that they must have in their arguments, errors and so on: `4711 by:ann`
	Since, Until int64  // when they were created, ms
	Limit        int    // of a page
	Before       string // the cursor of an earlier page
}

// Runs lists the runs of a workspace.
func (c *Client) Runs(ctx context.Context, workspace string, query RunQuery) (Document[RunPage], error) {
	page, err := read[RunPage](ctx, c, "/api/runs", query.values(workspace))
	// Package compat cannot see that a 9a33083f node has forwarded the request to an older one. That
	// node lists all runs, and the caller may be about to cancel them.
	if err == nil && query.Search != "" && !page.Value.Searched {
		err = errors.New("the node runs an older version, which cannot search for words: upgrade it, or ask another one")
	}
	return page, err
}

func (query RunQuery) values(workspace string) url.Values {
	q := url.Values{"workspaceId": {workspace}}
	for name, text := range map[string]string{"status": strings.Join(query.Statuses, ","), "workflow": query.Workflow, "search": query.Search, "before": query.Before} {
		if text != "" {
			q.Set(name, text)
		}
	}
	for name, n := range map[string]int64{"since": query.Since, "until": query.Until, "limit": int64(query.Limit)} {
		if n > 0 {
			q.Set(name, strconv.FormatInt(n, 10))
		}
	}
	return q
}

// AwaitRun waits for the final outcome of a run's root, at most for wait.
func (c *Client) AwaitRun(ctx context.Context, workspace, run string, wait time.Duration) (Awaited, error) {
	q := url.Values{"workspaceId": {workspace}, "runId": {run},
		"timeoutMs": {strconv.FormatInt(wait.Milliseconds(), 10)}}
	var out Awaited
	rep, err := c.withRetries(ctx, call{method: http.MethodGet, path: withQuery("/api/await_run", q),
		timeout: wait + 10*time.Second, idempotent: true})
	if err != nil {
		return out, err
	}
	if err := json.Unmarshal(rep.body, &out); err != nil {
		return out, fmt.Errorf("decode the reply to await_run: %w", err)
	}
	return out, nil
}
