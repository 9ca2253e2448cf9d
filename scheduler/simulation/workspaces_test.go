package simulation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// simWorkspaces are the workspaces that agents may be configured for. Two projects have a workspace
// with the same name.
var simWorkspaces = []struct{ project, name string }{{"p", "w"}, {"p", "d"}, {"p", "w/x"}, {"q", "w"}}

// createInitialWorkspaces creates one workspace in each of two projects, and possibly a derived
// workspace.
func (s *sim) createInitialWorkspaces() {
	var first string
	s.send(&workspaces.CreateWorkspace{Project: "p", Name: "w", Ensure: true},
		func(r core.Reply) { first = r.Response.IDs().WorkspaceID })
	s.send(&workspaces.CreateWorkspace{Project: "q", Name: "w", Ensure: true, Seed: true}, nil)
	s.settleInbox()
	if s.chance(60) {
		s.send(&workspaces.CreateWorkspace{Project: "p", Name: "d", Base: first}, nil)
		s.settleInbox()
	}
}

// settleInbox lets the leader decide all queued requests, without faults.
func (s *sim) settleInbox() {
	wasDisabled := s.faultsDisabled
	s.faultsDisabled = true
	s.commitTurn(turnNormal)
	s.faultsDisabled = wasDisabled
}

// pickWorkspace returns a workspace for a request: usually the preferred one or the first workspace
// of the first project, and sometimes a random one.
func (s *sim) pickWorkspace(preferred string) string {
	if preferred != "" && s.chance(70) {
		return preferred
	}
	ids := s.oracle.workspaceIDs()
	if s.chance(60) {
		for _, id := range ids {
			if r := s.oracle.workspaces[id]; r.project == "p" && r.name == "w" && r.state != state.WorkspaceArchived {
				return id
			}
		}
	}
	return ids[s.rng.IntN(len(ids))]
}

// changeWorkspaces returns a random request that changes the workspaces.
func (u *simUser) changeWorkspaces() core.Request {
	id := u.ulid(u.now)
	name := simWorkspaces[u.rng.IntN(len(simWorkspaces))].name
	base := ""
	if u.chance(50) {
		base = u.pickWorkspace("")
	}
	switch n := u.rng.IntN(130); {
	case n >= 100:
		return u.register()
	case n < 30:
		return &workspaces.CreateWorkspace{RequestID: id, Project: []string{"p", "p", "q"}[u.rng.IntN(3)], Name: name, Base: base,
			Ensure: u.chance(20), Seed: u.chance(20)}
	case n < 55:
		r := &workspaces.UpdateWorkspace{RequestID: id, Workspace: u.pickWorkspace(""), Rebase: u.chance(60), Base: base}
		if u.chance(50) {
			r.Name = name
		}
		return r
	case n < 70:
		return &workspaces.PauseWorkspace{RequestID: id, Workspace: u.pickWorkspace("")}
	case n < 85:
		return &workspaces.ResumeWorkspace{RequestID: id, Workspace: u.pickWorkspace("")}
	default:
		return &workspaces.ArchiveWorkspace{RequestID: id, Workspace: u.pickWorkspace("")}
	}
}

// unblockWorkspaces ends all pauses and adds an agent that serves everything to every workspace, so
// that all work can finish.
func (s *sim) unblockWorkspaces() {
	for _, id := range s.oracle.workspaceIDs() {
		r := s.oracle.workspaces[id]
		if r.state == state.WorkspacePaused && len(s.inbox) == 0 {
			s.send(&workspaces.ResumeWorkspace{Workspace: id}, nil)
		}
		served := r.state == state.WorkspaceArchived || slices.ContainsFunc(s.agents, func(a *simAgent) bool {
			return a.workspaceID == id && len(a.targets) == len(simTargets) && a.runsEverything
		})
		if !served {
			a := newSimAgent(s, len(s.agents))
			a.project, a.name, a.workspaceID, a.targets, a.first = r.project, r.name, id, simTargets, true
			a.resetSession()
			s.agents = append(s.agents, a)
		}
	}
}

// oracleWorkspace is the oracle's model of a workspace.
type oracleWorkspace struct {
	project, name, base, state string
	workflows                  map[string]string // definitions by module/name
}

func (o *oracle) workspaceIDs() []string { return slices.Sorted(maps.Keys(o.workspaces)) }

func (o *oracle) live(id string) bool {
	r := o.workspaces[id]
	return r != nil && r.state != state.WorkspaceArchived
}

