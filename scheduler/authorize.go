package scheduler

import (
	"slices"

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
