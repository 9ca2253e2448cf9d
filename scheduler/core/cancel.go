package core

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CancelReason returns the reason for a client-requested cancellation.
func (d *Decision) CancelReason() string {
	if name := d.Author(); name != "" {
		return "cancelled by " + name
	}
	return "cancelled on request"
}

// Cancel ends one execution and marks its descendants. From this log entry on, every decision
// treats them as cancelled, and the sweep records that row by row (../RULES.md 3). Attempts linked by
// retries count as one call: cancelling any of them ends the last attempt, along with everything
// that any of them called. A run that the call spawned is also cancelled, but a call that has
// superseded this one is not. A workflow with the cleanup option is interrupted instead.
func (d *Decision) Cancel(e *state.Execution, reason string) {
	d.CancelCall(e, reason, false)
	d.CancelContinuation(e, reason, false)
}

// CancelCall is like cancel, but ignores the other runs of a workflow that continues as new.
func (d *Decision) CancelCall(e *state.Execution, reason string, force bool) {
	last := query.LastAttempt(&d.View, e)
	if CleansUp(last) && !force {
		d.StartCleanup(last, state.ResultCancelled, reason)
		return
	}
	if last.Result == nil {
		d.Finish(last, &state.Result{Type: state.ResultCancelled, Reason: reason})
	}
	d.CancelStreams(last, reason)
	if root := d.Spawned(last); root != nil {
		d.cancelRun(root, reason, force)
	}
	d.CancelDescendants(d.firstCaller(e).ID(), last.Attempt, force)
}

// firstCaller returns the earliest attempt whose calls are cancelled together with e.
func (d *Decision) firstCaller(e *state.Execution) *state.Execution {
	first := query.FirstAttempt(&d.View, e)
	// After a rerun, the execution reuses steps that earlier attempts called. A workflow call has
	// no such steps.
	if d.Run(e.Run).Durable && (e.Step == 1 || e.Type == state.TypeTask) {
		for earlier := range query.EarlierAttempts(&d.View, first) {
			if earlier.RecurrenceStart != first.RecurrenceStart {
				break
			}
			first = earlier
		}
	}
	return first
}

// cancelRun cancels the run of a called workflow's root, using a separate sweep. It cancels
// whichever attempt is unfinished in the root's workspace, and everything that any attempt called.
func (d *Decision) cancelRun(root *state.Execution, reason string, force bool) {
	d.cancelOneRun(root, reason, force)
	d.CancelContinuation(root, reason, force)
}

func (d *Decision) cancelOneRun(root *state.Execution, reason string, force bool) {
	last := root.Attempt
	for e := range d.Attempts(root.ID().StepID()) {
		if CleansUp(e) && e.Workspace == root.Workspace && !force {
			d.StartCleanup(e, state.ResultCancelled, reason)
			return
		}
		if last = e.Attempt; e.Result == nil && e.Workspace == root.Workspace {
			d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: reason})
		} else if e.Workspace == root.Workspace {
			d.CancelStreams(e, reason)
		}
	}
	d.CancelDescendants(root.ID(), last, force)
}

// CancelDescendants marks for cancellation any descendants of an execution and of the later
// attempts of its step, up to and including attempt number through.
func (d *Decision) CancelDescendants(first state.ExecutionID, through int, force bool) {
	sweep := &state.Sweep{ID: "cancel " + first.String(), Kind: state.SweepCancel, Subject: first.String(), NextStep: first.Step + 1}
	sweep.Force = force
	if running := d.Sweep(sweep.ID); running != nil { // the running sweep is replaced, so its range must not shrink
		through = max(through, running.LastAttempt)
		sweep.Force = sweep.Force || running.Force
	}
	if through > first.Attempt {
		sweep.LastAttempt = through
		d.Put(sweep)
		return
	}
	for range d.Children(first) {
		d.Put(sweep)
		return
	}
}

