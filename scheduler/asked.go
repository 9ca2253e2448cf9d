package scheduler

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Asked is a request that a client made, with the principal that it made it as. The node that took it has checked what the principal
// may do; here it is checked again, on the state that the decision rests on, so a token that was revoked changes nothing any more.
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

// Now is the principal as the state has its token. Without a valid one it is refused.
func (p Principal) Now(v *state.View, now int64) (Principal, error) {
	if p.Token == "" {
		return p, p.vouched(v, now)
	}
	t := v.Token(p.Token)
	if t == nil || !t.Valid(now) {
		return p, Unauthorized(t)
	}
	holder := Holder(t)
	holder.Visitor = p.Visitor
	return holder, nil
}

// vouched refuses a principal for which an issuer does not vouch any more.
func (p Principal) vouched(v *state.View, now int64) error {
	if p.Issuer == "" || v.Issuer(p.Issuer) != nil && (p.Until == 0 || now < p.Until) {
		return nil
	}
	e := refuse(CodeUnauthorized, "the token of %s has expired, or the mesh does not accept tokens of its issuer any more", p)
	e.Hint = "log in again"
	return e
}

// creator is the Creator of the client that asks, "" for none.
func (d *decision) creator() string {
	if d.by == nil {
		return ""
	}
	return d.by.Creator()
}

// author is the name that rows show of whoever asks, "" for clients without a token.
func (d *decision) author() string {
	if d.by == nil {
		return ""
	}
	return d.by.Label()
}

// bare is the request itself, without the principal.
func bare(r Request) Request {
	if a, ok := r.(*Asked); ok {
		return a.Request
	}
	return r
}

// Unauthorized says why a token gives no access. It may be nil, for one that is not known.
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

// permits refuses a request that a principal may not make.
func (p Principal) permits(v *state.View, r Request) error {
	need, where := concerns(v, r)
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
				if !p.reaches(v, ref) {
					return p.Outside("that of " + ref.ID + ", to which an argument refers")
				}
			}
		}
	}
	return nil
}

// reaches tells whether the principal may hand on what a reference leads to. What does not exist leads nowhere.
func (p Principal) reaches(v *state.View, ref state.Reference) bool {
	var in []string // one of them is enough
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

// place is a workspace by name, or all of a project, or of the mesh, by Everywhere.
type place struct{ project, workspace string }

func (p place) String() string {
	if p.workspace == Everywhere {
		return "the whole mesh"
	}
	return p.workspace
}

// concerns says which role a client needs for a request, and which workspaces it is about: that of the run, step or input itself, too.
// What does not exist has none, and is refused by the decision. Requests that no client makes need RoleAdmin.
func concerns(v *state.View, r Request) (need string, where []place) {
	of := func(ids ...string) (where []place) {
		for _, id := range ids {
			if w := v.Workspace(id); w != nil {
				where = append(where, place{w.Project, w.Name})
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
		return RoleDesk, of(v.WorkspaceOf(q.Run)) // the decision looks whose it is
	case *WishMail:
		return RoleDesk, of(v.WorkspaceOf(q.Run))
	case *Cancel:
		return RoleSubmit, of(q.Workspace) // an execution of another workspace is refused by the decision
	case *RerunStep:
		return RoleSubmit, of(q.Workspace, v.WorkspaceOf(state.RunOf(q.Step)))
	case *RepairStep:
		if where = of(q.Workspace, v.WorkspaceOf(state.RunOf(q.Step))); q.byHand() {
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
		return RoleSubmit, append(of(q.Base), place{q.Project, q.Name})
	case *UpdateWorkspace:
		where = of(q.Workspace, q.Base)
		if q.Name != "" {
			where = append(where, place{v.Project(q.Workspace), q.Name})
		}
		return RoleOperate, where
	case *PauseWorkspace:
		return RoleOperate, of(q.Workspace)
	case *ResumeWorkspace:
		return RoleOperate, of(q.Workspace)
	case *ArchiveWorkspace:
		return RoleOperate, of(q.Workspace)
	case *OpenSession:
		return RoleWorker, append(of(q.WorkspaceID), place{q.Project, q.Workspace})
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
		return RoleOperate, of(q.Workspace) // its secret outlasts the token that made it
	case *ChangeWebhook:
		return RoleOperate, of(q.Workspace)
	case *RemoveWebhook:
		return RoleOperate, of(q.Workspace)
	case *SetLimit:
		return RoleOperate, of(q.Workspace)
	case *PutAlert:
		return RoleAdmin, ofAlert(v, q.Workspace)
	case *DeleteAlert:
		return RoleAdmin, ofAlert(v, q.Workspace)
	case *TestAlert:
		return RoleAdmin, ofAlert(v, q.Workspace)
	case *CreateToken, *RevokeToken:
		return RoleAdmin, nil // the decision compares what the token is for
	case *LoseNode, *DrainNode, *SetCalendar, *DeleteCalendar:
		return RoleOperate, []place{{"", Everywhere}}
	case *PutSetting:
		if q.Name == state.SettingPaused {
			return RoleOperate, []place{{"", Everywhere}}
		}
		if _, scope, scoped := strings.Cut(q.Name, " "); scoped {
			workspace, _, _ := strings.Cut(scope, " ")
			return RoleAdmin, of(workspace)
		}
	}
	return RoleAdmin, []place{{"", Everywhere}}
}

// ofAlert is what an alert is about: a workspace, or all of them.
func ofAlert(v *state.View, workspace string) []place {
	if w := v.Workspace(workspace); w != nil {
		return []place{{w.Project, w.Name}}
	}
	return []place{{"", Everywhere}}
}

// inputWorkspace is that of an input, or of its run if that is packed.
func inputWorkspace(v *state.View, input string) string {
	if id, ok := state.ParseInputID(input); ok {
		if in := v.Input(id); in != nil {
			return in.Workspace
		}
	}
	return v.WorkspaceOf(state.RunOf(input))
}
