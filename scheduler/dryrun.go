package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/oklog/ulid/v2"
)

// RunCheck selects the replay that a DryRun tries.
type RunCheck struct {
	By             Principal
	Workspace, Run string
	// Rerun tries a rerun with these options. If it is nil, an unfinished run is tried as by MoveRun,
	// and a finished one as by a rerun without options.
	Rerun *RerunStep
	// OnlyChanged asks the leader to skip the replay unless History.FollowsChange.
	OnlyChanged bool
}

// DryRun is an attempt of a workflow that exists only in a scratch that is never committed. Its
// requests are decided like any others, but nothing is placed, so the calls that it makes never
// start. See "Checking a run" in replay/DESIGN.md.
type DryRun struct {
	batch *batch
	// Execution is the attempt, which is assigned to an agent.
	Execution *state.Execution
}

// StartDryRun creates and assigns the attempt. It takes ownership of the scratch.
func StartDryRun(scratch *state.Scratch, in Input, c RunCheck) (*DryRun, *Error) {
	r := &DryRun{batch: newBatch(scratch, in, hooks)}
	if err := asError(r.batch.try(func(d *decision) error { return c.createAttempt(d) })); err != nil {
		return nil, err
	}
	scratch.ResetEntry()
	err := asError(r.batch.try(func(d *decision) (err error) {
		r.Execution, err = d.assignDryRun(d.LatestAttempt(state.StepID{Run: c.Run, Number: 1}), in.Soft)
		return err
	}))
	if err != nil {
		return nil, err
	}
	return r, nil
}

// createAttempt decides the request that the check stands for.
func (c RunCheck) createAttempt(d *decision) error {
	rerun := *cmp.Or(c.Rerun, &RerunStep{})
	rerun.Workspace, rerun.Step = c.Workspace, state.StepID{Run: c.Run, Number: 1}.String()
	rerun.RequestID = ulid.MustNew(uint64(d.now), nil).String()
	if err := cmp.Or(c.By.authorize(&d.View, &rerun), d.allow(state.FeatureRunChecks), d.requireUnpacked(c.Workspace, c.Run)); err != nil {
		return err
	}
	e := d.LatestAttempt(state.StepID{Run: c.Run, Number: 1})
	if e == nil || d.Project(e.Workspace) != d.Project(c.Workspace) {
		return refuse(CodeNotFound, "run %s does not exist in this workspace", c.Run)
	}
	if err := d.requireDurable(e); err != nil {
		return err
	}
	if c.Rerun != nil || e.Result != nil || e.Workspace != c.Workspace {
		_, err := rerun.decide(d)
		return err
	}
	if _, err := d.interrupt(e); err != nil { // even if it runs the current code
		return err
	}
	_, err := (&MoveRun{Workspace: c.Workspace, Run: c.Run}).decide(d)
	return err
}

// assignDryRun assigns an attempt to the least busy agent that serves it, regardless of its waits,
// limits and resources.
func (d *decision) assignDryRun(e *state.Execution, soft Soft) (*state.Execution, error) {
	if e.Result != nil {
		return nil, refuse(CodeBadRequest, "the workflow of run %s would not run again: its next attempt is %s", e.Run, e.Result.Type)
	}
	var best *state.Session
	for _, id := range slices.Sorted(maps.Keys(soft.Sessions)) {
		s := d.Session(id)
		if s == nil || s.State == state.SessionLost || s.State == state.SessionDraining || !s.Serves(e.Class()) || !fits(s, state.ParseRequires(e.Requires)) {
			continue
		}
		if best == nil || soft.Sessions[id].Running < soft.Sessions[best.ID].Running {
			best = s
		}
	}
	if best == nil {
		return nil, refuse(CodeBadRequest, "run %s cannot be replayed now: %s", e.Run, cmp.Or(NoSessionReason(&d.View, e.Class()), "the nodes that could run it are unreachable"))
	}
	assigned := *e
	assigned.Session, assigned.Node, assigned.AssignedAt = best.ID, best.Node, d.now
	assigned.Due, assigned.Wait, assigned.BlockedBy = true, state.WaitNone, ""
	recordFiles(&assigned, best)
	d.Put(&assigned)
	return &assigned, nil
}

// View returns the state as the attempt has changed it.
func (r *DryRun) View() *state.View { return r.batch.scratch.View() }

// Decide decides a request of the attempt.
func (r *DryRun) Decide(request Request) Reply {
	if session := SessionField(request); session == nil || *session != r.Execution.Session {
		return Reply{Err: refuse(CodeForbidden, "a check cannot request %s", Name(request))}
	}
	r.batch.scratch.ResetEntry()
	r.batch.out = Output{}
	reply, _ := r.batch.request(request) // the entry is empty, so it has room
	return reply
}
