package scheduler

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Authenticated is a client's request, together with the principal that made it. The node that
// received it has checked the principal's permissions. They are checked again here, against the
// state that the decision is based on, so that a revoked token can no longer change anything.
type Authenticated struct {
	By Principal
	Request
}

func (r *Authenticated) decide(d *decision) (Response, error) {
	principal, err := r.By.Current(&d.View, d.now)
	if err == nil {
		err = principal.authorize(&d.View, r.Request)
	}
	if err != nil {
		return Response{}, err
	}
	d.requester = &principal
	return r.Request.decide(d)
}

// Current returns the principal as defined by its token in the current state. It returns an error
// if the token is not valid.
func (p Principal) Current(v *state.View, now int64) (Principal, error) {
	if p.Token == "" {
		return p, p.checkIssuerToken(v, now)
	}
	t := v.Token(p.Token)
	if t == nil || !t.Valid(now) {
		return p, Unauthorized(t)
	}
	current := TokenPrincipal(t)
	current.Visitor = p.Visitor
	return current, nil
}

// checkIssuerToken refuses a principal whose issuer has been removed, or whose token from that
// issuer has expired.
func (p Principal) checkIssuerToken(v *state.View, now int64) error {
	if p.Issuer == "" || v.Issuer(p.Issuer) != nil && (p.ExpiresAt == 0 || now < p.ExpiresAt) {
		return nil
	}
	e := refuse(CodeUnauthorized, "the token of %s has expired, or the mesh no longer accepts tokens from its issuer", p)
	e.Hint = "log in again"
	return e
}

// creator returns the Creator of the requesting client, or "" for none.
func (d *decision) creator() string {
	if d.requester == nil {
		return ""
	}
	return d.requester.Creator()
}

// author returns the name that rows show for the requesting client, or "" for clients without a
// token.
func (d *decision) author() string {
	if d.requester == nil {
		return ""
	}
	return d.requester.Label()
}

// unwrapRequest returns the request itself, without the principal.
func unwrapRequest(r Request) Request {
	if a, ok := r.(*Authenticated); ok {
		return a.Request
	}
	return r
}

// Unauthorized returns an error that explains why a token is rejected. t is nil for an unknown
// token.
func Unauthorized(t *state.Token) error {
	e := refuse(CodeUnauthorized, "this mesh does not recognize the token: it may belong to another mesh, or was not copied completely")
	switch {
	case t == nil:
	case t.RevokedAt != 0:
		e.Message = TokenPrincipal(t).String() + " was revoked"
	default:
		e.Message = TokenPrincipal(t).String() + " has expired"
	}
	e.Hint = "log in with another token"
	return e
}

// authorize returns an error if the principal may not make the request.
func (p Principal) authorize(v *state.View, r Request) error {
	role, scopes := requiredAccess(v, r)
	if err := p.CheckRole(role); err != nil {
		return err
	}
	for _, scope := range scopes {
		if !p.CanAccess(scope.project, scope.workspace) {
			return p.OutOfScope(scope.String())
		}
	}
	if change := sentCodeChange(v, r); change != "" && !p.Allows(RoleWorker) {
		return &Error{Code: CodeForbidden, Hint: "run the code from the notebook or script, or use a token with the admin role",
			Message: "the code of the step was sent from a notebook or script, so running it " + change + " also requires the worker role, but " + p.String() + " has the role " + p.Role}
	}
	if send, ok := r.(*SendEvent); ok {
		for _, ref := range send.Value.References {
			if !p.canReference(v, ref) {
				return p.OutOfScope("the workspace of " + ref.ID + ", which the value refers to")
			}
		}
	}
	for _, a := range argumentsOf(r) {
		for _, ref := range a.References {
			if !p.canReference(v, ref) {
				return p.OutOfScope("the workspace of " + ref.ID + ", which an argument refers to")
			}
		}
	}
	return nil
}

