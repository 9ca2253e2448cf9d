package variables

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// This file checks the tasks of a workflow that is about to commit a variable (../RULES.md 23).

// maxCommitCalls is the maximum number of calls that one check returns, reruns or marks.
const maxCommitCalls = 100

// prepareCommit returns the tasks that a workflow still has to wait for or, if there are none, a
// failure that nothing has read.
func prepareCommit(d *core.Decision, root *state.Execution) *VariableResponse {
	c := commitCheck{Decision: d, root: root, restart: d.ResumedFrom(root), seen: map[int]bool{}}
	c.visitCallsOf(root)
	if len(c.pending) > 0 {
		markReturned(d, root)
		return &VariableResponse{Pending: spread(c.pending, maxCommitCalls)}
	}
	if len(c.failed) == 0 {
		return &VariableResponse{}
	}
	for _, e := range c.failed[:min(len(c.failed), maxCommitCalls)] {
		d.MarkRequested(root.Workspace, e.ID().String()) // the workflow's failure reports it
	}
	return &VariableResponse{Unread: c.failed[0].ID().String(), UnreadTarget: c.failed[0].Target}
}

// markReturned makes the limits and resources of a workflow available to tasks.
func markReturned(d *core.Decision, root *state.Execution) {
	if query.FactsOf(root).Returned {
		return
	}
	d.Put(d.Execution(root.ID()).WithFacts(func(f *state.Facts) { f.Returned = true }))
	if h := d.Hold(root); h != nil {
		lent := *h
		lent.Lent = true
		lent.Resources = nil
		lent.GPUs = nil
		d.Put(&lent)
	}
}

// spread returns at most n evenly spaced elements, including the last. Once those calls have
// finished, so have most of the others, so a few checks suffice for any number of calls.
func spread(ids []string, n int) (sample []string) {
	stride := (len(ids) + n - 1) / n
	for i := (len(ids) - 1) % stride; i < len(ids); i += stride {
		sample = append(sample, ids[i])
	}
	return sample
}

// commitCheck walks the calls of a workflow, and those of its successful tasks.
type commitCheck struct {
	*core.Decision
	// restart is the first attempt of root since its last retry or rerun.
	root, restart *state.Execution
	seen          map[int]bool // by step number
	replacements  *query.Replacements
	pending       []string
	failed        []*state.Execution
	reruns        int
}

// visitCallsOf visits the calls of an attempt, and of the earlier ones whose work it continues.
func (c *commitCheck) visitCallsOf(last *state.Execution) {
	for caller := last; caller != nil; caller = c.continuedAttempt(caller) {
		var handles []state.ExecutionID
		for h := range c.Hits(caller.ID()) {
			if id, ok := state.ParseExecutionID(h.Execution); ok && id.Run == caller.Run {
				handles = append(handles, id)
			}
		}
		for s := range c.Children(caller.ID()) {
			handles = append(handles, state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1})
		}
		for _, id := range handles {
			if caller == last || !c.isReplaced(id.StepID()) {
				c.visit(c.Execution(id), caller)
			}
		}
	}
}

// continuedAttempt returns the attempt before e if e may not have made its calls again, or nil.
func (c *commitCheck) continuedAttempt(e *state.Execution) *state.Execution {
	previous := query.PredecessorOf(&c.View, e)
	if previous == nil || previous.Result.Type == state.ResultRecurred {
		return nil
	}
	isProgress := func(w query.CheckpointWrite) bool { return query.IsProgressCheckpoint(w.Name) }
	hasProgress := e.Step > 1 && slices.ContainsFunc(query.Checkpoints(&c.View, e), isProgress)
	if hasProgress || (e.Step == 1 && e.Attempt > c.restart.Attempt) || previous.Result.Type == state.ResultSuspended {
		return previous
	}
	return nil
}

func (c *commitCheck) isReplaced(id state.StepID) bool {
	if c.replacements == nil {
		c.replacements = new(query.NewReplacements(&c.View, c.root.Run, c.root.Workspace))
	}
	return c.replacements.Of(c.Step(id)) != 0
}

func (c *commitCheck) visit(call, caller *state.Execution) {
	if call == nil || c.seen[call.Step] {
		return
	}
	c.seen[call.Step] = true
	step := c.Step(call.ID().StepID())
	if step.Type != state.TypeTask || step.Recurrent || (step.Delay > 0 && step.Item == nil) {
		return
	}
	if latest := c.LatestAttempt(step.ID()); latest.Workspace == c.root.Workspace {
		call = latest // it may have been rerun or repaired
	}
	last := query.Last(&c.View, call.ID())
	switch {
	case last == nil || query.IsWaived(&c.View, call):
	case last.Result != nil && last.Result.Type == state.ResultValue:
		if last.Run == c.root.Run && !query.HasOpenedStream(&c.View, last) {
			c.visitCallsOf(last)
		}
	case step.Item != nil: // its map has raised an error, because it reads all items otherwise
	case last.Result == nil:
		if last.InlineIn != 0 && !last.HasStarted() { // its caller has returned
			c.QueueInline(last)
		}
		c.pending = append(c.pending, call.ID().String())
	case !last.Result.Type.Failed():
	case caller.Step == 1 || !c.rerun(call, last):
		c.failed = append(c.failed, call)
	}
}

// rerun repeats a call that had failed before the workflow was retried or rerun. Nothing else would,
// because the task that has submitted it is reused. It reports whether the call is pending.
func (c *commitCheck) rerun(call, last *state.Execution) bool {
	isOld := query.FirstAttempt(&c.View, call).CreatedAt < c.restart.CreatedAt && last.CompletedAt <= c.restart.CreatedAt
	isUnknown := last.Once && !query.HasKnownOutcome(last.Result)
	if !isOld || isUnknown || query.FactsOf(last).Raised == state.ErrorEffectRefused {
		return false
	}
	id := call.ID().StepID()
	r := &runs.RerunStep{Workspace: c.root.Workspace, SameVersion: call.Code == c.root.Code}
	if c.reruns == maxCommitCalls {
		return true // the next check reruns it
	}
	if r.Check(c.Decision, id) != nil {
		return false
	}
	next, err := r.Start(c.Decision, id)
	if err != nil {
		return false
	}
	c.reruns++
	c.pending = append(c.pending, next.ID().String())
	return true
}
