package scheduler

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Asked is a client's request, together with the principal that made it. The node that received it
// has checked the principal's permissions. They are checked again here, against the state that the
// decision is based on, so that a revoked token can no longer change anything.
type Asked struct {
	By Principal
	Request
}

func (r *Asked) decide(d *decision) (Answer, error) {
	by, err := r.By.Now(&d.View, d.now)
	if err == nil {
		err = by.permits(&d.View, r.Request)
	}
	if err != nil {
		return Answer{}, err
	}
	d.by = &by
	return r.Request.decide(d)
}

// Now returns the principal according to its token in the current state. It returns an error if the
// token is not valid.
func (p Principal) Now(v *state.View, now int64) (Principal, error) {
	if p.Token == "" {
		return p, p.checkIssuerToken(v, now)
	}
	t := v.Token(p.Token)
	if t == nil || !t.Valid(now) {
		return p, Unauthorized(t)
	}
	holder := Holder(t)
	holder.Visitor = p.Visitor
	return holder, nil
}

// checkIssuerToken refuses a principal whose issuer has been removed, or whose token from that
// issuer has expired.
func (p Principal) checkIssuerToken(v *state.View, now int64) error {
	if p.Issuer == "" || v.Issuer(p.Issuer) != nil && (p.Until == 0 || now < p.Until) {
		return nil
	}
	e := refuse(CodeUnauthorized, "the token of %s has expired, or the mesh does not accept tokens of its issuer any more", p)
	e.Hint = "log in again"
	return e
}

// creator returns the Creator of the requesting client, or "" for none.
func (d *decision) creator() string {
	if d.by == nil {
		return ""
	}
	return d.by.Creator()
}

// author returns the name that rows show for the requesting client, or "" for clients without a
// token.
func (d *decision) author() string {
	if d.by == nil {
		return ""
	}
	return d.by.Label()
}

// bare returns the request itself, without the principal.
func bare(r Request) Request {
	if a, ok := r.(*Asked); ok {
		return a.Request
	}
	return r
}

// Unauthorized returns an error that explains why a token grants no access. t is nil for an unknown
// token.
func Unauthorized(t *state.Token) error {
	e := refuse(CodeUnauthorized, "this mesh does not know the token: it may be another mesh's, or was not copied as a whole")
	switch {
	case t == nil:
	case t.RevokedAt != 0:
		e.Message = Holder(t).String() + " was revoked"
	default:
		e.Message = Holder(t).String() + " has expired"
	}
	e.Hint = "log in with another one"
	return e
}

// permits returns an error if the principal may not make the request.
func (p Principal) permits(v *state.View, r Request) error {
	need, where := requiredAccess(v, r)
	if err := p.Lacks(need); err != nil {
		return err
	}
	for _, at := range where {
		if !p.Sees(at.project, at.workspace) {
			return p.Outside(at.String())
		}
	}
	if run, ok := r.(*SubmitRun); ok {
		for _, a := range run.Arguments {
			for _, ref := range a.References {
				if !p.canReference(v, ref) {
					return p.Outside("that of " + ref.ID + ", to which an argument refers")
				}
			}
		}
	}
	return nil
}

// canReference reports whether the principal may pass on the target of a reference. A reference to
// something that does not exist is allowed.
func (p Principal) canReference(v *state.View, ref state.Reference) bool {
	var in []string // access to one of them is enough
	switch ref.Kind {
	case state.KindExecution:
		id, _ := state.ParseExecutionID(ref.ID)
		if e := v.Execution(id); e != nil {
			in = []string{e.Workspace}
		} else {
			in = []string{v.WorkspaceOf(id.Run)}
		}
	case state.KindInput:
		in = []string{inputWorkspace(v, ref.ID)}
	case state.KindAsset:
		if a := v.Asset(ref.ID); a != nil {
			in = a.Workspaces
		}
	}
	seen := slices.ContainsFunc(in, func(id string) bool {
		w := v.Workspace(id)
		return w == nil || p.Sees(w.Project, w.Name)
	})
	return seen || len(in) == 0
}

// accessScope is a workspace by name or, with Everywhere, all workspaces of a project or of the
// mesh.
type accessScope struct{ project, workspace string }

func (p accessScope) String() string {
	if p.workspace == Everywhere {
		return "the whole mesh"
	}
	return p.workspace
}

