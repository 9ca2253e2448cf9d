package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// SubmitRequest describes a run to start. Options is passed through unchanged, keyed by API field
// name: waitFor, cache, delay and so on.
type SubmitRequest struct {
	WorkspaceID    string
	Workspace      string // workspace name, if the id is not known
	Module, Target string
	Arguments      []string          // JSON-encoded
	Named          map[string]string // JSON-encoded, by parameter name
	Typed          bool              // the arguments are command-line strings, which the node converts by parameter type
	Options        map[string]json.RawMessage
	IdempotencyKey string
	RequestID      string   // empty = a new ULID
	Refresh        *Refresh // nil = use cached results
	Tenant         string   // the customer for which it runs; empty = none
}

// Submit starts a run. It retries with the same request id until it gets a response or the context
// is done, so that a lost connection or a lost leader never starts the run twice.
func (c *Client) Submit(ctx context.Context, r SubmitRequest) (Submitted, error) {
	req := apitype.SubmitWorkflowRequest{WorkspaceID: r.WorkspaceID, Module: r.Module, Target: r.Target, IdempotencyKey: r.IdempotencyKey, Refresh: r.Refresh, Tenant: r.Tenant}
	req.RequestID = r.RequestID
	if r.WorkspaceID == "" {
		req.Workspace = r.Workspace
	}
	kind := "json"
	if r.Typed {
		kind = "typed"
	}
	req.Arguments, req.NamedArguments = newArguments(kind, r.Arguments, r.Named)
	var out apitype.SubmitWorkflowResponse
	cl := call{path: "/api/submit_workflow", idempotent: true, untilDone: true, awaited: submittedRunFrom(ctx)}
	err := c.changeWith(ctx, cl, mergedRequest{r.Options, req}, &out)
	return Submitted{WorkspaceID: cmp.Or(out.WorkspaceID, r.WorkspaceID), RunID: out.RunID, StepID: out.StepID,
		ExecutionID: out.ExecutionID, Warning: out.Warning}, err
}

// newArguments returns the positional and named arguments of a request.
func newArguments(kind string, values []string, byName map[string]string) (positional []apitype.Argument, named map[string]apitype.Argument) {
	positional = make([]apitype.Argument, len(values))
	for i, value := range values {
		positional[i] = apitype.Argument{kind, value}
	}
	if len(byName) > 0 || kind == "typed" { // even an empty map requires a registered workflow
		named = map[string]apitype.Argument{}
		for name, value := range byName {
			named[name] = apitype.Argument{kind, value}
		}
	}
	return positional, named
}

// RerunStep reruns a step, in its own workspace or one that inherits from it. It retries like
// Submit.
func (c *Client) RerunStep(ctx context.Context, workspace, step string) (out Rerun, err error) {
	return out, c.change(ctx, "/api/rerun_step", apitype.RerunStepRequest{WorkspaceID: workspace, StepID: step}, &out)
}

// CancelExecution cancels an execution and all of its descendants. With force, workflows end without
// a clean-up, or during it.
func (c *Client) CancelExecution(ctx context.Context, workspace, execution string, force bool) error {
	return c.cancel(ctx, apitype.CancelExecutionRequest{WorkspaceID: workspace, ExecutionID: execution, Force: force})
}

// CancelQueuedExecution is like CancelExecution, but reports false instead if the latest attempt has
// started.
func (c *Client) CancelQueuedExecution(ctx context.Context, workspace, execution string, force bool) (bool, error) {
	err := c.cancel(ctx, apitype.CancelExecutionRequest{WorkspaceID: workspace, ExecutionID: execution, Force: force, OnlyQueued: true})
	if IsCode(err, "not_queued") {
		return false, nil
	}
	return err == nil, err
}

func (c *Client) cancel(ctx context.Context, body apitype.CancelExecutionRequest) error {
	return c.post(ctx, call{path: "/api/cancel_execution", body: body, idempotent: true}, nil)
}

// Run reads a run document.
func (c *Client) Run(ctx context.Context, workspace, run string) (Document[Run], error) {
	return read[Run](ctx, c, topic("workspaces", workspace, "runs", run), nil)
}

// UnmaskResult returns the result of a run or an execution with its secrets. It requires the worker
// role, and is audited.
func (c *Client) UnmaskResult(ctx context.Context, workspace, id string) (*Result, error) {
	body := apitype.UnmaskResultRequest{WorkspaceID: workspace, ExecutionID: id}
	doc, err := readCall[struct{ Result *Result }](ctx, c, call{method: http.MethodPost, path: "/api/unmask_result", body: body, idempotent: true, timeout: time.Minute}, nil)
	if err == nil && doc.Value.Result == nil {
		err = fmt.Errorf("%s has no result yet", id)
	}
	return doc.Value.Result, err
}

// RunQuery selects runs. The zero value selects all.
type RunQuery struct {
	Statuses     []string
	Workflow     string // workflow name, or module/name
	Search       string // words that must appear in the arguments, errors and so on: `4711 by:ann`
	Since, Until int64  // creation time range, ms
	Limit        int    // page size
	Before       string // the cursor of an earlier page
	Failure      string // the ID of a group of failures, or "open" for all
	Count        bool   // also report the total
}

// Runs lists the runs of a workspace.
func (c *Client) Runs(ctx context.Context, workspace string, query RunQuery) (Document[RunPage], error) {
	return read[RunPage](ctx, c, "/api/runs", query.params(workspace))
}

func (query RunQuery) params(workspace string) apitype.RunsQuery {
	var count int64
	if query.Count {
		count = 1
	}
	return apitype.RunsQuery{WorkspaceID: workspace, Failure: query.Failure, Count: count, Limit: int64(max(query.Limit, 0)), RunFilter: apitype.RunFilter{
		Status: strings.Join(query.Statuses, ","), Workflow: query.Workflow, Search: query.Search,
		Since: max(query.Since, 0), Until: max(query.Until, 0), Before: query.Before,
	}}
}

// AwaitRun waits up to wait for the final outcome of a run's root step.
func (c *Client) AwaitRun(ctx context.Context, workspace, run string, wait time.Duration) (Awaited, error) {
	if out := submittedRunFrom(ctx).await(ctx, run, wait); out.Done {
		return out, nil
	}
	q := fields.EncodeQuery(apitype.AwaitRunQuery{WorkspaceID: workspace, RunID: run, TimeoutMs: wait.Milliseconds()})
	var out Awaited
	rep, err := c.withRetries(ctx, call{method: http.MethodGet, path: withQuery("/api/await_run", q),
		timeout: wait + 10*time.Second, idempotent: true, longPoll: true})
	if err != nil {
		return out, err
	}
	if err := json.Unmarshal(rep.body, &out); err != nil {
		return out, fmt.Errorf("decode the reply to await_run: %w", err)
	}
	return out, nil
}
