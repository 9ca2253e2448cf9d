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

// Run is the run document.
type Run struct {
	CreatedAt int64               `json:"createdAt"`
	CreatedBy *Actor              `json:"createdBy"`
	Schedule  string              `json:"schedule"` // that has started it
	Labels    map[string]string   `json:"labels"`
	Parent    *ExecRef            `json:"parent"`
	Requires  map[string][]string `json:"requires"`
	Steps     map[string]*Step    `json:"steps"` // by step id
}

// Step of a run.
type Step struct {
	StepNumber int                   `json:"stepNumber"`
	Module     string                `json:"module"`
	Target     string                `json:"target"`
	ParentID   *string               `json:"parentId"`
	Arguments  []Value               `json:"arguments"`
	Retries    *Retries              `json:"retries"` // nil = none
	Durable    bool                  `json:"durable"`
	Items      int                   `json:"items"` // of a batch: how many calls it makes
	CreatedAt  int64                 `json:"createdAt"`
	Executions map[string]*Execution `json:"executions"` // by attempt number
	// Streams that it has written, by id, and Checkpoints that its next attempt would find, by name.
	Streams     map[string]StreamFacts `json:"streams"`
	Checkpoints map[string]Value       `json:"checkpoints"`
	// Item is set if the step stands for an item of a map that was in a batch before.
	Item *BatchItem `json:"item,omitempty"`
}

// BatchItem says where an item of a map was called first.
type BatchItem struct {
	Batch int `json:"batch"` // the number of the batch's step
	Index int `json:"index"` // the item's position in the map, from 0
}

// Retries of a step; Limit nil = any number.
type Retries struct {
	Limit      *int  `json:"limit"`
	BackoffMin int64 `json:"backoffMin"` // ms
	BackoffMax int64 `json:"backoffMax"` // ms
}

// Execution is one attempt of a step.
type Execution struct {
	ExecutionID  string                  `json:"executionId"`
	CreatedAt    int64                   `json:"createdAt"`
	ExecuteAfter *int64                  `json:"executeAfter"`
	AssignedAt   *int64                  `json:"assignedAt"`
	CompletedAt  *int64                  `json:"completedAt"`
	Groups       map[string]*string      `json:"groups"`
	Assets       map[string]AssetSummary `json:"assets"` // made by it, by id
	Children     []Child                 `json:"children"`
	Result       *Result                 `json:"result"`
	Node         *string                 `json:"node"` // name of the node that ran it
	// SilentSince is since when its node is out of contact, nil while it is not.
	SilentSince  *int64                      `json:"silentSince"`
	Dependencies map[string]Dependency       `json:"dependencies"` // what it waits for, by id
	Metrics      map[string]MetricDefinition `json:"metrics"`
	// Reason says why no node could take it, or the execution that it waits for, however many slots were free.
	Reason      string `json:"reason"`
	Used        *Usage `json:"used"`        // nil until its node has said it
	FailedItems int    `json:"failedItems"` // calls of a batch
	// CreatedBy is who had the step run again, and Repair what that person has changed. Deployment or Files say which code it has run.
	CreatedBy  *Actor    `json:"createdBy"`
	Repair     *Repair   `json:"repair"`
	Deployment *Deployed `json:"deployment"`
	Files      string    `json:"files"`
	// Warnings say where a durable run may have repeated or dropped a call.
	Warnings []string `json:"warnings"`
}

// Dependency is something that an execution waits for, or has waited for. Status is that of an input: nil while it is open.
type Dependency struct {
	Type   string  `json:"type"` // result | input | asset
	Status *string `json:"status"`
}

// Asks tells whether the execution waits for the answer of a person.
func (e *Execution) Asks() bool {
	for _, d := range e.Dependencies {
		if d.Type == "input" && d.Status == nil {
			return e.Result == nil
		}
	}
	return false
}

// Child is a step that an execution submitted.
type Child struct {
	StepID  string `json:"stepId"`
	Attempt int    `json:"attempt"`
	GroupID *int   `json:"groupId"` // the number of the group in which it was called
}

// Latest returns the step's newest attempt, by number. It is nil for a step without executions.
func (s *Step) Latest() (attempt int, e *Execution) {
	for key, x := range s.Executions {
		if n, err := strconv.Atoi(key); err == nil && n > attempt {
			attempt, e = n, x
		}
	}
	return attempt, e
}

