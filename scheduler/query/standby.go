package query

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A worker installs deployed code only once it has work for it (scheduler/deployments/wanted.go),
// and declares no targets of that code until then. It is a standby for the code.

// StandbyWorkers returns the workers that would serve a class after installing its code. They are
// copies of their sessions, with the targets of an agent that has the code.
func StandbyWorkers(v *state.View, c state.Class) (standby []*state.Session) {
	code := state.DeployedCode(c.Code)
	var model *state.Session
	for s := range v.SessionsByWorkspace(c.Workspace) {
		if code == "" || s.Report == nil || !s.OpenOrDrained() || s.UnresponsiveSince != 0 || s.Report.Errors[code] != "" || s.HasCode(code) || !hasPythonFor(s, c) {
			continue
		}
		if model == nil {
			if model = servingModel(v, c); model == nil {
				return nil
			}
		}
		installed := *s
		installed.Targets = model.Targets
		standby = append(standby, &installed)
	}
	return standby
}

// InstallingWorkers returns the standby workers that install the code of a class while it is queued.
func InstallingWorkers(v *state.View, c state.Class) []*state.Session {
	return slices.DeleteFunc(StandbyWorkers(v, c), func(s *state.Session) bool {
		return s.State != state.SessionOpen || !Fits(s, state.ParseRequires(c.Requires)) || len(MissingResources(s, c)) > 0
	})
}

// CouldRun reports whether a worker could run a class if it had the code. The resources that the
// class needs are unknown until some agent has imported it.
func CouldRun(v *state.View, s *state.Session, c state.Class) bool {
	if !Fits(s, state.ParseRequires(c.Requires)) || !hasPythonFor(s, c) {
		return false
	}
	installed := *s
	if model := servingModel(v, c); model != nil {
		installed.Targets = model.Targets
	}
	return len(MissingResources(&installed, c)) == 0
}

func hasPythonFor(s *state.Session, c state.Class) bool {
	return !state.IsSent(c.Code) || state.SentRuntime(c.Code).Python == s.SentPython()
}

// servingModel returns a session whose targets serve a class, or nil.
func servingModel(v *state.View, c state.Class) *state.Session {
	if r := state.SentRuntime(c.Code); state.IsSent(c.Code) {
		if deployment, _ := v.DeploymentByCode(c.Workspace, r.Code); deployment == nil {
			return nil
		}
		return &state.Session{Targets: []state.DeclaredTarget{state.SentCodeOffer(r.Python), state.PackagesOffer(r.Code)}}
	}
	for s := range v.SessionsByWorkspace(c.Workspace) {
		if s.State != state.SessionLost && s.Serves(c) {
			return s
		}
	}
	return nil
}

// installingReason is the wait reason of a class that only standby workers can run.
func installingReason(v *state.View, c state.Class, workers []*state.Session) string {
	c.Code = state.DeployedCode(c.Code)
	var statements []string
	for _, s := range workers {
		statements = append(statements, "worker "+s.NodeName+" is installing version "+formatCodeVersion(v, c))
	}
	return ListWorkers(statements)
}
