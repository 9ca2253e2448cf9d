package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file has the rule for workers with a time limit, and explains why workers do not take work.

// deadlines applies the deadlines of sessions to one view.
type deadlines struct {
	view      *state.View
	now       int64
	unlimited map[state.Class]bool // caches hasUnlimitedSession
}

// obstacle returns why a session's deadline keeps it from starting e, or "".
func (d *deadlines) obstacle(s *state.Session, e *state.Execution) string {
	if s.Deadline == 0 {
		return ""
	}
	step, now := d.view.Step(e.ID().StepID()), d.now
	switch {
	case now >= s.Deadline:
		return "has reached its time limit"
	case step.Timeout > s.Deadline-now:
		return "has less time left than the timeout of " + (time.Duration(step.Timeout) * time.Millisecond).String()
	case step.Timeout > 0 || d.isBoundTo(s, e):
		return ""
	case now-s.OpenedAt > s.Deadline-now:
		return "starts only steps with a timeout in the second half of its time limit"
	case e.Type == state.TypeWorkflow && !step.Durable && step.Retries == nil && d.hasUnlimitedSession(e):
		return "leaves a workflow to the nodes unless it has a timeout, retries or durable=True"
	}
	return ""
}

// isBoundTo reports whether the caller of e runs on s and cannot wait for e anywhere else. Holding e
// back would then only keep the caller waiting until it is interrupted.
func (d *deadlines) isBoundTo(s *state.Session, e *state.Execution) bool {
	caller := callerOf(d.view, e)
	if caller == nil || caller.Session != s.ID || caller.Result != nil {
		return false
	}
	node, _ := splitCallerNode(e.Requires)
	return node != "" || !d.view.Step(caller.ID().StepID()).Durable && !d.hasUnlimitedSession(e)
}

// capableSessions returns the open sessions that could run e, regardless of their deadlines.
func capableSessions(v *state.View, e *state.Execution) (capable []*state.Session) {
	class, required := e.Class(), state.ParseRequires(e.Requires)
	for s := range v.SessionsByWorkspace(e.Workspace) {
		if s.State == state.SessionOpen && s.UnresponsiveSince == 0 && s.Serves(class) && fits(s, required) && len(missingResources(s, class)) == 0 {
			capable = append(capable, s)
		}
	}
	return capable
}

// hasUnlimitedSession reports whether a session without a deadline could run e.
func (d *deadlines) hasUnlimitedSession(e *state.Execution) bool {
	found, cached := d.unlimited[e.Class()]
	if !cached {
		found = slices.ContainsFunc(capableSessions(d.view, e), func(s *state.Session) bool { return s.Deadline == 0 })
		if d.unlimited == nil {
			d.unlimited = map[state.Class]bool{}
		}
		d.unlimited[e.Class()] = found
	}
	return found
}

// lacksTime reports whether an agent with a free slot declines e because of its deadline.
func (p *placer) lacksTime(candidates []*candidate, e *state.Execution) bool {
	return slices.ContainsFunc(candidates, func(c *candidate) bool {
		return c.free() && p.deadlines.obstacle(c.session, e) != ""
	})
}

// timeLimitReason returns a message if only their deadlines keep all sessions from running e, or "".
func (ex *Explainer) timeLimitReason(e *state.Execution) string {
	if !ex.hasDeadlines(e.Workspace) {
		return ""
	}
	var obstacles []string
	for _, s := range capableSessions(ex.view, e) {
		obstacle := ex.deadlines.obstacle(s, e)
		if obstacle == "" {
			return ""
		}
		obstacles = append(obstacles, "worker "+s.NodeName+" "+obstacle)
	}
	if len(obstacles) == 0 {
		return ""
	}
	return "it waits for a worker with more time (--time-limit): " + listWorkers(obstacles)
}

// hasDeadlines reports whether any session of a workspace has a deadline.
func (ex *Explainer) hasDeadlines(workspace string) bool {
	found, cached := ex.limited[workspace]
	if !cached {
		for s := range ex.view.SessionsByWorkspace(workspace) {
			found = found || s.Deadline != 0
		}
		ex.limited[workspace] = found
	}
	return found
}

// unfitWorkersSuffix returns a note to append to a wait reason if workers cannot load the code of a
// class.
func unfitWorkersSuffix(v *state.View, c state.Class) string {
	var reasons []string
	for s := range v.SessionsByWorkspace(c.Workspace) {
		if s.Report == nil || s.State == state.SessionLost || s.Serves(c) {
			continue
		}
		if reason := s.Report.Errors[state.DeployedCode(c.Code)]; reason != "" {
			reasons = append(reasons, "Worker "+s.NodeName+" "+reason)
		} else if state.IsSent(c.Code) && state.SentRuntime(c.Code).Python != s.SentPython() {
			reasons = append(reasons, fmt.Sprintf("Worker %s has Python %s, but the code needs %s", s.NodeName, s.SentPython(), state.SentRuntime(c.Code).Python))
		}
	}
	if len(reasons) == 0 {
		return ""
	}
	return ". " + listWorkers(reasons)
}

// listWorkers shortens statements about workers, which are usually alike, to the first one.
func listWorkers(statements []string) string {
	first := strings.TrimSuffix(slices.Min(statements), ".")
	if len(statements) == 1 {
		return first
	}
	return fmt.Sprintf("%s (one of %d such workers)", first, len(statements))
}
