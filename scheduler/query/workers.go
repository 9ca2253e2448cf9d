package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file has the rule for workers with a time limit, and explains why workers do not take work.

// Deadlines applies the deadlines of sessions to one view.
type Deadlines struct {
	view *state.View
	now  int64
	// The other fields are caches. Placement asks about one execution for each worker in turn.
	limited           map[string]bool      // for any
	unlimited         map[state.Class]bool // for hasUnlimitedSession
	execution, caller *state.Execution
	step              *state.Step
}

func NewDeadlines(v *state.View, now int64) *Deadlines { return &Deadlines{view: v, now: now} }

// Any reports whether any session of a workspace has a deadline.
func (d *Deadlines) Any(workspace string) bool {
	found, cached := d.limited[workspace]
	if !cached {
		for s := range d.view.SessionsByWorkspace(workspace) {
			found = found || s.Deadline != 0
		}
		if d.limited == nil {
			d.limited = map[string]bool{}
		}
		d.limited[workspace] = found
	}
	return found
}

// Obstacle returns why a session's deadline keeps it from starting e, or "".
func (d *Deadlines) Obstacle(s *state.Session, e *state.Execution) string {
	if s.Deadline == 0 {
		return ""
	}
	if d.execution != e {
		d.execution, d.step, d.caller = e, d.view.Step(e.ID().StepID()), callerOf(d.view, e)
	}
	switch left := s.Deadline - d.now; {
	case left <= 0:
		return "has reached its time limit"
	case d.step.Timeout > left:
		return "has less time left than the timeout"
	case d.step.Timeout > 0 && d.step.Timeout <= left/int64(max(d.step.Items, 1)) || d.isBoundTo(s): // each item of a batch has the timeout
		return ""
	case d.now-s.OpenedAt > left:
		return "starts only steps with a timeout that fits, for all their items, in the second half of its time limit"
	case e.Type == state.TypeWorkflow && !d.step.Durable && d.step.Retries == nil && d.hasUnlimitedSession(e):
		return "leaves a workflow to the nodes unless it has a timeout, retries or durable=True"
	}
	return ""
}

// isBoundTo reports whether the caller runs on s and cannot wait for the execution anywhere else.
// Holding the execution back would then only keep the caller waiting until it is interrupted.
func (d *Deadlines) isBoundTo(s *state.Session) bool {
	if d.caller == nil || d.caller.Session != s.ID || d.caller.Result != nil {
		return false
	}
	node, _ := SplitCallerNode(d.execution.Requires)
	return node != "" || !d.view.Step(d.caller.ID().StepID()).Durable && !d.hasUnlimitedSession(d.execution)
}

// Obstacles describes the obstacle of each session that could otherwise run e. It returns nil if any of
// them has none.
func (d *Deadlines) Obstacles(e *state.Execution) (all []string) {
	if !d.Any(e.Workspace) {
		return nil
	}
	for _, s := range CapableSessions(d.view, e) {
		obstacle := d.Obstacle(s, e)
		if obstacle == "" {
			return nil
		}
		all = append(all, "worker "+s.NodeName+" "+obstacle)
	}
	return all
}

// CapableSessions returns the open sessions that could run e, regardless of their deadlines.
func CapableSessions(v *state.View, e *state.Execution) (capable []*state.Session) {
	class, required := e.Class(), state.ParseRequires(e.Requires)
	for s := range v.SessionsByWorkspace(e.Workspace) {
		if s.State == state.SessionOpen && s.UnresponsiveSince == 0 && s.Serves(class) && Fits(s, required) && len(MissingResources(s, class)) == 0 {
			capable = append(capable, s)
		}
	}
	return capable
}

// hasUnlimitedSession reports whether a session without a deadline could run e.
func (d *Deadlines) hasUnlimitedSession(e *state.Execution) bool {
	found, cached := d.unlimited[e.Class()]
	if !cached {
		isUnlimited := func(s *state.Session) bool { return s.Deadline == 0 }
		found = slices.ContainsFunc(CapableSessions(d.view, e), isUnlimited) || slices.ContainsFunc(InstallingWorkers(d.view, e.Class()), isUnlimited)
		if d.unlimited == nil {
			d.unlimited = map[state.Class]bool{}
		}
		d.unlimited[e.Class()] = found
	}
	return found
}

// UnfitWorkersSuffix returns a note to append to a wait reason if workers cannot load the code of a
// class.
func UnfitWorkersSuffix(v *state.View, c state.Class) string {
	var reasons []string
	for s := range v.SessionsByWorkspace(c.Workspace) {
		if s.Report == nil || s.State == state.SessionLost || s.Serves(c) {
			continue
		}
		if reason := s.Report.Errors[state.DeployedCode(c.Code)]; reason != "" {
			if d, _ := v.DeploymentByCode(c.Workspace, state.DeployedCode(c.Code)); d != nil && s.HasCode(d.Current().Code) {
				reason = "cannot run that version, but has the current one, which 'coflux runs rerun' uses"
			}
			reasons = append(reasons, "Worker "+s.NodeName+" "+reason)
		} else if state.IsSent(c.Code) && state.SentRuntime(c.Code).Python != s.SentPython() {
			reasons = append(reasons, fmt.Sprintf("Worker %s has Python %s, but the code needs %s", s.NodeName, s.SentPython(), state.SentRuntime(c.Code).Python))
		}
	}
	if len(reasons) == 0 {
		return ""
	}
	return ". " + ListWorkers(reasons)
}

// ListWorkers shortens statements about workers, which are usually alike, to the first one.
func ListWorkers(statements []string) string {
	first := strings.TrimSuffix(slices.Min(statements), ".")
	if len(statements) == 1 {
		return first
	}
	return fmt.Sprintf("%s (one of %d such workers)", first, len(statements))
}