// IsBeingCancelled reports whether a cancellation in progress covers the execution. It costs
// nothing when no cancellation is in progress.
func (d *Decision) IsBeingCancelled(e *state.Execution) bool {
	var targets cancelTargets
	for s := range d.Sweeps() {
		if s.Kind == state.SweepCancel {
			targets = targets.with(&d.View, s)
		}
	}
	return targets != nil && covered(&d.View, e, targets, map[state.StepID]bool{})
}

// cancelTargets are the executions whose descendants are being cancelled, as ranges of attempts of
// a step in a workspace.
type cancelTargets map[cancelTarget][][2]int

type cancelTarget struct {
	state.StepID
	workspace     string
	sparesCleanup bool
}

// with returns s with the targets of a sweep added.
func (s cancelTargets) with(v *state.View, sweep *state.Sweep) cancelTargets {
	if s == nil {
		s = cancelTargets{}
	}
	id, _ := state.ParseExecutionID(sweep.Subject)
	if e := v.Execution(id); e != nil {
		key := cancelTarget{id.StepID(), e.Workspace, sweep.SparesCleanup}
		s[key] = append(s[key], [2]int{id.Attempt, max(id.Attempt, sweep.LastAttempt)})
	}
	return s
}

func (s cancelTargets) has(e *state.Execution, sparesCleanup bool) bool {
	for _, r := range s[cancelTarget{e.ID().StepID(), e.Workspace, sparesCleanup}] {
		if r[0] <= e.Attempt && e.Attempt <= r[1] {
			return true
		}
	}
	return false
}

// covered reports whether an execution or one of its ancestors is among the cancel targets. It
// stops at the workspace boundary, because a cancellation does not reach into other workspaces.
// seen caches the result for steps whose executions in that workspace were already checked.
func covered(v *state.View, e *state.Execution, targets cancelTargets, seen map[state.StepID]bool) bool {
	if targets.has(e, false) {
		return true
	}
	if e.CleanupTimeout > 0 {
		return false // it continues until the sweep of its caller interrupts it
	}
	id := e.ID().StepID()
	if cached, ok := seen[id]; ok {
		return cached
	}
	isCovered := false
	if parent := query.ParentOf(v, id); parent != nil && parent.Workspace == e.Workspace {
		isCovered = covered(v, parent, targets, seen) || targets.has(parent, true) && !v.Step(id).Cleanup
	}
	seen[id] = isCovered
	return isCovered
}

// SweepCancel cancels the descendants of the subject. Children have higher step numbers than their
// parents, so one ascending pass through the run finds them all. Scanning rows that need no change
// also counts a little toward the limit.
func (d *Decision) SweepCancel(s *state.Sweep, limit int) (used int, done bool) {
	const scansPerRow = 20
	subject, _ := state.ParseExecutionID(s.Subject)
	targets, seen := cancelTargets(nil).with(&d.View, s), map[state.StepID]bool{}
	workspace := ""
	if e := d.Execution(subject); e != nil {
		workspace = e.Workspace
	}
	changed, scanned, step := 0, 0, 0
	for e := range d.RunExecutions(subject.Run, s.NextStep) {
		// Pause only between steps, because the next pass starts at a step.
		if used = changed + scanned/scansPerRow; used >= limit && e.Step != step {
			rest := *s
			rest.NextStep = e.Step
			d.Put(&rest)
			return used, false
		}
		scanned, step = scanned+1, e.Step
		root := d.Spawned(e)
		if e.Result != nil && root == nil && !d.Streaming(e) || e.Workspace != workspace || !covered(&d.View, e, targets, seen) {
			continue
		}
		reason := "its ancestor " + s.Subject + " was cancelled"
		if changed++; root != nil {
			d.cancelRun(root, reason, s.Force)
		} else if e.Result != nil {
			d.CancelStreams(e, reason)
		} else {
			d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: reason})
		}
	}
	return changed + scanned/scansPerRow, true
}

// ExpireRun cancels the run that expires first.
func (d *Decision) ExpireRun() {
	e := d.NextToExpire()
	reason := state.ReasonExpired.Text() + (time.Duration(e.Job.Expires) * time.Millisecond).String()
	d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: reason})
}