// workspaceByName returns the live workspace with the given name, or "" if there is none.
func (o *oracle) workspaceByName(project, name string) string {
	for _, id := range o.workspaceIDs() {
		if r := o.workspaces[id]; o.live(id) && r.project == project && r.name == name {
			return id
		}
	}
	return ""
}

// inherits reports whether workspace id is the workspace ancestor, or inherits from it through its
// bases.
func (o *oracle) inherits(id, ancestor string) bool {
	for steps := 0; id != ""; steps++ {
		if id == ancestor {
			return true
		}
		if steps > len(o.workspaces) {
			panic(violation{fmt.Errorf("workspace %s inherits from itself", id)})
		}
		id = o.workspaces[id].base
	}
	return false
}

// originWorkspace returns the workspace of a step's first execution.
func (o *oracle) originWorkspace(e state.ExecutionID) string {
	if first := o.execs[e.StepID().String()+":1"]; first != nil {
		return first.workspace
	}
	return ""
}

// servable reports whether a new session has a workspace to serve.
func (o *oracle) servable(r *sessions.OpenSession) bool {
	previous := o.workspaces[r.WorkspaceID]
	return previous == nil || previous.project != r.Project || o.live(r.WorkspaceID) || o.workspaceByName(r.Project, r.Workspace) != ""
}

// checkSessionWorkspace checks which workspace a new session was assigned, and records the
// workspace if it was created for the session.
func (o *oracle) checkSessionWorkspace(r *sessions.OpenSession, got string) error {
	if !o.servable(r) {
		return fmt.Errorf("a session was assigned workspace %s although its own was archived", got)
	}
	want := o.workspaceByName(r.Project, r.Workspace)
	if previous := o.workspaces[r.WorkspaceID]; previous != nil && previous.project == r.Project && o.live(r.WorkspaceID) {
		want = r.WorkspaceID
	}
	if want == "" {
		return o.recordNewWorkspace(got, &oracleWorkspace{project: r.Project, name: r.Workspace, state: state.WorkspaceActive})
	}
	if got != want {
		return fmt.Errorf("a session was assigned workspace %s, want %s", got, want)
	}
	return nil
}

func (o *oracle) recordNewWorkspace(id string, r *oracleWorkspace) error {
	if o.workspaces[id] != nil || id == "" {
		return fmt.Errorf("new workspace ID %q is empty or already in use", id)
	}
	r.workflows = map[string]string{}
	o.workspaces[id] = r
	return nil
}

// isInvalidBase reports whether base is an invalid base for a workspace of the project. id is ""
// for a new workspace.
func (o *oracle) isInvalidBase(project, id, base string) bool {
	return base != "" && (!o.live(base) || o.workspaces[base].project != project || id != "" && o.inherits(base, id))
}

// checkWorkspaceReply checks and records a change to the workspaces.
func (o *oracle) checkWorkspaceReply(r core.Request, reply core.Reply, now int64) error {
	switch r := r.(type) {
	case *workspaces.CreateWorkspace:
		return o.applyOnce(r.RequestID, reply, now, func() (string, error) { return o.recordCreate(r, reply) })
	case *workspaces.UpdateWorkspace:
		return o.applyOnce(r.RequestID, reply, now, func() (string, error) {
			if !o.live(r.Workspace) {
				return "", nil
			}
			ws := o.workspaces[r.Workspace]
			other := o.workspaceByName(ws.project, r.Name)
			if r.Name != "" && other != "" && other != r.Workspace || r.Rebase && o.isInvalidBase(ws.project, r.Workspace, r.Base) {
				return "", nil
			}
			if r.Name != "" {
				ws.name = r.Name
			}
			if r.Rebase {
				ws.base = r.Base
			}
			return r.Workspace, nil
		})
	case *settings.SetLimit:
		return nil // its effects are checked with the assignments
	case *workspaces.PauseWorkspace:
		return o.applyOnce(r.RequestID, reply, now, func() (string, error) { return o.setState(r.Workspace, state.WorkspacePaused), nil })
	case *workspaces.ResumeWorkspace:
		return o.applyOnce(r.RequestID, reply, now, func() (string, error) { return o.setState(r.Workspace, state.WorkspaceActive), nil })
	case *deployments.RegisterManifests:
		return o.recordRegistration(r, reply, now)
	case *deployments.ArchiveModule:
		return o.recordRegistration(&deployments.RegisterManifests{RequestID: r.RequestID, Workspace: r.Workspace,
			Modules: []core.ModuleManifest{{Module: r.Module}}}, reply, now)
	case *workspaces.ArchiveWorkspace:
		return o.applyOnce(r.RequestID, reply, now, func() (string, error) { return o.archive(r.Workspace), nil })
	}
	return nil
}

