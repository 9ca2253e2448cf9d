package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// Cancel is an external request to cancel an execution and all its descendants.
type Cancel struct {
	Workspace, Execution string
	// Force ends workflows without a clean-up, or during it.
	Force bool `codec:",omitempty"`
}

func (r *Cancel) decide(d *decision) (Response, error) {
	if _, err := d.workspace(r.Workspace); err != nil {
		return Response{}, err
	}
	id, ok := state.ParseExecutionID(r.Execution)
	if err := d.requireUnpacked(r.Workspace, id.Run); err != nil {
		return Response{}, err
	}
	e := d.Execution(id)
	if !ok || e == nil || e.Workspace != r.Workspace {
		return Response{}, refuse(CodeNotFound, "execution %s does not exist in this workspace", r.Execution)
	}
	if err := d.checkNotJoined(e); err != nil {
		return Response{}, err
	}
	d.cancelCall(e, d.cancelReason(), r.Force)
	d.cancelContinuation(e, d.cancelReason(), r.Force)
	return Response{ExecutionID: r.Execution}, nil
}

// cancelReason returns the reason for a client-requested cancellation.
func (d *decision) cancelReason() string {
	if name := d.author(); name != "" {
		return "cancelled by " + name
	}
	return "cancelled on request"
}

// CancelHandles is a running execution's request to cancel executions, with their descendants, and
// inputs in its project. Handles that are unknown in the project or have already ended are skipped.
type CancelHandles struct {
	Session, Execution string
	Handles            []string
}

func (r *CancelHandles) session() *string { return &r.Session }

func (r *CancelHandles) decide(d *decision) (Response, error) {
	caller, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	for _, h := range r.Handles {
		d.markRequested(caller.Workspace, h) // it may have failed already
		if err := d.requireUnpacked(caller.Workspace, state.ExtractRunID(h)); err != nil {
			return Response{}, err
		}
		if d.cancelInput(caller, h) {
			continue
		}
		if e := Visible(&d.View, caller.Workspace, h); e != nil {
			before := lastAttempt(&d.View, e)
			d.cancel(e, state.ReasonCancelledByExecution.Text()+r.Execution)
			if ended := d.Execution(before.ID()); before.Result == nil && ended.Result != nil && d.Run(e.Run).Durable {
				d.Put(ended.WithFacts(func(f *state.Facts) { f.CancelledBy = r.Execution }))
			}
		}
	}
	return Response{}, nil
}

// cancel ends one execution and marks its descendants. From this log entry on, every decision
// treats them as cancelled, and the sweep records that row by row (RULES.md 3). Attempts linked by
// retries count as one call: cancelling any of them ends the last attempt, along with everything
// that any of them called. A run that the call spawned is also cancelled, but a call that has
// superseded this one is not. A workflow with the cleanup option is interrupted instead.
func (d *decision) cancel(e *state.Execution, reason string) {
	d.cancelCall(e, reason, false)
	d.cancelContinuation(e, reason, false)
}

// cancelCall is like cancel, but ignores the other runs of a workflow that continues as new.
func (d *decision) cancelCall(e *state.Execution, reason string, force bool) {
	last := lastAttempt(&d.View, e)
	if cleansUp(last) && !force {
		d.startCleanup(last, state.ResultCancelled, reason)
		return
	}
	if last.Result == nil {
		d.finish(last, &state.Result{Type: state.ResultCancelled, Reason: reason})
	}
	d.cancelStreams(last, reason)
	if root := d.spawned(last); root != nil {
		d.cancelRun(root, reason, force)
	}
	d.cancelDescendants(d.firstCaller(e).ID(), last.Attempt, force)
}

// firstCaller returns the earliest attempt whose calls are cancelled together with e.
func (d *decision) firstCaller(e *state.Execution) *state.Execution {
	first := firstAttempt(&d.View, e)
	// After a rerun, the execution reuses steps that earlier attempts called. A workflow call has
	// no such steps.
	if d.Run(e.Run).Durable && (e.Step == 1 || e.Type == state.TypeTask) {
		for earlier := range earlierAttempts(&d.View, first) {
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
func (d *decision) cancelRun(root *state.Execution, reason string, force bool) {
	d.cancelOneRun(root, reason, force)
	d.cancelContinuation(root, reason, force)
}

func (d *decision) cancelOneRun(root *state.Execution, reason string, force bool) {
	last := root.Attempt
	for e := range d.Attempts(root.ID().StepID()) {
		if cleansUp(e) && e.Workspace == root.Workspace && !force {
			d.startCleanup(e, state.ResultCancelled, reason)
			return
		}
		if last = e.Attempt; e.Result == nil && e.Workspace == root.Workspace {
			d.finish(e, &state.Result{Type: state.ResultCancelled, Reason: reason})
		} else if e.Workspace == root.Workspace {
			d.cancelStreams(e, reason)
		}
	}
	d.cancelDescendants(root.ID(), last, force)
}

// cancelDescendants marks for cancellation any descendants of an execution and of the later
// attempts of its step, up to and including attempt number through.
func (d *decision) cancelDescendants(first state.ExecutionID, through int, force bool) {
	sweep := &state.Sweep{ID: "cancel " + first.String(), Kind: state.SweepCancel, Subject: first.String(), NextStep: first.Step + 1}
	// Until the feature is committed, no workflow has cleaned up.
	sweep.Force = force && state.FeatureCleanup.Committed(&d.View)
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

// isBeingCancelled reports whether a cancellation in progress covers the execution. It costs
// nothing when no cancellation is in progress.
func (d *decision) isBeingCancelled(e *state.Execution) bool {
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
	if parent := parentOf(v, id); parent != nil && parent.Workspace == e.Workspace {
		isCovered = covered(v, parent, targets, seen) || targets.has(parent, true) && !v.Step(id).Cleanup
	}
	seen[id] = isCovered
	return isCovered
}

// parentOf returns the execution that called a step or, for the root of a run, the one that called
// the workflow. It returns nil for a run that was started externally.
func parentOf(v *state.View, id state.StepID) *state.Execution {
	parent := ""
	if s := v.Step(id); s != nil && s.Parent != "" {
		parent = s.Parent
	} else if r := v.Run(id.Run); r != nil {
		parent = r.Parent
	}
	e, ok := state.ParseExecutionID(parent)
	if !ok {
		return nil
	}
	return v.Execution(e)
}
