package deployments

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// A worker installs code while its executions are still queued, and declares it afterward. So an
// installation that is slow, fails or is killed costs them no timeout, attempt or once= key, and any
// other agent can take them in the meantime.

// maxGatedClasses is the number of a target's classes behind keyed limits that WantedCode examines.
// The others have their turn as those are emptied.
const maxGatedClasses = 100

// WantedCode returns the IDs of the deployed code that a worker has declared or has work for. now is
// log time.
func WantedCode(v *state.View, s *state.Session, now int64) map[string]bool {
	wanted := map[string]bool{}
	for i := range s.Targets {
		wanted[state.DeployedCode(s.Targets[i].Code)] = true
	}
	if isPoolCheck(v, s) {
		for _, version := range v.CurrentVersions(s.Workspace) {
			wanted[version.Code] = true
		}
	}
	if s.Report != nil {
		for code := range s.Report.Errors { // so that 'coflux why' knows whether a rerun would help
			if d, _ := v.DeploymentByCode(s.Workspace, code); d != nil {
				wanted[d.Current().Code] = true
			}
		}
	}
	if s.State == state.SessionOpen {
		addQueued(v, s, now, wanted)
		addPolled(v, s, wanted)
	} else if s.State == state.SessionDraining {
		addAwaited(v, s, wanted)
	}
	delete(wanted, "")
	return wanted
}

// isPoolCheck reports whether 'coflux pools check' has started the worker.
func isPoolCheck(v *state.View, s *state.Session) bool {
	l := v.LaunchByNode(s.Node)
	if l == nil {
		return false
	}
	p := v.Pool(l.Workspace, l.Pool)
	return p != nil && p.Spec.Check
}

// addQueued adds the code of the queued executions that a worker could run. Placement runs in every
// batch, so they have found no room on the agents that have their code.
func addQueued(v *state.View, s *state.Session, now int64, wanted map[string]bool) {
	if w := v.Workspace(s.Workspace); w == nil || w.State != state.WorkspaceActive || v.Paused() {
		return
	}
	var limits *placement.Limits
	gated := map[state.Class]int{}
	for c, ok := v.ClassFrom(state.QueuePosition(s.Workspace)); ok && c.Workspace == s.Workspace; {
		code, next := state.DeployedCode(c.Code), c.Next()
		if c.BlockedBy != "" {
			gated[c.Untagged()]++
		}
		if code == "" || wanted[code] || gated[c.Untagged()] > maxGatedClasses {
			next = c.PositionAfter("")
		} else if query.CouldRun(v, s, c) {
			if limits == nil {
				limits = placement.NewLimits(v, now)
			}
			if !limits.Closed(c) || query.NoSessionReason(v, c) != "" { // a full limit needs no further agent
				wanted[code] = true
			}
		}
		c, ok = v.ClassFrom(next)
	}
}

// addAwaited adds the code of the queued calls that the executions of a draining worker wait for, if no
// other agent can run them.
func addAwaited(v *state.View, s *state.Session, wanted map[string]bool) {
	for e := range v.Leased(s.ID) {
		for step := range v.Children(e.ID()) {
			call := query.Last(v, state.ExecutionID{Run: step.Run, Step: step.Number, Attempt: 1})
			if call == nil || !call.Queued() {
				continue
			}
			if code := state.DeployedCode(call.Class().Code); !wanted[code] && query.CouldRun(v, s, call.Class()) && len(query.CapableSessions(v, call)) == 0 {
				wanted[code] = true
			}
		}
	}
}

// addPolled adds the code of the triggers that need the worker. One whose polls fail may watch a
// directory that only a permanent worker has.
func addPolled(v *state.View, s *state.Session, wanted map[string]bool) {
	for t := range v.Triggers(s.Workspace) {
		code := v.CodeForModule(t.Workspace, t.Module)
		if t.Removed || code == "" || wanted[code] || !triggers.HasTagsToPoll(s, t) {
			continue
		}
		if others, _, _ := triggers.PollCandidates(v, t); len(others) == 0 || t.LastError != "" && s.Deadline == 0 {
			wanted[code] = true
		}
	}
}
