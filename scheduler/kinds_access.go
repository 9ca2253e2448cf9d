package scheduler

import (
	"reflect"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// This file has the values of the column "access" in kinds.
//
// A request that selects the code that runs needs RoleWorker: a deploy, a call from a notebook, or a
// change of environment variables. One whose effect no workflow validates, or that outlives its token,
// needs RoleOperate: setting state, or adding a webhook.

// accessRule returns the role that a client needs for a request, and the workspaces that the request
// affects, including the workspace of the run, step or input itself. An object that does not exist has
// no workspace, and is refused by the decision.
type accessRule func(v *state.View, r core.Request) (role string, scopes []accessScope)

// accessScope identifies one workspace by name or, with AllWorkspaces, all workspaces of a project
// or of the mesh.
type accessScope struct{ project, workspace string }

func (p accessScope) String() string {
	if p.workspace == query.AllWorkspaces {
		return "the whole mesh"
	}
	return p.workspace
}

// requiredAccess applies the rule of a request's kind.
func requiredAccess(v *state.View, r core.Request) (role string, scopes []accessScope) {
	if k, ok := kindsByType[reflect.TypeOf(r)]; ok {
		return k.access(v, r)
	}
	return core.RoleAdmin, meshScopes
}

var meshScopes = []accessScope{{"", query.AllWorkspaces}}

// workspaceScopes returns the scopes of the workspaces that exist.
func workspaceScopes(v *state.View, ids ...string) (scopes []accessScope) {
	for _, id := range ids {
		if w := v.Workspace(id); w != nil {
			scopes = append(scopes, accessScope{w.Project, w.Name})
		}
	}
	return scopes
}

// inMesh requires a role in all workspaces.
func inMesh(role string) accessRule {
	return func(*state.View, core.Request) (string, []accessScope) { return role, meshScopes }
}

// inWorkspace requires a role in the workspace whose ID is in the request's field Workspace. The
// decision must refuse runs and executions of other workspaces.
func inWorkspace(role string) accessRule {
	return func(v *state.View, r core.Request) (string, []accessScope) { return role, ownWorkspace(v, r) }
}

func ownWorkspace(v *state.View, r core.Request) []accessScope {
	return workspaceScopes(v, reflect.ValueOf(r).Elem().FieldByName("Workspace").Interface().(string))
}

// alertAccess is the rule for an alert, which covers one workspace or all of them.
func alertAccess(v *state.View, r core.Request) (string, []accessScope) {
	if scopes := ownWorkspace(v, r); len(scopes) > 0 {
		return core.RoleAdmin, scopes
	}
	return core.RoleAdmin, meshScopes
}

// tokenAccess leaves it to the decision to check the scope of the token.
func tokenAccess(*state.View, core.Request) (string, []accessScope) { return core.RoleAdmin, nil }

// custom returns the rule of a request type that has its own function.
func custom[R core.Request](rule func(*state.View, R) (string, []accessScope)) accessRule {
	return func(v *state.View, r core.Request) (string, []accessScope) { return rule(v, r.(R)) }
}

func submitRunAccess(v *state.View, r *core.SubmitRun) (string, []accessScope) {
	if r.Sent != nil {
		return core.RoleWorker, workspaceScopes(v, r.Workspace)
	}
	return core.RoleSubmit, workspaceScopes(v, r.Workspace)
}

func stopAtDeskAccess(v *state.View, r *auth.StopAtDesk) (string, []accessScope) {
	return core.RoleDesk, workspaceScopes(v, v.RunWorkspace(r.Run)) // the decision checks ownership
}

func requestMailAccess(v *state.View, r *auth.RequestMail) (string, []accessScope) {
	return core.RoleDesk, workspaceScopes(v, v.RunWorkspace(r.Run))
}

func rerunStepAccess(v *state.View, r *runs.RerunStep) (string, []accessScope) {
	return core.RoleSubmit, workspaceScopes(v, r.Workspace, v.RunWorkspace(state.ExtractRunID(r.Step)))
}

func moveRunAccess(v *state.View, r *backlog.MoveRun) (string, []accessScope) {
	return core.RoleSubmit, workspaceScopes(v, r.Workspace, v.RunWorkspace(r.Run))
}

func moveQueuedRunAccess(v *state.View, r *backlog.MoveQueuedRun) (string, []accessScope) {
	return moveRunAccess(v, &backlog.MoveRun{Workspace: r.Workspace, Run: r.Run})
}

func repairStepAccess(v *state.View, r *repair.RepairStep) (string, []accessScope) {
	scopes := workspaceScopes(v, r.Workspace, v.RunWorkspace(state.ExtractRunID(r.Step)))
	if r.Manual() {
		return core.RoleOperate, scopes // it calls a task with arguments that no workflow has checked
	}
	return core.RoleSubmit, scopes
}

func respondInputAccess(v *state.View, r *calls.RespondInput) (string, []accessScope) {
	return core.RoleSubmit, workspaceScopes(v, inputWorkspace(v, r.Input))
}

func dismissInputAccess(v *state.View, r *calls.DismissInput) (string, []accessScope) {
	return core.RoleSubmit, workspaceScopes(v, inputWorkspace(v, r.Input))
}

func createWorkspaceAccess(v *state.View, r *workspaces.CreateWorkspace) (string, []accessScope) {
	return core.RoleSubmit, append(workspaceScopes(v, r.Base), accessScope{r.Project, r.Name})
}

func updateWorkspaceAccess(v *state.View, r *workspaces.UpdateWorkspace) (string, []accessScope) {
	scopes := workspaceScopes(v, r.Workspace, r.Base)
	if r.Name != "" {
		scopes = append(scopes, accessScope{v.Project(r.Workspace), r.Name})
	}
	return core.RoleOperate, scopes
}

func openSessionAccess(v *state.View, r *sessions.OpenSession) (string, []accessScope) {
	return core.RoleWorker, append(workspaceScopes(v, r.WorkspaceID), accessScope{r.Project, r.Workspace})
}

func loseSessionAccess(v *state.View, r *sessions.LoseSession) (string, []accessScope) {
	if s := v.Session(r.Session); s != nil {
		return core.RoleWorker, workspaceScopes(v, s.Workspace)
	}
	return core.RoleWorker, nil
}

func putSettingAccess(v *state.View, r *settings.PutSetting) (string, []accessScope) {
	if r.Name == state.SettingPaused {
		return core.RoleOperate, meshScopes
	}
	if _, scope, scoped := strings.Cut(r.Name, " "); scoped {
		workspace, _, _ := strings.Cut(scope, " ")
		return core.RoleAdmin, workspaceScopes(v, workspace)
	}
	return core.RoleAdmin, meshScopes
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
