package why

import (
	"iter"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// StuckAfter is how long, in milliseconds, an execution waits before it counts as stuck. A
	// restart or a deployment takes less time.
	StuckAfter = 10 * 60 * 1000
	// fullAfter applies instead if waiting workflows fill the nodes, and none has started for as long.
	fullAfter = 60 * 1000
	// maxStuckClasses is the maximum number of classes examined for each target.
	maxStuckClasses = 50
)

// Stuck returns the causes that have blocked queued executions for a long time and will do so until
// a user intervenes: no node can run them, a limit is 0, waiting workflows fill the nodes, or they
// are deadlocked. A backlog, a question and a paused workspace do not count.
func (ex *Explainer) Stuck(now int64, visible func(workspace string) bool) (causes []Cause) {
	reasons := map[string][]string{} // by workspace
	for c := range ex.queuedClasses() {
		if !visible(c.Workspace) {
			continue
		}
		cause, stuck := ex.stuckCause(c, now)
		if stuck && !slices.Contains(reasons[c.Workspace], cause.Reason) {
			causes = append(causes, cause)
			reasons[c.Workspace] = append(reasons[c.Workspace], cause.Reason)
		}
	}
	return causes
}

// BlockingWorkflows returns the number of workflows of each session, by its ID, in which they keep
// a queued run from using a free slot.
func (ex *Explainer) BlockingWorkflows() map[string]int {
	counts := map[string]int{}
	for c := range ex.queuedClasses() {
		for e := range ex.view.Owners(c) {
			if l := ex.RootLimit(e); l != nil && ex.Queued(e) == "" {
				maps.Copy(counts, l.Roots)
			}
			break // the limit is the same for the whole class
		}
	}
	return counts
}

// queuedClasses yields the classes with queued executions in active workspaces, up to
// maxStuckClasses for each target.
func (ex *Explainer) queuedClasses() iter.Seq[state.Class] {
	return func(yield func(state.Class) bool) {
		var target state.Class
		examined := 0
		for c, ok := ex.view.ClassFrom(""); ok; {
			if c.Untagged() != target {
				target, examined = c.Untagged(), 0
			}
			next := c.Next()
			if examined++; examined == maxStuckClasses {
				next = c.PositionAfter("")
			}
			if w := ex.view.Workspace(c.Workspace); w != nil && w.State == state.WorkspaceActive && !yield(c) {
				return
			}
			c, ok = ex.view.ClassFrom(next)
		}
	}
}

func (ex *Explainer) stuckCause(c state.Class, now int64) (cause Cause, stuck bool) {
	for e := range ex.view.Owners(c) {
		if now-query.WaitingSince(e) < fullAfter {
			continue
		}
		if l := ex.RootLimit(e); l != nil && l.FullSince > 0 && now-l.FullSince >= fullAfter && ex.Queued(e) == "" {
			return ex.Cause(e, now), true
		}
		if now-query.WaitingSince(e) < StuckAfter {
			continue
		}
		cause = ex.Cause(e, now)
		_, name := ex.QueuedReason(e)
		if cause.Deadlocked {
			cause.Reason += "; its holders are waiting for it, which is a deadlock"
		}
		if cause.Deadlocked || ex.CachedClassReason(c) != "" && !ex.RunsDuringDrain(e) && !ex.pools.IsAvailable(e) || name != "" && ex.Limits.Bound(e.Workspace, name).MaxConcurrency == 0 {
			return cause, true
		}
	}
	return Cause{}, false
}
