package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// submission is the body of submit_workflow; arguments are in the form of executors. If named is there, even without an argument, the
// workflow must be registered.
type submission struct {
	scheduler.SubmitRun
	workspaceName string // if the id is not given
	given         []argument
	named         map[string]argument
	renewed       bool // the workflow was just registered anew
	limited       bool // see applyLimits
}

// submitWorkflow starts a run.
func (s *Server) submitWorkflow(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	sub, err := parseSubmission(b)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	if sub.Workspace == "" {
		if sub.Workspace, err = s.workspaceNamed(ctx, r, sub.workspaceName); err != nil {
			return err
		}
	}
	if err := s.checkWorkspace(ctx, r, sub.Workspace); err != nil {
		return err
	}
	older, err := s.useChanges(r.Context(), sub)
	if err != nil {
		return err
	}
	bound, done := context.WithTimeout(r.Context(), readTime) // an import may have taken all of the time before
	defer done()
	arguments, err := s.bind(bound, sub)
	if err != nil {
		return err
	}
	by := PrincipalOf(r.Context())
	for _, a := range arguments {
		if a.runsCode() && !by.Allows(scheduler.RoleWorker) {
			return &apitype.Error{Code: scheduler.CodeForbidden, Message: "an argument is a Python object, which can run any code where it is read: this needs the role worker, and " + by.String() + " has the role " + by.Role,
				Hint: "give numbers, texts, lists and dicts, or use a token with the role worker"}
		}
		v, err := s.store(r.Context(), a)
		if err != nil {
			return err
		}
		sub.Arguments = append(sub.Arguments, v)
	}
	answer, err := s.decideOnce(w, r, &sub.SubmitRun, &sub.RequestID)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, struct {
		RunID       string `json:"runId"`
		StepID      string `json:"stepId"`
		ExecutionID string `json:"executionId"`
		WorkspaceID string `json:"workspaceId"`
		Warning     string `json:"warning,omitempty"`
	}{answer.RunID, answer.StepID, answer.ExecutionID, sub.Workspace, older})
	return nil
}

// useChanges waits for code that was just saved, and says why older code runs, if it does.
func (s *Server) useChanges(ctx context.Context, sub *submission) (older string, err error) {
	reading, err := s.State.Read(ctx, true)
	if err != nil {
		return "", err
	}
	sub.renewed, older = s.Modules.Changed(ctx, reading.View, sub.Workspace, sub.Module)
	return older, nil
}

// parseSubmission reads the body; nothing is looked up.
func parseSubmission(b *fields.Object) (*submission, error) {
	sub := &submission{}
	if sub.workspaceName = b.String("workspace", fields.PlainText, fields.MaxName); sub.workspaceName == "" || b.Has("workspaceId") {
		sub.Workspace = b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)
	}
	sub.Module = b.RequiredString("module", fields.ModuleName, fields.MaxName)
	sub.Target = b.RequiredString("target", fields.TargetName, fields.MaxName)
	sub.IdempotencyKey = b.String("idempotencyKey", fields.PlainText, 200)
	sub.RequestID = b.RequestID()
	sub.At = b.Millis("at")
	b.Field("labels", &sub.Labels)
	sub.given, sub.named = parseArguments(b), parseNamed(b)
	if sub.named == nil && slices.ContainsFunc(sub.given, argument.isTyped) { // its parameter says what it means
		sub.named = map[string]argument{}
	}
	sub.Options, sub.Given = definition.ParseOptions(b), scheduler.Given(b.Names())
	if err := b.Err(); err != nil {
		return nil, err
	}
	return sub, nil
}

// parseArguments reads `[["json", "<text>"], ...]`, and "value" for "json" where the text is that of a givenValue.
func parseArguments(b *fields.Object) (out []argument) {
	if !b.Has("arguments") {
		b.Missing("arguments")
		return nil
	}
	var list [][]string
	b.Field("arguments", &list)
	for i, a := range list {
		field := "arguments." + strconv.Itoa(i)
		out = append(out, parseArgument(b, field, a))
	}
	return out
}

// parseNamed reads `{"name": ["json", "<text>"], ...}`.
func parseNamed(b *fields.Object) map[string]argument {
	var given map[string][]string
	b.Field("namedArguments", &given)
	if given == nil {
		return nil
	}
	out := map[string]argument{}
	for name, a := range given {
		out[name] = parseArgument(b, "namedArguments."+name, a)
	}
	return out
}

func parseArgument(b *fields.Object, field string, given []string) argument {
	if len(given) == 2 && given[0] == "value" {
		if a, ok := parseGiven(given[1]); ok {
			return a
		}
	}
	if len(given) == 2 && given[0] == "typed" {
		return argument{typed: &given[1]}
	}
	if len(given) != 2 || given[0] != "json" {
		b.Invalid(field, `["json", TEXT], where TEXT is the argument as JSON`)
		return argument{}
	}
	a, err := wrap([]byte(given[1]))
	switch err {
	case nil:
	case errTooDeep:
		b.Reject(field, "too_deep", field+" is nested too deeply")
	default:
		b.Reject(field, "not_json", field+" is not JSON")
	}
	return a
}

// cancelExecution cancels an execution and what it called.
func (s *Server) cancelExecution(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	workspace := b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)
	execution := b.RequiredString("executionId", fields.PlainText, 200)
	if err := b.Err(); err != nil {
		return err
	}
	if _, ok := state.ParseExecutionID(execution); !ok {
		return notFound("execution", execution)
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, workspace); err != nil {
		return err
	}
	if _, err := s.decideFor(w, r, &scheduler.Cancel{Workspace: workspace, Execution: execution}); err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, struct{}{})
	return nil
}
