package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// Authenticated is a client's request, together with the principal that made it. The node that
// received it has checked the principal's permissions. They are checked again here, against the
// state that the decision is based on, so that a revoked token can no longer change anything.
type Authenticated struct {
	By core.Principal
	core.Request
	// KeepDowngrade refuses the request if it would rule out a downgrade.
	KeepDowngrade bool
}

func (r *Authenticated) Decide(d *core.Decision) (core.Response, error) {
	principal, err := r.By.Current(&d.View, d.Now)
	if err == nil {
		err = authorize(principal, &d.View, r.Request)
	}
	if err != nil {
		return core.Response{}, err
	}
	d.Requester = &principal
	return decide(d, r.Request)
}

// unwrapRequest returns the request itself, without the principal.
func unwrapRequest(r core.Request) core.Request {
	if a, ok := r.(*Authenticated); ok {
		return a.Request
	}
	return r
}

// authorize returns an error if the principal may not make the request.
func authorize(p core.Principal, v *state.View, r core.Request) error {
	role, scopes := requiredAccess(v, r)
	if err := p.CheckRole(role); err != nil {
		return err
	}
	for _, scope := range scopes {
		if !p.CanAccess(scope.project, scope.workspace) {
			return p.OutOfScope(scope.String())
		}
	}
	if change := sentCodeChange(v, r); change != "" && !p.Allows(core.RoleWorker) {
		return &core.Error{Code: core.CodeForbidden, Hint: "run the code from the notebook or script, or use a token with the admin role",
			Message: "the code of the step was sent from a notebook or script, so running it " + change + " also requires the worker role, but " + p.String() + " has the role " + p.Role}
	}
	if send, ok := r.(*calls.SendEvent); ok {
		for _, ref := range send.Value.References {
			if !canReference(p, v, ref) {
				return p.OutOfScope("the workspace of " + ref.ID + ", which the value refers to")
			}
		}
	}
	for _, a := range argumentsOf(r) {
		for _, ref := range a.References {
			if !canReference(p, v, ref) {
				return p.OutOfScope("the workspace of " + ref.ID + ", which an argument refers to")
			}
		}
	}
	return nil
}

// sentCodeChange describes how a request would run sent code in a way that its sender did not
// request, or returns "". Sent code can be any function, such as os.system, and can request any
// secret of the workspace that it runs in.
func sentCodeChange(v *state.View, r core.Request) string {
	var step, workspace, change string
	switch q := r.(type) {
	case *runs.RerunStep:
		step, workspace = q.Step, q.Workspace
	case *repair.RepairStep:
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
func argumentsOf(r core.Request) (arguments []state.Value) {
	switch q := r.(type) {
	case *core.SubmitRun:
		return q.Arguments
	case *connections.SubmitCalls:
		for i := range q.Calls {
			arguments = append(arguments, q.Calls[i].Arguments...)
		}
	case *schedules.PutSchedule:
		return q.Plan.Arguments
	case *schedules.SetSchedule:
		return q.Plan.Arguments
	case *repair.RepairStep:
		for _, a := range q.Arguments {
			arguments = append(arguments, a.Value)
		}
	}
	return arguments
}

// canReference reports whether the principal may use a reference in a value. A reference to an
// object that does not exist is allowed.
func canReference(p core.Principal, v *state.View, ref state.Reference) bool {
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