// applyOnce applies a change only if the request ID is new. apply returns the ID of the workspace
// that the reply must name, or "" if the request must be refused.
func (o *oracle) applyOnce(request string, reply core.Reply, now int64, apply func() (string, error)) error {
	recorded := o.byULID[request]
	if request != "" && expired(request, now) && (recorded == "" || reply.Err != nil) {
		return expectRefusal(reply, core.CodeExpired)
	}
	want := recorded
	if recorded == "" {
		var err error
		if want, err = apply(); err != nil {
			return err
		}
	}
	if ((want == "") != (reply.Err != nil) && want != noWorkspace) ||
		(want != noWorkspace && reply.Response.IDs().WorkspaceID != want) {
		return fmt.Errorf("returned workspace %q, want %q", reply.Response.IDs().WorkspaceID, want)
	}
	if request != "" && want != "" && want != noWorkspace && recorded == "" {
		o.byULID[request] = want
	}
	return nil
}

// noWorkspace is the sentinel for a successful reply that names no workspace, because none was
// created.
const noWorkspace = "-"

func (o *oracle) recordCreate(r *workspaces.CreateWorkspace, reply core.Reply) (string, error) {
	if existing := o.workspaceByName(r.Project, r.Name); existing != "" {
		if !r.Ensure {
			return "", nil
		}
		if reply.Err != nil || reply.Response.IDs().WorkspaceID != existing {
			return "", fmt.Errorf("workspace %s already has that name", existing)
		}
		return noWorkspace, nil // nothing was created, so nothing is recorded
	}
	if r.Seed {
		for _, ws := range o.workspaces {
			if ws.project == r.Project && ws.name == r.Name {
				if reply.Err != nil || reply.Response.IDs().WorkspaceID != "" {
					return "", fmt.Errorf("an archived workspace was recreated")
				}
				return noWorkspace, nil
			}
		}
	}
	if o.isInvalidBase(r.Project, "", r.Base) {
		return "", nil
	}
	if reply.Err != nil {
		return "", fmt.Errorf("a valid workspace was refused")
	}
	id := reply.Response.IDs().WorkspaceID
	return id, o.recordNewWorkspace(id, &oracleWorkspace{project: r.Project, name: r.Name, base: r.Base, state: state.WorkspaceActive})
}

func (o *oracle) setState(id, newState string) string {
	if !o.live(id) {
		return ""
	}
	o.workspaces[id].state = newState
	return id
}

// archive archives a workspace: assigned executions are abandoned, and the rest are cancelled.
func (o *oracle) archive(id string) string {
	if !o.live(id) {
		return ""
	}
	for other, r := range o.workspaces {
		if r.base == id && o.live(other) {
			return ""
		}
	}
	o.workspaces[id].state = state.WorkspaceArchived
	for run := range o.connections {
		if root := o.execs[run+":1:1"]; root.workspace == id {
			root.sessionLost = true
		}
	}
	for session, s := range o.sessions {
		if s.workspace == id && !s.lost {
			o.loseSession(session)
		}
	}
	for _, e := range o.execs {
		if e.workspace == id && e.result == "" && e.session == "" {
			e.markedCancelled = true
		}
	}
	return id
}

// compareWorkspaces checks the workspace table against the oracle's model.
func (o *oracle) compareWorkspaces(v *state.View) error {
	found := 0
	for _, project := range []string{"p", "q"} {
		for w := range v.AllWorkspaces(project) {
			found++
			r := o.workspaces[w.ID]
			if r == nil || r.project != w.Project || r.name != w.Name || r.base != w.Base || r.state != w.State {
				return fmt.Errorf("workspace %s is %+v, want %+v", w.ID, w, r)
			}
			if err := o.compareWorkflows(v, w.ID); err != nil {
				return err
			}
			if byName := v.WorkspaceByName(w.Project, w.Name); o.live(w.ID) && (byName == nil || byName.ID != w.ID) {
				return fmt.Errorf("workspace %s cannot be looked up by its name %s", w.ID, w.Name)
			}
		}
	}
	if found != len(o.workspaces) {
		return fmt.Errorf("%d workspaces, want %d", found, len(o.workspaces))
	}
	return nil
}
