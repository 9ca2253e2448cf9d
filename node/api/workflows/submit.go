package workflows

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// Submission is the body of submit_workflow, with arguments in the executor format. If Named is
// non-nil, even if empty, the workflow must be registered.
type Submission struct {
	core.SubmitRun
	Positional      []bind.Argument
	Named           map[string]bind.Argument
	givenFor        state.Signature // the sender's parameters, or ""
	editionDefaults []string        // see definition.CompleteOptions
	reloaded        bool            // the workflow was just re-registered
	OmitsDefaults   bool            // skipped parameters get the default of the code that runs
	ApplyLimits     bool            // see bind.ApplyLimits
	staleWarning    string          // see ReloadChanges
}

// SubmitWorkflow starts a run.
func SubmitWorkflow(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SubmitWorkflowRequest) (*apitype.SubmitWorkflowResponse, error) {
	sub, err := ParseSubmission(b, req)
	if err != nil {
		return nil, err
	}
	if err := prepareSubmission(s, r, sub, req.Workspace, reloadWarnings{}); err != nil {
		return nil, err
	}
	reply, err := s.DecideOnce(w, r, &sub.SubmitRun, &sub.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.SubmitWorkflowResponse{
		RunID:       reply.RunID,
		StepID:      reply.StepID,
		ExecutionID: reply.ExecutionID,
		WorkspaceID: sub.Workspace,
		Warning:     sub.staleWarning,
	}, nil
}

// reloadWarnings has the results of ReloadChanges within one request, by workspace and module.
type reloadWarnings map[[2]string]string

// prepareSubmission checks a submission against the state, and stores its arguments.
func prepareSubmission(s *base.Service, r *http.Request, sub *Submission, workspaceName string, reloads reloadWarnings) (err error) {
	ctx := r.Context()
	if sub.Workspace == "" {
		if sub.Workspace, err = s.WorkspaceIDByName(ctx, r, workspaceName); err != nil {
			return err
		}
	}
	if err := s.CheckWorkspace(ctx, r, sub.Workspace); err != nil {
		return err
	}
	module := [2]string{sub.Workspace, sub.Module}
	if _, checked := reloads[module]; !checked {
		if reloads[module], err = ReloadChanges(r.Context(), s, sub); err != nil {
			return err
		}
	}
	sub.staleWarning = reloads[module]
	if err := r.Context().Err(); err != nil && sub.staleWarning != "" {
		return err // the client has given up on the import, and would not see the warning
	}
	arguments, err := BindSubmission(ctx, s, sub)
	if err != nil {
		return err
	}
	if len(sub.editionDefaults) > 0 {
		snap, err := s.ReadState(ctx, !sub.reloaded)
		if err != nil {
			return err
		}
		definition.CompleteOptions(snap.View, sub.Workspace, sub.Module, sub.Target, &sub.Options, sub.editionDefaults)
	}
	principal := base.PrincipalFromContext(r.Context())
	for _, a := range arguments {
		if a.RunsCode() && !principal.Allows(core.RoleWorker) {
			return &apitype.Error{Code: core.CodeForbidden, Message: "an argument is a Python object, which can run arbitrary code when it is read: this requires the role worker, but " + principal.String() + " has the role " + principal.Role,
				Hint: "pass numbers, strings, lists and dicts, or use a token with the role worker"}
		}
		v, err := values.StoreArgument(r.Context(), s, a)
		if err != nil {
			return err
		}
		sub.Arguments = append(sub.Arguments, v)
	}
	sub.Trace = TraceContext(r)
	return nil
}

// TraceContext returns the W3C trace context in the headers of a request.
func TraceContext(r *http.Request) state.TraceContext {
	return state.NewTraceContext(r.Header.Get("Traceparent"), strings.Join(r.Header.Values("Tracestate"), ","))
}

// ReloadChanges waits for recently saved code to be imported. If older code will run instead, it
// returns the reason.
func ReloadChanges(ctx context.Context, s *base.Service, sub *Submission) (staleWarning string, err error) {
	snap, err := s.State.Read(ctx, true)
	if err != nil {
		return "", err
	}
	sub.reloaded, staleWarning = s.Modules.ReloadIfChanged(ctx, snap.View, sub.Workspace, sub.Module)
	return staleWarning, nil
}

// ParseSubmission validates a request without reading the state.
func ParseSubmission(b *fields.Object, req *apitype.SubmitWorkflowRequest) (*Submission, error) {
	if req.Workspace == "" && req.WorkspaceID == "" || b.Has("workspaceId") {
		b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)
	}
	sub := &Submission{
		SubmitRun: core.SubmitRun{RequestID: req.RequestID, Workspace: req.WorkspaceID, Module: req.Module, Target: req.Target,
			IdempotencyKey: req.IdempotencyKey, At: req.At, Labels: req.Labels, Tenant: req.Tenant, Refresh: ParseRefresh(req.Refresh)},
		Positional: bind.ParseList(b, req.Arguments),
		Named:      bind.ParseNamed(b, req.NamedArguments),
		givenFor:   state.Signature(req.Signature),

		editionDefaults: req.EditionDefaults,
	}
	if sub.Named == nil && slices.ContainsFunc(sub.Positional, bind.Argument.IsTyped) { // a typed argument's meaning depends on its parameter
		sub.Named = map[string]bind.Argument{}
	}
	if sub.givenFor != "" && len(sub.Named) > 0 {
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "signature cannot be combined with namedArguments", Hint: "pass all arguments by name instead",
			Details: map[string]string{"signature": "invalid"}}
	}
	sub.Options, sub.Given = definition.ParseOptions(b, req), query.ExplicitOptions(b.Names())
	if err := b.Err(); err != nil {
		return nil, err
	}
	return sub, nil
}

// ParseRefresh converts the refresh of a request, which may be nil.
func ParseRefresh(r *apitype.Refresh) *state.Refresh {
	if r == nil {
		return nil
	}
	return &state.Refresh{Tasks: slices.Compact(slices.Sorted(slices.Values(r.Tasks)))}
}

// CancelExecution cancels an execution and everything that it called.
func CancelExecution(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.CancelExecutionRequest) (*struct{}, error) {
	workspace, execution := req.WorkspaceID, req.ExecutionID
	if _, ok := state.ParseExecutionID(execution); !ok {
		return nil, base.NotFound("execution", execution)
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, workspace); err != nil {
		return nil, err
	}
	if _, err := s.DecideAsCaller(w, r, &runs.Cancel{Workspace: workspace, Execution: execution, Force: req.Force, OnlyQueued: req.OnlyQueued}); err != nil {
		return nil, err
	}
	return &struct{}{}, nil
}
