package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// submission is the body of submit_workflow, with arguments in the executor format. If named is
// non-nil, even if empty, the workflow must be registered.
type submission struct {
	core.SubmitRun
	positional      []bind.Argument
	named           map[string]bind.Argument
	givenFor        state.Signature // the sender's parameters, or ""
	editionDefaults []string        // see definition.ApplyEdition
	reloaded        bool            // the workflow was just re-registered
	omitsDefaults   bool            // skipped parameters get the default of the code that runs
	applyLimits     bool            // see bind.ApplyLimits
	staleWarning    string          // see reloadChanges
	renameWarning   string          // see describeRename
}

// submitWorkflow starts a run.
func (s *Server) submitWorkflow(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SubmitWorkflowRequest) (*apitype.SubmitWorkflowResponse, error) {
	sub, err := parseSubmission(b, req)
	if err != nil {
		return nil, err
	}
	if err := s.prepareSubmission(r, sub, req.Workspace, reloadWarnings{}); err != nil {
		return nil, err
	}
	reply, err := s.decideOnce(w, r, &sub.SubmitRun, &sub.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.SubmitWorkflowResponse{RunID: reply.RunID, StepID: reply.StepID, ExecutionID: reply.ExecutionID, WorkspaceID: sub.Workspace, Warning: sub.warning(reply)}, nil
}

// warning says why a submission's run is not what its sender may expect, or returns "".
// It names neither the key nor the run, so that clients can merge the warnings of a batch.
func (sub *submission) warning(reply core.Response) string {
	// The reply has no target if the run's record was removed.
	if sub.IdempotencyKey == "" || reply.Target == "" || reply.Module == sub.Module && reply.Target == sub.Target {
		return cmp.Or(sub.renameWarning, sub.staleWarning)
	}
	return fmt.Sprintf("%s/%s was not started, because its run key belongs to a run of %s/%s, which is returned instead. "+
		"All workflows of a workspace share their keys: include the workflow's name in the key", sub.Module, sub.Target, reply.Module, reply.Target)
}

// reloadWarnings has the results of reloadChanges within one request, by workspace and module.
type reloadWarnings map[[2]string]string

// prepareSubmission checks a submission against the state, and stores its arguments.
func (s *Server) prepareSubmission(r *http.Request, sub *submission, workspaceName string, reloads reloadWarnings) (err error) {
	ctx := r.Context()
	if sub.Workspace == "" {
		if sub.Workspace, err = s.workspaceIDByName(ctx, r, workspaceName); err != nil {
			return err
		}
	}
	if err := s.checkWorkspace(ctx, r, sub.Workspace); err != nil {
		return err
	}
	module := [2]string{sub.Workspace, sub.Module}
	if _, checked := reloads[module]; !checked {
		if reloads[module], err = s.reloadChanges(r.Context(), sub); err != nil {
			return err
		}
	}
	sub.staleWarning = reloads[module]
	if err := r.Context().Err(); err != nil && sub.staleWarning != "" {
		return err // the client has given up on the import, and would not see the warning
	}
	arguments, err := s.bindSubmission(ctx, sub)
	if err != nil {
		return err
	}
	if len(sub.editionDefaults) > 0 {
		snap, err := s.readState(ctx, !sub.reloaded)
		if err != nil {
			return err
		}
		definition.ApplyEdition(snap.View, sub.Workspace, sub.Module, sub.Target, &sub.Options, sub.editionDefaults)
	}
	principal := PrincipalFromContext(r.Context())
	for _, a := range arguments {
		if a.RunsCode() && !principal.Allows(core.RoleWorker) {
			return &apitype.Error{Code: core.CodeForbidden, Message: "an argument is a Python object, which can run arbitrary code when it is read: this requires the role worker, but " + principal.String() + " has the role " + principal.Role,
				Hint: "pass numbers, strings, lists and dicts, or use a token with the role worker"}
		}
		v, err := s.storeArgument(r.Context(), a)
		if err != nil {
			return err
		}
		sub.Arguments = append(sub.Arguments, v)
	}
	sub.Trace = traceContext(r)
	return nil
}

// traceContext returns the W3C trace context in the headers of a request.
func traceContext(r *http.Request) state.TraceContext {
	return state.NewTraceContext(r.Header.Get("Traceparent"), strings.Join(r.Header.Values("Tracestate"), ","))
}

// reloadChanges waits for recently saved code to be imported. If older code will run instead, it
// returns the reason.
func (s *Server) reloadChanges(ctx context.Context, sub *submission) (staleWarning string, err error) {
	snap, err := s.State.Read(ctx, true)
	if err != nil {
		return "", err
	}
	sub.reloaded, staleWarning = s.Modules.ReloadIfChanged(ctx, snap.View, sub.Workspace, sub.Module)
	return staleWarning, nil
}

// parseSubmission validates a request without reading the state.
func parseSubmission(b *fields.Object, req *apitype.SubmitWorkflowRequest) (*submission, error) {
	if req.Workspace == "" && req.WorkspaceID == "" || b.Has("workspaceId") {
		b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)
	}
	sub := &submission{
		SubmitRun: core.SubmitRun{RequestID: req.RequestID, Workspace: req.WorkspaceID, Module: req.Module, Target: req.Target,
			IdempotencyKey: req.IdempotencyKey, At: req.At, Labels: req.Labels, Refresh: parseRefresh(req.Refresh)},
		positional: bind.ParseList(b, req.Arguments),
		named:      bind.ParseNamed(b, req.NamedArguments),
		givenFor:   state.Signature(req.Signature),

		editionDefaults: req.EditionDefaults,
	}
	if sub.named == nil && slices.ContainsFunc(sub.positional, bind.Argument.IsTyped) { // a typed argument's meaning depends on its parameter
		sub.named = map[string]bind.Argument{}
	}
	if sub.givenFor != "" && len(sub.named) > 0 {
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "signature cannot be combined with namedArguments", Hint: "pass all arguments by name instead",
			Details: map[string]string{"signature": "invalid"}}
	}
	sub.Options, sub.Given = definition.ParseOptions(b, req), core.ExplicitOptions(b.Names())
	if err := b.Err(); err != nil {
		return nil, err
	}
	return sub, nil
}

// parseRefresh converts the refresh of a request, which may be nil.
func parseRefresh(r *apitype.Refresh) *state.Refresh {
	if r == nil {
		return nil
	}
	return &state.Refresh{Tasks: slices.Compact(slices.Sorted(slices.Values(r.Tasks)))}
}

// newRefresh converts a stored refresh, which may be nil.
func newRefresh(r *state.Refresh) *apitype.Refresh {
	if r == nil {
		return nil
	}
	return &apitype.Refresh{Tasks: r.Tasks}
}

// cancelExecution cancels an execution and everything that it called.
func (s *Server) cancelExecution(w http.ResponseWriter, r *http.Request, req *apitype.CancelExecutionRequest) (*struct{}, error) {
	workspace, execution := req.WorkspaceID, req.ExecutionID
	if _, ok := state.ParseExecutionID(execution); !ok {
		return nil, notFound("execution", execution)
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, workspace); err != nil {
		return nil, err
	}
	if _, err := s.decideAsCaller(w, r, &core.Cancel{Workspace: workspace, Execution: execution, Force: req.Force, OnlyQueued: req.OnlyQueued}); err != nil {
		return nil, err
	}
	return &struct{}{}, nil
}