// sentCodeChange describes how a request would run sent code in a way that its sender did not
// request, or returns "". Sent code can be any function, such as os.system, and can request any
// secret of the workspace that it runs in.
func sentCodeChange(v *state.View, r Request) string {
	var step, workspace, change string
	switch q := r.(type) {
	case *RerunStep:
		step, workspace = q.Step, q.Workspace
	case *RepairStep:
		if step, workspace = q.Step, q.Workspace; len(q.Arguments) > 0 {
			change = "with other arguments"
		}
	default:
		return ""
	}
	id, _ := state.ParseStepID(step)
	first := v.Execution(state.ExecutionID{Run: id.Run, Step: id.Number, Attempt: 1})
	switch {
	case first == nil || !state.IsSent(first.Code):
		return ""
	case first.Workspace != workspace:
		return "in another workspace"
	}
	return change
}

// argumentsOf returns the arguments of the calls that a client's request makes.
func argumentsOf(r Request) (arguments []state.Value) {
	switch q := r.(type) {
	case *SubmitRun:
		return q.Arguments
	case *SubmitCalls:
		for i := range q.Calls {
			arguments = append(arguments, q.Calls[i].Arguments...)
		}
	}
	return arguments
}

// canReference reports whether the principal may use a reference in a value. A reference to an
// object that does not exist is allowed.
func (p Principal) canReference(v *state.View, ref state.Reference) bool {
	var workspaces []string // access to one of them is enough
	switch ref.Kind {
	case state.KindExecution:
		id, _ := state.ParseExecutionID(ref.ID)
		if e := v.Execution(id); e != nil {
			workspaces = []string{e.Workspace}
		} else {
			workspaces = []string{v.RunWorkspace(id.Run)}
		}
	case state.KindInput:
		workspaces = []string{inputWorkspace(v, ref.ID)}
	case state.KindAsset:
		if a := v.Asset(ref.ID); a != nil {
			workspaces = a.Workspaces
		}
	}
	accessible := slices.ContainsFunc(workspaces, func(id string) bool {
		w := v.Workspace(id)
		return w == nil || p.CanAccess(w.Project, w.Name)
	})
	return accessible || len(workspaces) == 0
}

// accessScope identifies one workspace by name or, with AllWorkspaces, all workspaces of a project
// or of the mesh.
type accessScope struct{ project, workspace string }

func (p accessScope) String() string {
	if p.workspace == AllWorkspaces {
		return "the whole mesh"
	}
	return p.workspace
}