// Failed gives the failed result that the attempt follows as a retry, nil when it follows none.
func (s *Step) Failed(attempt int) *Result {
	for _, x := range s.Executions {
		if x.Result != nil && x.Result.Retry != nil && *x.Result.Retry == attempt {
			return x.Result
		}
	}
	return nil
}

// Suspended tells whether the attempt follows one that was suspended.
func (s *Step) Suspended(attempt int) bool {
	for _, x := range s.Executions {
		if x.Result != nil && x.Result.Type == ResultSuspended && x.Result.Successor != nil && *x.Result.Successor == attempt {
			return true
		}
	}
	return false
}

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

// Submitted names what a submission created.
type Submitted struct {
	WorkspaceID string `json:"-"`
	RunID       string `json:"runId"`
	StepID      string `json:"stepId"`
	ExecutionID string `json:"executionId"`
	Warning     string `json:"warning,omitempty"` // why the run has older code than its author sees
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

// Rerun names the attempt that a re-run made.
type Rerun struct {
	ExecutionID string `json:"executionId"` // of the new attempt
	Attempt     int    `json:"attempt"`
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

// RunSummary is a line of the list of runs.
type RunSummary struct {
	RunID       string            `json:"runId"`
	Parent      string            `json:"parent,omitempty"` // the run that called the workflow; none if it was started from outside
	Module      string            `json:"module"`
	Target      string            `json:"target"`
	CreatedAt   int64             `json:"createdAt"`
	RerunAt     int64             `json:"rerunAt,omitempty"` // when a person has last run the workflow again, ms
	CompletedAt *int64            `json:"completedAt"`
	Status      string            `json:"status"`           // queued, running, waiting (for a person), completed, failed, cancelled or abandoned
	Writes      bool              `json:"writes,omitempty"` // steps of it still write streams, although it may be completed
	Steps       int               `json:"steps"`
	Arguments   string            `json:"arguments,omitempty"` // in short, for people
	Error       string            `json:"error,omitempty"`     // the first line of the error, or why the run was cancelled or abandoned
	Call        string            `json:"call,omitempty"`      // the task in which the error was raised, as in read("b.csv"); none if it was the workflow itself
	By          string            `json:"by,omitempty"`        // who has started it, as far as that is known
	Schedule    string            `json:"schedule,omitempty"`  // that has started it
	WaitedMs    int64             `json:"waitedMs,omitempty"`  // for how long nothing of it was done: it was queued, or waited for its time or for a person
	StartsAt    int64             `json:"startsAt,omitempty"`  // when its time comes, ms, if it waits for that
	Labels      map[string]string `json:"labels,omitempty"`
	Question    string            `json:"question,omitempty"` // the first line of the question that the run waits for
	Priority    *int              `json:"priority,omitempty"` // from 0 to 9; left out if it is 5, the normal one, and for archived runs
	// ExecutionID is the latest attempt of the workflow, by which an unfinished run is cancelled. Archived runs have none.
	ExecutionID string `json:"executionId,omitempty"`
}

// RunPage is a page of runs, newest first; Cursor, when set, asks for the page behind it.
type RunPage struct {
	Runs   []RunSummary `json:"runs"`
	Cursor *string      `json:"cursor"` // of the next page; null if this is the last
	// Searched says that the runs have the words of the parameter search, which older nodes do not know.
	Searched bool `json:"searched,omitempty"`
	// Hours are the last hours, the oldest first, if the parameter hours asks for them.
	Hours []Hour `json:"hours,omitempty"`
}

// Hour counts the runs that were created in one hour.
type Hour struct {
	At     int64          `json:"at"`     // when the hour began, ms
	Counts map[string]int `json:"counts"` // runs by status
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

// Awaited is the answer to one long poll.
type Awaited struct {
	Done   bool    `json:"done"`
	Index  uint64  `json:"index"`
	Result *Result `json:"result"`
	// Reasons say why executions that the run waits for cannot begin, however many slots were free.
	Reasons []string `json:"reasons"`
	// Questions are the ids of the inputs that it waits for.
	Questions []string `json:"questions"`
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