// requiredAccess returns the role that a client needs for a request, and the workspaces that the
// request affects, including that of the run, step or input itself. Something that does not exist
// has no workspace, and is refused by the decision. Requests that clients do not make need
// RoleAdmin.
func requiredAccess(v *state.View, r Request) (need string, where []accessScope) {
	of := func(ids ...string) (where []accessScope) {
		for _, id := range ids {
			if w := v.Workspace(id); w != nil {
				where = append(where, accessScope{w.Project, w.Name})
			}
		}
		return where
	}
	switch q := r.(type) {
	case *SubmitRun:
		return RoleSubmit, of(q.Workspace)
	case *KeepUpload:
		return RoleDesk, of(q.Workspace)
	case *StartAtDesk:
		return RoleDesk, of(q.Workspace)
	case *StopAtDesk:
		return RoleDesk, of(v.WorkspaceOf(q.Run)) // the decision checks ownership
	case *RequestMail:
		return RoleDesk, of(v.WorkspaceOf(q.Run))
	case *Cancel:
		return RoleSubmit, of(q.Workspace) // an execution of another workspace is refused by the decision
	case *RerunStep:
		return RoleSubmit, of(q.Workspace, v.WorkspaceOf(state.RunOf(q.Step)))
	case *RepairStep:
		if where = of(q.Workspace, v.WorkspaceOf(state.RunOf(q.Step))); q.manual() {
			return RoleOperate, where // it calls a task with arguments that no workflow has checked
		}
		return RoleSubmit, where
	case *PutSchedule:
		return RoleSubmit, of(q.Workspace)
	case *PauseSchedule:
		return RoleSubmit, of(q.Workspace)
	case *DeleteSchedule:
		return RoleSubmit, of(q.Workspace)
	case *RunSchedule:
		return RoleSubmit, of(q.Workspace)
	case *PauseTrigger:
		return RoleSubmit, of(q.Workspace)
	case *ForgetTrigger:
		return RoleSubmit, of(q.Workspace)
	case *RegisterManifests:
		return RoleSubmit, of(q.Workspace)
	case *ArchiveModule:
		return RoleSubmit, of(q.Workspace)
	case *RespondInput:
		return RoleSubmit, of(inputWorkspace(v, q.Input))
	case *DismissInput:
		return RoleSubmit, of(inputWorkspace(v, q.Input))
	case *CreateWorkspace:
		return RoleSubmit, append(of(q.Base), accessScope{q.Project, q.Name})
	case *UpdateWorkspace:
		where = of(q.Workspace, q.Base)
		if q.Name != "" {
			where = append(where, accessScope{v.Project(q.Workspace), q.Name})
		}
		return RoleOperate, where
	case *PauseWorkspace:
		return RoleOperate, of(q.Workspace)
	case *ResumeWorkspace:
		return RoleOperate, of(q.Workspace)
	case *ArchiveWorkspace:
		return RoleOperate, of(q.Workspace)
	case *OpenSession:
		return RoleWorker, append(of(q.WorkspaceID), accessScope{q.Project, q.Workspace})
	case *LoseSession:
		if s := v.Session(q.Session); s != nil {
			return RoleWorker, of(s.Workspace)
		}
		return RoleWorker, nil
	case *Deploy:
		return RoleWorker, of(q.Workspace) // its code runs on the nodes
	case *RemoveDeployment:
		return RoleWorker, of(q.Workspace)
	case *SetSecret:
		return RoleOperate, of(q.Workspace)
	case *DeleteSecret:
		return RoleOperate, of(q.Workspace)
	case *AddWebhook:
		return RoleOperate, of(q.Workspace) // its secret outlives the token that created it
	case *ChangeWebhook:
		return RoleOperate, of(q.Workspace)
	case *RemoveWebhook:
		return RoleOperate, of(q.Workspace)
	case *SetLimit:
		return RoleOperate, of(q.Workspace)
	case *PutAlert:
		return RoleAdmin, alertScope(v, q.Workspace)
	case *DeleteAlert:
		return RoleAdmin, alertScope(v, q.Workspace)
	case *TestAlert:
		return RoleAdmin, alertScope(v, q.Workspace)
	case *CreateToken, *RevokeToken:
		return RoleAdmin, nil // the decision checks the token's scope
	case *LoseNode, *DrainNode, *SetCalendar, *DeleteCalendar:
		return RoleOperate, []accessScope{{"", Everywhere}}
	case *PutSetting:
		if q.Name == state.SettingPaused {
			return RoleOperate, []accessScope{{"", Everywhere}}
		}
		if _, scope, scoped := strings.Cut(q.Name, " "); scoped {
			workspace, _, _ := strings.Cut(scope, " ")
			return RoleAdmin, of(workspace)
		}
	}
	return RoleAdmin, []accessScope{{"", Everywhere}}
}

// alertScope returns the scope of an alert: one workspace, or all of them.
func alertScope(v *state.View, workspace string) []accessScope {
	if w := v.Workspace(workspace); w != nil {
		return []accessScope{{w.Project, w.Name}}
	}
	return []accessScope{{"", Everywhere}}
}

// inputWorkspace returns the workspace of an input, or of its run if the run is packed.
func inputWorkspace(v *state.View, input string) string {
	if id, ok := state.ParseInputID(input); ok {
		if in := v.Input(id); in != nil {
			return in.Workspace
		}
	}
	return v.WorkspaceOf(state.RunOf(input))
}