// requiredAccess returns the role that a client needs for a request, and the workspaces that the
// request affects, including the workspace of the run, step or input itself. An object that does
// not exist has no workspace, and is refused by the decision. Requests that clients do not make
// need RoleAdmin.
func requiredAccess(v *state.View, r Request) (role string, scopes []accessScope) {
	workspaceScopes := func(ids ...string) (result []accessScope) {
		for _, id := range ids {
			if w := v.Workspace(id); w != nil {
				result = append(result, accessScope{w.Project, w.Name})
			}
		}
		return result
	}
	switch q := r.(type) {
	case *SubmitRun:
		if q.Sent != nil {
			return RoleWorker, workspaceScopes(q.Workspace) // as for Deploy
		}
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *OpenConnection:
		return RoleWorker, workspaceScopes(q.Workspace)
	case *SubmitCalls:
		return RoleWorker, workspaceScopes(q.Workspace) // a run of another workspace is refused by the decision
	case *CloseConnection:
		return RoleWorker, workspaceScopes(q.Workspace)
	case *CancelCalls:
		return RoleWorker, workspaceScopes(q.Workspace)
	case *KeepUpload:
		return RoleDesk, workspaceScopes(q.Workspace)
	case *StartAtDesk:
		return RoleDesk, workspaceScopes(q.Workspace)
	case *StopAtDesk:
		return RoleDesk, workspaceScopes(v.RunWorkspace(q.Run)) // the decision checks ownership
	case *RequestMail:
		return RoleDesk, workspaceScopes(v.RunWorkspace(q.Run))
	case *Cancel:
		return RoleSubmit, workspaceScopes(q.Workspace) // an execution of another workspace is refused by the decision
	case *RerunStep:
		return RoleSubmit, workspaceScopes(q.Workspace, v.RunWorkspace(state.ExtractRunID(q.Step)))
	case *MoveRun:
		return RoleSubmit, workspaceScopes(q.Workspace, v.RunWorkspace(q.Run))
	case *RepairStep:
		if scopes = workspaceScopes(q.Workspace, v.RunWorkspace(state.ExtractRunID(q.Step))); q.manual() {
			return RoleOperate, scopes // it calls a task with arguments that no workflow has checked
		}
		return RoleSubmit, scopes
	case *PutSchedule:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *PauseSchedule:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *DeleteSchedule:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *RunSchedule:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *PauseTrigger:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *ResetTrigger:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *RegisterManifests:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *ArchiveModule:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *RespondInput:
		return RoleSubmit, workspaceScopes(inputWorkspace(v, q.Input))
	case *DismissInput:
		return RoleSubmit, workspaceScopes(inputWorkspace(v, q.Input))
	case *SendEvent:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *DeleteEvent:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *RevokeTasks:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *DeleteEvents:
		return RoleSubmit, workspaceScopes(q.Workspace)
	case *CreateWorkspace:
		return RoleSubmit, append(workspaceScopes(q.Base), accessScope{q.Project, q.Name})
	case *UpdateWorkspace:
		scopes = workspaceScopes(q.Workspace, q.Base)
		if q.Name != "" {
			scopes = append(scopes, accessScope{v.Project(q.Workspace), q.Name})
		}
		return RoleOperate, scopes
	case *PauseWorkspace:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *ResumeWorkspace:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *ArchiveWorkspace:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *OpenSession:
		return RoleWorker, append(workspaceScopes(q.WorkspaceID), accessScope{q.Project, q.Workspace})
	case *LoseSession:
		if s := v.Session(q.Session); s != nil {
			return RoleWorker, workspaceScopes(s.Workspace)
		}
		return RoleWorker, nil
	case *Deploy:
		return RoleWorker, workspaceScopes(q.Workspace) // its code runs on the nodes
	case *RemoveDeployment:
		return RoleWorker, workspaceScopes(q.Workspace)
	case *ChangeEnv:
		return RoleWorker, workspaceScopes(q.Workspace) // a variable can select the code that runs
	case *SetSecret:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *DeleteSecret:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *AddWebhook:
		return RoleOperate, workspaceScopes(q.Workspace) // its secret outlives the token that created it
	case *ChangeWebhook:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *RemoveWebhook:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *SetVariable:
		return RoleOperate, workspaceScopes(q.Workspace) // workflows will read a value that no workflow has validated
	case *ForgetOnce:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *DeleteVariable:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *ResetMemoryEstimate:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *SetLimit:
		return RoleOperate, workspaceScopes(q.Workspace)
	case *PutAlert:
		return RoleAdmin, alertScope(v, q.Workspace)
	case *DeleteAlert:
		return RoleAdmin, alertScope(v, q.Workspace)
	case *TestAlert:
		return RoleAdmin, alertScope(v, q.Workspace)
	case *CreateToken, *RevokeToken:
		return RoleAdmin, nil // the decision checks the token's scope
	case *LoseNode, *DrainNode, *SetCalendar, *DeleteCalendar:
		return RoleOperate, []accessScope{{"", AllWorkspaces}}
	case *PutSetting:
		if q.Name == state.SettingPaused {
			return RoleOperate, []accessScope{{"", AllWorkspaces}}
		}
		if _, scope, scoped := strings.Cut(q.Name, " "); scoped {
			workspace, _, _ := strings.Cut(scope, " ")
			return RoleAdmin, workspaceScopes(workspace)
		}
	}
	return RoleAdmin, []accessScope{{"", AllWorkspaces}}
}

// alertScope returns the scope of an alert: one workspace, or all of them.
func alertScope(v *state.View, workspace string) []accessScope {
	if w := v.Workspace(workspace); w != nil {
		return []accessScope{{w.Project, w.Name}}
	}
	return []accessScope{{"", AllWorkspaces}}
}

// inputWorkspace returns the workspace of an input, or of its run if the run is packed.
func inputWorkspace(v *state.View, input string) string {
	if id, ok := state.ParseInputID(input); ok {
		if in := v.Input(id); in != nil {
			return in.Workspace
		}
	}
	return v.RunWorkspace(state.ExtractRunID(input))
}
